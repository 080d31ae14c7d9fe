import type { MessageShape } from "@bufbuild/protobuf";
import { describeGrant, includesRole } from "../../../common/access.js";
import type { Grant, Role } from "../../../common/access.js";
import { ClusterduckError } from "../../../common/errors.js";
import { socketHint } from "../../../common/net/local-socket.js";
import type { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";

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
  /** A change that the log does not tell of by itself: the audit trail has to be told. */
  readonly isNoted?: true;
};

const ofNode = ({ node }: { readonly node?: { readonly cluster: string } | undefined }): string =>
  node?.cluster ?? "";
const ofCluster = ({ cluster }: { readonly cluster: string }): string => cluster;

/** Who may do what. A new method does not compile before it stands here. */
const NEEDS: { readonly [Name in keyof Methods]: Need<MessageShape<Methods[Name]["input"]>> } = {
  getStatus: { role: "guest", about: "visible" },
  listClusters: { role: "guest", about: "visible" },
  listNodes: { role: "guest", about: ofCluster },
  listChecks: { role: "guest", about: ofCluster },
  listTriggers: { role: "guest", about: ofCluster },
  listFailovers: { role: "guest", about: ofCluster },
  listIncidents: { role: "guest", about: ofCluster },
  listRuns: { role: "guest", about: ofCluster },
  listAgents: { role: "guest", about: "visible" },
  listBalancers: { role: "guest", about: "visible" },
  listCoordinators: { role: "guest", about: "visible" },
  watchEvents: { role: "guest", about: ofCluster },
  explain: { role: "guest", about: ofNode },
  explainCluster: { role: "guest", about: ({ name }) => name },
  checkFailover: { role: "viewer", about: ofCluster },
  getConfig: { role: "viewer", about: "tier" },
  listConfigs: { role: "viewer", about: "tier" },
  compareConfigs: { role: "viewer", about: "tier" },
  createSignInCode: { role: "viewer", about: "visible" },

  addNode: { role: "operator", about: ofNode },
  removeNode: { role: "operator", about: ofNode },
  setNodeIntent: { role: "operator", about: ofNode },
  promoteNode: { role: "operator", about: ofNode },
  resyncNode: { role: "operator", about: ofNode, isNoted: true },
  acknowledgeIncident: { role: "operator", about: "tier" },
  runCheck: { role: "operator", about: ofNode, isNoted: true },
  runTrigger: { role: "operator", about: ofCluster },
  removeAgent: { role: "operator", about: "tier" },
  drainAgent: { role: "operator", about: "tier" },
  undrainAgent: { role: "operator", about: "tier" },
  reloadBalancer: { role: "operator", about: "tier", isNoted: true },
  rollBackBalancer: { role: "operator", about: "tier" },
  listJoinTokens: { role: "operator", about: "tier" },
  watchLog: { role: "operator", about: "tier" },

  // It may hold shell commands, which coordinators and agents then run.
  applyConfig: { role: "admin", about: "tier" },
  createJoinToken: { role: "admin", about: "tier" },
  revokeJoinToken: { role: "admin", about: "tier" },
  removeCoordinator: { role: "admin", about: "tier" },
  promoteCoordinator: { role: "admin", about: "tier", isNoted: true },
  transferLeadership: { role: "admin", about: "tier", isNoted: true },
  saveSnapshot: { role: "admin", about: "tier", isNoted: true },
  createAccessToken: { role: "admin", about: "tier" },
  listAccessTokens: { role: "admin", about: "tier" },
  revokeAccess: { role: "admin", about: "tier" },
  listAudit: { role: "admin", about: "tier" },
};

export function isNoted(method: ControlMethod): boolean {
  return NEEDS[method].isNoted === true;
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
