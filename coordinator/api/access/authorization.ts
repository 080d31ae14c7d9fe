/** Applies the roles, scopes and audit settings of the method table to a request. */
import { describeGrant, includesRole } from "../../../common/auth/roles.js";
import type { Grant } from "../../../common/auth/roles.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { socketHint } from "../../../common/net/local-socket.js";
import { METHOD_TABLE } from "../method-table.js";
import type { MethodEntry } from "../method-table.js";

export function isAuditedByGuard(method: ControlMethod, request: object): boolean {
  const { audit } = METHOD_TABLE[method] as MethodEntry<object>;
  return (typeof audit === "function" ? audit(request) : audit) === "call";
}

/** The cluster that a request must be authorized for. Empty means all clusters; null, those the caller may see. */
export function requiredClusterOf(method: ControlMethod, request: unknown): string | null {
  const { scope, role } = METHOD_TABLE[method] as MethodEntry<unknown>;
  if (scope === "tier") return "";
  const cluster = scope === "visible" ? "" : scope(request);
  return cluster === "" && !includesRole(role, "operator") ? null : cluster;
}

/** Returns the error for a denied call, or null if it is allowed. @param cluster See `requiredClusterOf`. */
export function authorizationError(
  grant: Grant,
  method: ControlMethod,
  cluster: string | null,
): ClusterduckError | null {
  const { role } = METHOD_TABLE[method];
  const isInScope = cluster === null || grant.clusters === null || grant.clusters.includes(cluster);
  if (includesRole(grant.role, role) && isInScope) return null;
  const scopeText =
    cluster === null ? "" : cluster === "" ? " for all clusters" : ` for cluster "${cluster}"`;
  // There are no tokens for guests.
  const tokenRole = role === "guest" ? "viewer" : role;
  return new ClusterduckError(
    "PERMISSION_DENIED",
    `Permission denied: ${method} requires the role ${tokenRole}${scopeText}, and you are ${describeGrant(grant)}`,
    {
      hint:
        grant.role === "guest"
          ? socketHint()
          : `Ask an admin for a token with that role: duckctl access create NAME --role ${tokenRole}`,
    },
  );
}
