import type { MessageShape } from "@bufbuild/protobuf";
import { describeGrant, includesRole } from "../../../common/access.js";
import type { Grant, Role } from "../../../common/access.js";
import { ClusterduckError } from "../../../common/errors.js";
import { socketHint } from "../../../common/net/local-socket.js";
import type { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { AuditedCommand } from "../../state/audited-commands.js";

type Methods = (typeof ControlService)["method"];
export type ControlMethod = keyof Methods;

type Need<Request> = {
  /** That it takes at least. */
  readonly role: Role;
  /**
   * What it is about: all of the tier; the one cluster that its request names; or whatever the caller may see, for its
   * answer tells of nothing else.
   */
  readonly about: "tier" | "visible" | ((request: Request) => string);
  readonly audit: Audit | ((request: Request) => Audit);
};

/**
 * How a call reaches the audit log. A command's name: the state machine records that command. `call`: the call has an
 * effect but no such command, so the guard records it. `none`: the call changes nothing.
 */
type Audit = AuditedCommand | "call" | "none";

const ofNode = ({ node }: { readonly node?: { readonly cluster: string } | undefined }): string =>
  node?.cluster ?? "";
const ofCluster = ({ cluster }: { readonly cluster: string }): string => cluster;

/** Who may call each method, and how it is audited. A new method does not compile until it is listed here. */
const NEEDS: { readonly [Name in keyof Methods]: Need<MessageShape<Methods[Name]["input"]>> } = {
  getStatus: { role: "guest", about: "visible", audit: "none" },
  listClusters: { role: "guest", about: "visible", audit: "none" },
  listNodes: { role: "guest", about: ofCluster, audit: "none" },
  listChecks: { role: "guest", about: ofCluster, audit: "none" },
  listTriggers: { role: "guest", about: ofCluster, audit: "none" },
  listFailovers: { role: "guest", about: ofCluster, audit: "none" },
  listIncidents: { role: "guest", about: ofCluster, audit: "none" },
  listRuns: { role: "guest", about: ofCluster, audit: "none" },
  listAgents: { role: "guest", about: "visible", audit: "none" },
  listBalancers: { role: "guest", about: "visible", audit: "none" },
  listCoordinators: { role: "guest", about: "visible", audit: "none" },
  watchEvents: { role: "guest", about: ofCluster, audit: "none" },
  explain: { role: "guest", about: ofNode, audit: "none" },
  explainCluster: { role: "guest", about: ({ name }) => name, audit: "none" },
  checkFailover: { role: "viewer", about: ofCluster, audit: "none" },
  getConfig: { role: "viewer", about: "tier", audit: "none" },
  listConfigs: { role: "viewer", about: "tier", audit: "none" },
  compareConfigs: { role: "viewer", about: "tier", audit: "none" },
  // The sign-in that uses the code is recorded.
  createSignInCode: { role: "viewer", about: "visible", audit: "none" },

  addNode: { role: "operator", about: ofNode, audit: "addNode" },
  removeNode: { role: "operator", about: ofNode, audit: "removeNode" },
  setNodeIntent: { role: "operator", about: ofNode, audit: "setOverlay" },
  promoteNode: { role: "operator", about: ofNode, audit: "beginFailover" },
  resyncNode: { role: "operator", about: ofNode, audit: ({ isDryRun }) => (isDryRun ? "none" : "call") },
  acknowledgeIncident: { role: "operator", about: "tier", audit: "acknowledgeIncident" },
  runCheck: { role: "operator", about: ofNode, audit: "call" },
  // A test sends real notifications, without a command in the log.
  runTrigger: { role: "operator", about: ofCluster, audit: ({ isTest }) => (isTest ? "call" : "runTrigger") },
  removeAgent: { role: "operator", about: "tier", audit: "removeAgent" },
  drainAgent: { role: "operator", about: "tier", audit: "drainAgent" },
  undrainAgent: { role: "operator", about: "tier", audit: "undrainAgent" },
  reloadBalancer: { role: "operator", about: "tier", audit: "call" },
  rollBackBalancer: { role: "operator", about: "tier", audit: "moveRollout" },
  listJoinTokens: { role: "operator", about: "tier", audit: "none" },
  watchLog: { role: "operator", about: "tier", audit: "none" },

  // It may hold shell commands, which coordinators and agents then run.
  applyConfig: { role: "admin", about: "tier", audit: "applyConfig" },
  createJoinToken: { role: "admin", about: "tier", audit: "addJoinToken" },
  revokeJoinToken: { role: "admin", about: "tier", audit: "revokeJoinToken" },
  removeCoordinator: { role: "admin", about: "tier", audit: "removeMember" },
  promoteCoordinator: { role: "admin", about: "tier", audit: "call" },
  transferLeadership: { role: "admin", about: "tier", audit: "call" },
  saveSnapshot: { role: "admin", about: "tier", audit: "call" },
  createAccessToken: { role: "admin", about: "tier", audit: "addAccessToken" },
  listAccessTokens: { role: "admin", about: "tier", audit: "none" },
  revokeAccess: { role: "admin", about: "tier", audit: "revokeAccess" },
  listAudit: { role: "admin", about: "tier", audit: "none" },
};

/** Whether the guard must record the call. */
export function isNoted(method: ControlMethod, request: object): boolean {
  const { audit } = NEEDS[method] as Need<object>;
  return (typeof audit === "function" ? audit(request) : audit) === "call";
}

/** Whether it is about what all clusters have in common, whatever its request says. */
export function isAboutTier(method: ControlMethod): boolean {
  return NEEDS[method].about === "tier";
}

/** The cluster that a request is about; empty: the whole tier; null: whatever the caller may see. */
export function clusterOf(method: ControlMethod, request: unknown): string | null {
  const { about, role } = NEEDS[method] as Need<unknown>;
  if (about === "tier") return "";
  const cluster = about === "visible" ? "" : about(request);
  return cluster === "" && !includesRole(role, "operator") ? null : cluster;
}

/** Why somebody may not do something, and what would work; null: it may. @param cluster As `clusterOf` has it. */
export function refusalOf(
  grant: Grant,
  method: ControlMethod,
  cluster: string | null,
): ClusterduckError | null {
  const { role } = NEEDS[method];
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
