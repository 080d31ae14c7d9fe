/** Runs the failover planner on the views of `failover-views.ts`, and describes servers after typical faults. */
import { BY_AUTO_FAILOVER } from "../../common/model/redis/failover.js";
import type { ServerStatus } from "../../common/redis/status.js";
import type { ReplicaEvidence } from "../../coordinator/state/failover/model.js";
import { plan } from "../../modules/redis/failover/plan/plan.js";
import type { ClusterView, ServerView } from "../../modules/redis/failover/view.js";
import { NOW_MS, aServer, aView, someEvidence } from "./failover-views.js";
import { nodeRecord } from "./fake-replica.js";

/** An automatic failover that has begun. */
export function failoverTo(to: string) {
  return { id: "2", cluster: "cache", from: null, to, by: BY_AUTO_FAILOVER, beganAtMs: 0, end: null };
}

/** The action in one line. */
export function planned(servers: readonly ServerView[], changes: Partial<ClusterView> = {}): string {
  const action = plan(aView(servers, changes));
  switch (action.kind) {
    case "wait":
      return ["wait", ...action.problems.map(({ message, hint }) => `${message} | ${hint}`)].join(": ");
    case "refuse":
      return `refuse: ${action.problem.message} | ${action.problem.hint}`;
    case "begin":
    case "switchover":
      return `${action.kind} ${action.choice.addr}`;
    case "expireLeases":
      return `expireLeases detach=${action.detach.join()} revoke=${action.revoke.join()}`;
    case "attach":
    case "authenticate":
      return `${action.kind} ${action.addrs.join()}`;
    case "abort":
    case "probeAgain":
      return action.kind;
    default:
      return `${action.kind} ${action.addr}`;
  }
}

export function exited(agoMs = 100, more = {}): ServerView {
  const node = nodeRecord("cache", "a:1", { role: "primary", state: "down", isConclusive: true, ...more });
  const failure = { kind: "refused", message: "refused" } as const;
  return aServer("a:1", null, { node, failure, respondedMs: NOW_MS - agoMs, writableMs: NOW_MS - agoMs });
}

export function recorded(entry: Partial<ReplicaEvidence>): Partial<ClusterView> {
  const replicas = { "b:1": { runId: "run", behindSinceMs: null, exclusion: null, ...entry } };
  return { evidence: someEvidence({ replicas }) };
}

export const healthy = aServer("a:1", { role: "primary" });
export const FROM_AOF = {
  runId: "new",
  replicationId: "other",
  offset: 0,
  hasBacklog: false,
  linkDownMs: null,
  hasAof: true,
};
export const EMPTY = { ...FROM_AOF, hasAof: false, keys: 0 };
export const fromRdb = (offset: number) => ({ runId: "new", offset, hasBacklog: false, linkDownMs: null });
export const fenced = (addr: string, status: Partial<ServerStatus>) =>
  aServer(addr, { role: "fenced", ...status });
