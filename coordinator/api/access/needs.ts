import { describeGrant, includesRole } from "../../../common/auth/roles.js";
import type { Grant } from "../../../common/auth/roles.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { socketHint } from "../../../common/net/local-socket.js";
import { METHOD_TABLE } from "../method-table.js";
import type { MethodEntry } from "../method-table.js";

/** Whether the guard must record the call. */
export function isNoted(method: ControlMethod, request: object): boolean {
  const { audit } = METHOD_TABLE[method] as MethodEntry<object>;
  return (typeof audit === "function" ? audit(request) : audit) === "call";
}

/** The cluster that a request is about; empty: the whole tier; null: whatever the caller may see. */
export function clusterOf(method: ControlMethod, request: unknown): string | null {
  const { scope, role } = METHOD_TABLE[method] as MethodEntry<unknown>;
  if (scope === "tier") return "";
  const cluster = scope === "visible" ? "" : scope(request);
  return cluster === "" && !includesRole(role, "operator") ? null : cluster;
}

/** Why somebody may not do something, and what would work; null: it may. @param cluster As `clusterOf` has it. */
export function refusalOf(
  grant: Grant,
  method: ControlMethod,
  cluster: string | null,
): ClusterduckError | null {
  const { role } = METHOD_TABLE[method];
  const isOwn = cluster === null || grant.clusters === null || grant.clusters.includes(cluster);
  if (includesRole(grant.role, role) && isOwn) return null;
  const place = cluster === null ? "" : cluster === "" ? " for all clusters" : ` for cluster "${cluster}"`;
  return new ClusterduckError(
    "PERMISSION_DENIED",
    `Permission denied: ${method} requires the role ${role}${place}, and you are ${describeGrant(grant)}`,
    {
      hint:
        grant.role === "guest"
          ? socketHint()
          : // There are no tokens for guests.
            `Ask an admin for a token with that role: duckctl access create NAME --role ${role === "guest" ? "viewer" : role}`,
    },
  );
}
