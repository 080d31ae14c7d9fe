/**
 * One entry per method of the control service: where it runs, who may call it, how it is audited, and its REST routes.
 * A method that is added to control.proto does not compile until it has an entry here and a handler.
 */
import type { MessageShape } from "@bufbuild/protobuf";

import type { Role } from "../../common/auth/roles.js";
import type { ControlChange, ControlMethod } from "../../common/grpc/control-methods.js";
import type { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { AuditedCommand } from "../state/commands.js";

/**
 * - `local`: runs on the coordinator that receives the call.
 * - `leaderQuery`: forwarded to the leader, which alone has the votes, the delivery status and the peers' health.
 * - `change`: forwarded to the leader. If its outcome is unknown, it is retried only if it has a request ID.
 */
type Kind = "local" | "leaderQuery" | "change";

type Policy<Request> = {
  /** The lowest role that may call the method. A guest is a caller without credentials. */
  readonly role: Role;
  /**
   * The clusters for which the caller needs that role. `tier`: all clusters. `visible`: any, because the response is
   * filtered to the caller's clusters. A function: the cluster that the request names.
   */
  readonly scope: "tier" | "visible" | ((request: Request) => string);
  readonly audit: Audit | ((request: Request) => Audit);
};

/**
 * How a call reaches the audit log. A command's name: the state machine records that command. `call`: the call has an
 * effect but no such command, so access/guard.ts records it. `none`: the call changes nothing.
 */
type Audit = AuditedCommand | "call" | "none";

/** A REST route. Its parameters and its response schema are derived from the method's protobuf messages. */
export type RestRoute = RouteOptions & {
  readonly verb: "GET" | "POST";
  /** Relative to `/api/v1`. `{name}` is a path parameter. */
  readonly path: string;
  /** For the OpenAPI document. */
  readonly summary: string;
};

type RouteOptions = {
  /** Maps a REST parameter to the path of its request field, where the names differ. */
  readonly aliases?: Readonly<Record<string, string>>;
  /** Body parameters that the OpenAPI document marks as required. */
  readonly required?: readonly string[];
  /** Request fields that the route sets itself. */
  readonly fixed?: Readonly<Record<string, string | boolean>>;
  /** The response field to return as the body. Default: the whole response. */
  readonly unwrap?: string;
  /** Returns the only item of the unwrapped list. */
  readonly isSingle?: true;
};

export type MethodEntry<Request, K = Kind> = Policy<Request> & {
  readonly kind: K;
  /** The REST routes that are generated for the method. May be empty. */
  readonly routes: readonly RestRoute[];
};

/** The kind must agree with `ControlChange`, from which duckctl knows the calls that are unsafe to repeat. */
type MethodTable = {
  readonly [Name in ControlMethod]: MethodEntry<
    MessageShape<(typeof ControlService.method)[Name]["input"]>,
    Name extends ControlChange ? "change" : Exclude<Kind, "change">
  >;
};

const local = entryOfKind("local");
const leaderQuery = entryOfKind("leaderQuery");
const change = entryOfKind("change");

const NODE = { cluster: "node.cluster", addr: "node.addr" };
const BALANCERS = { unwrap: "balancers", aliases: { config: "withConfig" } };

/** The OpenAPI document lists the routes in this order. */
export const METHOD_TABLE: MethodTable = {
  // Runs locally. forward-to-leader.ts merges in the leader's status if the leader responds in time.
  getStatus: local({ role: "guest", scope: "visible", audit: "none" }, [
    get("/status", "Get the overall status and current problems"),
  ]),
  listClusters: local({ role: "guest", scope: "visible", audit: "none" }, [
    get("/clusters", "List clusters", { unwrap: "clusters" }),
  ]),
  explainCluster: leaderQuery({ role: "guest", scope: ({ name }) => name, audit: "none" }, [
    get("/clusters/{name}", "Get a cluster", { unwrap: "cluster" }),
    get("/clusters/{name}/explain", "Explain which nodes of a cluster are in rotation, and why"),
  ]),
  checkFailover: leaderQuery({ role: "viewer", scope: namedCluster, audit: "none" }, [
    get("/clusters/{cluster}/failover-readiness", "Check whether an automatic failover would work"),
  ]),
  listNodes: local({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/nodes", "List nodes", { unwrap: "nodes" }),
    get("/nodes/{cluster}/{addr}", "Get a node", { unwrap: "nodes", isSingle: true }),
  ]),
  explain: leaderQuery({ role: "guest", scope: nodeCluster, audit: "none" }, [
    get("/nodes/{cluster}/{addr}/explain", "Explain a node's state", { aliases: NODE }),
  ]),
  listChecks: local({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/checks", "List the latest health check results of every observer", { unwrap: "checks" }),
  ]),
  getMeasurements: local({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/measurements", "Get check latency and replication lag over time"),
  ]),
  listTriggers: local({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/triggers", "List triggers", { unwrap: "triggers" }),
  ]),
  listRuns: leaderQuery({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/runs", "List trigger runs, newest first", { unwrap: "runs" }),
  ]),
  listFailovers: local({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/failovers", "List failovers and switchovers, newest first", { unwrap: "failovers" }),
  ]),
  listRestarts: leaderQuery({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/restarts", "List rolling restarts, newest first", { unwrap: "restarts" }),
  ]),
  listIncidents: local({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/incidents", "List incidents, newest first", { unwrap: "incidents" }),
  ]),
  listEvents: local({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/events/recent", "List events, newest first", { unwrap: "events", aliases: { type: "types" } }),
  ]),
  getUptime: local({ role: "guest", scope: namedCluster, audit: "none" }, [
    get("/uptime", "Get the availability of clusters and nodes during a period"),
  ]),
  listAgents: leaderQuery({ role: "guest", scope: "visible", audit: "none" }, [
    get("/agents", "List agents", { unwrap: "agents" }),
  ]),
  listBalancers: leaderQuery({ role: "guest", scope: "visible", audit: "none" }, [
    get("/balancers", "List load balancers and their proxies", BALANCERS),
    get("/balancers/{name}", "Get a load balancer", { ...BALANCERS, isSingle: true }),
  ]),
  // The handler requires the role for all clusters of the load balancer.
  getRenderedConfig: local({ role: "viewer", scope: "visible", audit: "none" }, [
    get("/balancers/{name}/rendered", "Get a load balancer's files and their diff, with secrets masked"),
  ]),
  listCoordinators: leaderQuery({ role: "guest", scope: "visible", audit: "none" }, [
    get("/coordinators", "List coordinators", { unwrap: "coordinators" }),
  ]),
  listJoinTokens: leaderQuery({ role: "operator", scope: "tier", audit: "none" }, [
    get("/tokens", "List join tokens, without their secrets", { unwrap: "tokens" }),
  ]),
  listAccessTokens: local({ role: "admin", scope: "tier", audit: "none" }, [
    get("/access", "List access tokens, without their secrets", { unwrap: "tokens" }),
  ]),
  listAudit: local({ role: "admin", scope: "tier", audit: "none" }, [
    get("/audit", "List the audit log, newest first", { unwrap: "entries" }),
  ]),
  getConfig: local({ role: "viewer", scope: "tier", audit: "none" }, [
    get("/config", "Get the current or an earlier configuration; the ETag is its revision"),
  ]),
  listConfigs: local({ role: "viewer", scope: "tier", audit: "none" }, [
    get("/config/history", "List configuration revisions, newest first", { unwrap: "revisions" }),
  ]),
  compareConfigs: local({ role: "viewer", scope: "tier", audit: "none" }, [
    get("/config/diff", "Compare two configuration revisions"),
  ]),

  // Only for admins: a configuration may contain shell commands, which coordinators and agents then run.
  applyConfig: change({ role: "admin", scope: "tier", audit: "applyConfig" }, [
    post("/config", "Apply a configuration; with If-Match, only if that revision is current", {
      required: ["yaml"],
    }),
    post("/config/history/{revision}/revert", "Revert to an earlier configuration revision", {
      aliases: { revision: "revertTo" },
      fixed: { yaml: "", fileName: "" },
    }),
  ]),
  addNode: change({ role: "operator", scope: nodeCluster, audit: "addNode" }, [
    post("/nodes", "Add a node", { aliases: NODE, required: ["cluster", "addr"] }),
  ]),
  removeNode: change({ role: "operator", scope: nodeCluster, audit: "removeNode" }, [
    nodeActionRoute("remove", "Remove a node"),
  ]),
  runCheck: local({ role: "operator", scope: nodeCluster, audit: "call" }, [
    nodeActionRoute("check", "Run a node's health checks now", { unwrap: "observations" }),
  ]),
  promoteNode: change({ role: "operator", scope: nodeCluster, audit: "beginFailover" }, [
    nodeActionRoute("promote", "Promote a Redis replica to primary", { unwrap: "failover" }),
  ]),
  resyncNode: change(
    { role: "operator", scope: nodeCluster, audit: ({ isDryRun }) => (isDryRun ? "none" : "call") },
    [nodeActionRoute("resync", "Discard a Redis node's data and make it a replica")],
  ),
  setNodeIntent: change({ role: "operator", scope: nodeCluster, audit: "setOverlay" }, [
    intentRoute("enable", "Clear a node's override"),
    intentRoute("disable", "Take a node out of rotation"),
    intentRoute("drain", "Drain a node: send it no new connections"),
    intentRoute("undrain", "Stop draining a node"),
    intentRoute("maintenance", "Take a node out of rotation for planned work"),
    intentRoute("end-maintenance", "End a node's maintenance"),
    intentRoute("spare", "Keep a node in reserve as a spare"),
  ]),
  // Only for admins: the caller names any entry of `agent.commands`, and can add a node to reach any agent.
  startRestart: change({ role: "admin", scope: "tier", audit: "startRestart" }, [
    post("/clusters/{cluster}/restart", "Start a rolling restart, or preview it", {
      required: ["command"],
      unwrap: "restart",
    }),
  ]),
  controlRestart: change({ role: "operator", scope: namedCluster, audit: "controlRestart" }, [
    restartRoute("pause", "Pause a rolling restart after the nodes in progress"),
    restartRoute("resume", "Resume a paused or stopped rolling restart"),
    restartRoute("cancel", "Cancel a rolling restart"),
  ]),
  acknowledgeIncident: change({ role: "operator", scope: "tier", audit: "acknowledgeIncident" }, [
    post("/incidents/{id}/ack", "Acknowledge an incident", { unwrap: "incident" }),
  ]),
  // A test sends real notifications, without a command in the log.
  runTrigger: change(
    { role: "operator", scope: namedCluster, audit: ({ isTest }) => (isTest ? "call" : "runTrigger") },
    [post("/triggers/{cluster}/{trigger}/run", "Run a trigger now, or preview the run")],
  ),
  removeAgent: change({ role: "operator", scope: "tier", audit: "removeAgent" }, [
    post("/agents/{id}/remove", "Remove an agent"),
  ]),
  drainAgent: change({ role: "operator", scope: "tier", audit: "drainAgent" }, [
    post("/agents/{id}/drain", "Drain all nodes on an agent's host, or preview the drain"),
  ]),
  undrainAgent: change({ role: "operator", scope: "tier", audit: "undrainAgent" }, [
    post("/agents/{id}/undrain", "Stop draining an agent's host"),
  ]),
  reloadBalancer: change({ role: "operator", scope: "tier", audit: "call" }, [
    post("/balancers/{name}/reload", "Apply a load balancer's configuration to its proxies again"),
  ]),
  rollBackBalancer: change({ role: "operator", scope: "tier", audit: "moveRollout" }, [
    post("/balancers/{name}/rollback", "Roll back the last change of a load balancer's settings"),
  ]),
  removeCoordinator: change({ role: "admin", scope: "tier", audit: "removeMember" }, [
    post("/coordinators/{id}/remove", "Remove a coordinator"),
  ]),
  promoteCoordinator: change({ role: "admin", scope: "tier", audit: "call" }, [
    post("/coordinators/{id}/promote", "Promote a learner to a voting coordinator"),
  ]),
  transferLeadership: change({ role: "admin", scope: "tier", audit: "call" }, [
    post("/coordinators/{to}/lead", "Transfer leadership to a coordinator"),
  ]),
  createJoinToken: change({ role: "admin", scope: "tier", audit: "addJoinToken" }, [
    post("/tokens", "Create a join token for a coordinator or for agents", { required: ["validMs"] }),
  ]),
  createAccessToken: change({ role: "admin", scope: "tier", audit: "addAccessToken" }, [
    post("/access", "Register an access token by its hash", {
      required: ["name", "grant", "validMs", "hash"],
      unwrap: "token",
    }),
  ]),
  revokeAccess: change({ role: "admin", scope: "tier", audit: "revokeAccess" }, [
    post("/access/{id}/revoke", "Revoke an access token or a session"),
  ]),
  revokeJoinToken: change({ role: "admin", scope: "tier", audit: "revokeJoinToken" }, [
    post("/tokens/{id}/revoke", "Revoke a join token"),
  ]),

  // Over HTTP, these two streams have handlers of their own: http/events.ts and http/log.ts.
  watchEvents: local({ role: "guest", scope: namedCluster, audit: "none" }, []),
  watchLog: local({ role: "operator", scope: "tier", audit: "none" }, []),
  // Not audited here. The sign-in that uses the code is audited.
  createSignInCode: local({ role: "viewer", scope: "visible", audit: "none" }, []),
  saveSnapshot: local({ role: "admin", scope: "tier", audit: "call" }, []),
};

function entryOfKind<K extends Kind>(kind: K) {
  return <Request>(
    policy: Policy<NoInfer<Request>>,
    routes: readonly RestRoute[],
  ): MethodEntry<Request, K> => ({
    kind,
    ...policy,
    routes,
  });
}

function nodeCluster({ node }: { readonly node?: { readonly cluster: string } | undefined }): string {
  return node?.cluster ?? "";
}

function namedCluster({ cluster }: { readonly cluster: string }): string {
  return cluster;
}

function get(path: string, summary: string, options: RouteOptions = {}): RestRoute {
  return { verb: "GET", path, summary, ...options };
}

function post(path: string, summary: string, options: RouteOptions = {}): RestRoute {
  return { verb: "POST", path, summary, ...options };
}

function nodeActionRoute(name: string, summary: string, options: RouteOptions = {}): RestRoute {
  return post(`/nodes/{cluster}/{addr}/${name}`, summary, { aliases: NODE, ...options });
}

function intentRoute(name: string, summary: string): RestRoute {
  return nodeActionRoute(name, summary, { fixed: { intent: name } });
}

function restartRoute(action: string, summary: string): RestRoute {
  return post(`/clusters/{cluster}/restart/${action}`, summary, { fixed: { action }, unwrap: "restart" });
}
