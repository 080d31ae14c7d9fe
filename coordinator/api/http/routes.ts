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
  get("/status", "getStatus", "Everything at a glance"),
  get("/clusters", "listClusters", "All clusters", { answer: "clusters" }),
  get("/clusters/{name}", "explainCluster", "One cluster", { answer: "cluster" }),
  get("/clusters/{name}/explain", "explainCluster", "Who serves in a cluster, who does not, and why"),
  get("/clusters/{cluster}/failover-readiness", "checkFailover", "Whether an automatic failover would work"),
  get("/nodes", "listNodes", "Nodes, of all clusters or of one", { answer: "nodes" }),
  get("/nodes/{cluster}/{addr}", "listNodes", "One node", { answer: "nodes", isOne: true }),
  get("/nodes/{cluster}/{addr}/explain", "explain", "Why a node is in its state", { names: NODE }),
  get("/checks", "listChecks", "What every observer saw last", { answer: "checks" }),
  get("/triggers", "listTriggers", "Triggers", { answer: "triggers" }),
  get("/runs", "listRuns", "Runs of triggers, newest first", { answer: "runs" }),
  get("/failovers", "listFailovers", "Changes of primaries, newest first", { answer: "failovers" }),
  get("/incidents", "listIncidents", "What broke, newest first", { answer: "incidents" }),
  get("/agents", "listAgents", "Agents", { answer: "agents" }),
  get("/balancers", "listBalancers", "Balancers with their proxies", {
    answer: "balancers",
    names: { config: "withConfig" },
  }),
  get("/balancers/{name}", "listBalancers", "One balancer", {
    answer: "balancers",
    names: { config: "withConfig" },
    isOne: true,
  }),
  get("/coordinators", "listCoordinators", "Coordinators", { answer: "coordinators" }),
  get("/tokens", "listJoinTokens", "Join tokens, without their secrets", { answer: "tokens" }),
  get("/access", "listAccessTokens", "Access tokens, without their secrets", { answer: "tokens" }),
  get("/audit", "listAudit", "Who has changed what, and who was refused, newest first", {
    answer: "entries",
  }),
  get("/config", "getConfig", "The configuration, or a former one; its revision is the ETag"),
  get("/config/history", "listConfigs", "Who applied which configuration, and why, newest first", {
    answer: "revisions",
  }),
  get("/config/diff", "compareConfigs", "What changed from one revision to another"),

  post("/config", "applyConfig", "Apply a configuration; with If-Match only on top of that revision", {
    needs: ["yaml"],
  }),
  post("/config/history/{revision}/revert", "applyConfig", "Apply a former configuration again", {
    names: { revision: "revertTo" },
    fixed: { yaml: "", fileName: "" },
  }),
  post("/nodes", "addNode", "Add a node", { names: NODE, needs: ["cluster", "addr"] }),
  post("/nodes/{cluster}/{addr}/remove", "removeNode", "Remove a node", { names: NODE }),
  post("/nodes/{cluster}/{addr}/check", "runCheck", "Run the checks of a node now", {
    names: NODE,
    answer: "observations",
  }),
  post("/nodes/{cluster}/{addr}/promote", "promoteNode", "Make a Redis replica the primary", {
    names: NODE,
    answer: "failover",
  }),
  post("/nodes/{cluster}/{addr}/resync", "resyncNode", "Discard a Redis node's data and make it a replica", {
    names: NODE,
  }),
  intent("enable", "End whatever keeps traffic from a node"),
  intent("disable", "Take a node out of rotation"),
  intent("drain", "Send a node no new sessions"),
  intent("undrain", "End a drain"),
  intent("maintenance", "Take a node out of rotation for planned work"),
  intent("end-maintenance", "End a maintenance"),
  intent("spare", "Keep a node in reserve"),
  post("/incidents/{id}/ack", "acknowledgeIncident", "Look after an incident", { answer: "incident" }),
  post("/triggers/{cluster}/{trigger}/run", "runTrigger", "Run a trigger now, or tell what would run"),
  post("/agents/{id}/remove", "removeAgent", "Forget an agent that is gone for good"),
  post("/agents/{id}/drain", "drainAgent", "Empty a host before maintenance, or tell what that would mean"),
  post("/agents/{id}/undrain", "undrainAgent", "Give back what the drain of a host took"),
  post("/balancers/{name}/reload", "reloadBalancer", "Give its proxies their configuration again"),
  post("/balancers/{name}/rollback", "rollBackBalancer", "Take the newest change of its settings back"),
  post("/coordinators/{id}/remove", "removeCoordinator", "Remove a coordinator from the tier"),
  post("/coordinators/{id}/promote", "promoteCoordinator", "Let a learner vote"),
  post("/coordinators/{to}/lead", "transferLeadership", "Let this coordinator lead"),
  post("/tokens", "createJoinToken", "Make a token that lets one coordinator join, or some agents", {
    needs: ["validMs"],
  }),
  post("/access", "createAccessToken", "Let somebody in with a token, of which only the hash is told", {
    needs: ["name", "grant", "validMs", "hash"],
    answer: "token",
  }),
  post("/access/{id}/revoke", "revokeAccess", "Let nobody in with a token or a session any more"),
  post("/tokens/{id}/revoke", "revokeJoinToken", "Let nobody join with a token any more"),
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
