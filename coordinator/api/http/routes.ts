import type { DescMethod } from "@bufbuild/protobuf";

import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";

/** One way to call a method of the control service. What it takes and answers follows from the method's messages. */
export type Route = {
  readonly verb: "GET" | "POST";
  /** Below `/api/v1`; `{name}` is a part of the request. */
  readonly path: string;
  readonly method: keyof typeof ControlService.method;
  /** In a few words, for who reads the description of the API. */
  readonly summary: string;
  /** Where a part of the request has another name here: that of the request's field. */
  readonly names?: Readonly<Record<string, string>>;
  /** What the body cannot do without. */
  readonly needs?: readonly string[];
  /** What this path alone says. */
  readonly fixed?: Readonly<Record<string, string | boolean>>;
  /** The field that is the answer; left out: all of it. */
  readonly answer?: string;
  /** Of a list, the only one. */
  readonly isOne?: true;
};

const NODE = { cluster: "node.cluster", addr: "node.addr" };

/** Each is a command of duckctl, too. */
export const ROUTES: readonly Route[] = [
  get("/status", "getStatus", "Get the overall status and current problems"),
  get("/clusters", "listClusters", "List clusters", { answer: "clusters" }),
  get("/clusters/{name}", "explainCluster", "Get a cluster", { answer: "cluster" }),
  get(
    "/clusters/{name}/explain",
    "explainCluster",
    "Explain which nodes of a cluster are in rotation, and why",
  ),
  get(
    "/clusters/{cluster}/failover-readiness",
    "checkFailover",
    "Check whether an automatic failover would work",
  ),
  get("/nodes", "listNodes", "List nodes", { answer: "nodes" }),
  get("/nodes/{cluster}/{addr}", "listNodes", "Get a node", { answer: "nodes", isOne: true }),
  get("/nodes/{cluster}/{addr}/explain", "explain", "Explain a node's state", { names: NODE }),
  get("/checks", "listChecks", "List the latest health check results of every observer", {
    answer: "checks",
  }),
  get("/triggers", "listTriggers", "List triggers", { answer: "triggers" }),
  get("/runs", "listRuns", "List trigger runs, newest first", { answer: "runs" }),
  get("/failovers", "listFailovers", "List failovers and switchovers, newest first", { answer: "failovers" }),
  get("/incidents", "listIncidents", "List incidents, newest first", { answer: "incidents" }),
  get("/agents", "listAgents", "List agents", { answer: "agents" }),
  get("/balancers", "listBalancers", "List load balancers and their proxies", {
    answer: "balancers",
    names: { config: "withConfig" },
  }),
  get("/balancers/{name}", "listBalancers", "Get a load balancer", {
    answer: "balancers",
    names: { config: "withConfig" },
    isOne: true,
  }),
  get("/coordinators", "listCoordinators", "List coordinators", { answer: "coordinators" }),
  get("/tokens", "listJoinTokens", "List join tokens, without their secrets", { answer: "tokens" }),
  get("/access", "listAccessTokens", "List access tokens, without their secrets", { answer: "tokens" }),
  get("/audit", "listAudit", "List the audit log, newest first", {
    answer: "entries",
  }),
  get("/config", "getConfig", "Get the current or an earlier configuration; the ETag is its revision"),
  get("/config/history", "listConfigs", "List configuration revisions, newest first", {
    answer: "revisions",
  }),
  get("/config/diff", "compareConfigs", "Compare two configuration revisions"),

  post("/config", "applyConfig", "Apply a configuration; with If-Match, only if that revision is current", {
    needs: ["yaml"],
  }),
  post("/config/history/{revision}/revert", "applyConfig", "Revert to an earlier configuration revision", {
    names: { revision: "revertTo" },
    fixed: { yaml: "", fileName: "" },
  }),
  post("/nodes", "addNode", "Add a node", { names: NODE, needs: ["cluster", "addr"] }),
  post("/nodes/{cluster}/{addr}/remove", "removeNode", "Remove a node", { names: NODE }),
  post("/nodes/{cluster}/{addr}/check", "runCheck", "Run a node's health checks now", {
    names: NODE,
    answer: "observations",
  }),
  post("/nodes/{cluster}/{addr}/promote", "promoteNode", "Promote a Redis replica to primary", {
    names: NODE,
    answer: "failover",
  }),
  post("/nodes/{cluster}/{addr}/resync", "resyncNode", "Discard a Redis node's data and make it a replica", {
    names: NODE,
  }),
  intent("enable", "Clear a node's override"),
  intent("disable", "Take a node out of rotation"),
  intent("drain", "Drain a node: send it no new connections"),
  intent("undrain", "Stop draining a node"),
  intent("maintenance", "Take a node out of rotation for planned work"),
  intent("end-maintenance", "End a node's maintenance"),
  intent("spare", "Keep a node in reserve as a spare"),
  post("/incidents/{id}/ack", "acknowledgeIncident", "Acknowledge an incident", { answer: "incident" }),
  post("/triggers/{cluster}/{trigger}/run", "runTrigger", "Run a trigger now, or preview the run"),
  post("/agents/{id}/remove", "removeAgent", "Remove an agent"),
  post("/agents/{id}/drain", "drainAgent", "Drain all nodes on an agent's host, or preview the drain"),
  post("/agents/{id}/undrain", "undrainAgent", "Stop draining an agent's host"),
  post(
    "/balancers/{name}/reload",
    "reloadBalancer",
    "Apply a load balancer's configuration to its proxies again",
  ),
  post(
    "/balancers/{name}/rollback",
    "rollBackBalancer",
    "Roll back the last change of a load balancer's settings",
  ),
  post("/coordinators/{id}/remove", "removeCoordinator", "Remove a coordinator"),
  post("/coordinators/{id}/promote", "promoteCoordinator", "Promote a learner to a voting coordinator"),
  post("/coordinators/{to}/lead", "transferLeadership", "Transfer leadership to a coordinator"),
  post("/tokens", "createJoinToken", "Create a join token for a coordinator or for agents", {
    needs: ["validMs"],
  }),
  post("/access", "createAccessToken", "Register an access token by its hash", {
    needs: ["name", "grant", "validMs", "hash"],
    answer: "token",
  }),
  post("/access/{id}/revoke", "revokeAccess", "Revoke an access token or a session"),
  post("/tokens/{id}/revoke", "revokeJoinToken", "Revoke a join token"),
];

type Rest = Omit<Route, "verb" | "path" | "method" | "summary">;

function get(path: string, method: Route["method"], summary: string, rest: Rest = {}): Route {
  return { verb: "GET", path, method, summary, ...rest };
}

function post(path: string, method: Route["method"], summary: string, rest: Rest = {}): Route {
  return { verb: "POST", path, method, summary, ...rest };
}

function intent(word: string, summary: string): Route {
  const path = `/nodes/{cluster}/{addr}/${word}`;
  return post(path, "setNodeIntent", summary, { names: NODE, fixed: { intent: word } });
}

export function methodOf({ method }: Route): DescMethod {
  return ControlService.method[method];
}

export function pathNames({ path }: Route): readonly string[] {
  return [...path.matchAll(/\{(\w+)\}/g)].map(([, name = ""]) => name);
}
