import { includesRole } from "../../common/auth/roles.js";
import type { Role } from "../../common/auth/roles.js";
import { session } from "./store.js";

/**
 * Whether the user has a role for a cluster, or for the whole installation if no cluster is given. This only decides
 * which controls to show. The coordinator enforces the permission.
 */
export function hasRole(needed: Role, cluster?: string): boolean {
  const { role, clusters } = session.value;
  return (
    includesRole(role, needed) && (clusters === null || (cluster !== undefined && clusters.includes(cluster)))
  );
}
