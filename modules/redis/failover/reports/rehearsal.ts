/** Runs the real plan against a fault of the primary that has not happened, so that the checklist cannot disagree. Pure. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { plan } from "../plan/plan.js";
import { isLive } from "../view.js";
import type { AgentView, ClusterView, LiveServer, ServerView } from "../view.js";

/** The server that is promoted if the fault, or the one that the primary has, never ends, once all waits are over. Null if an operator is needed. */
export function rehearse(view: ClusterView, primary: ServerView, fault: "crash" | "lostHost"): string | null {
  const { downAfterMs, waitForPrimaryMs = 0 } = view.policy;
  const laterMs = downAfterMs + Math.max(TIMING.dataWaitMs, waitForPrimaryMs);
  const failed = !isLive(primary)
    ? primary
    : fault === "crash"
      ? crashed(primary, view.nowMs + laterMs)
      : lost(primary, view.nowMs);
  const servers = view.servers.map((server) => (server === primary ? failed : later(server, laterMs)));
  const action = plan({
    ...view,
    mode: "auto",
    nowMs: view.nowMs + laterMs,
    wallMs: view.wallMs + laterMs,
    servers,
    primary: failed,
    request: null,
    inProgress: undefined,
  });
  if (action.kind === "begin") return action.choice.addr;
  return action.kind === "expireLeases" ? action.next : null;
}

/** The exit is taken as proven, as by an agent. The checklist reports a missing agent separately. */
function crashed(primary: LiveServer, reportedMs: number): ServerView {
  const { runId } = primary.status;
  const liveness = { activity: "gone", silentMs: null, isProcessVisible: true } as const;
  const agent: AgentView = {
    zone: primary.agent?.zone ?? "",
    state: "unable",
    isResumable: false,
    liveness,
    runId,
    reportedMs,
    endedMs: null,
    leaseUntilMs: 0,
  };
  return {
    ...lost(primary, primary.probedMs),
    failure: { kind: "refused", message: "" },
    lastRunId: runId,
    agent,
  };
}

function lost(primary: LiveServer, writableMs: number): ServerView {
  const node = { ...primary.node, overlay: null };
  return { ...primary, node, status: null, failure: { kind: "silent", message: "" }, writableMs };
}

/** A server that has lost its link, and keeps responding if it does now. It is detached already. */
function later(server: ServerView, laterMs: number): ServerView {
  if (!isLive(server)) return server;
  const { status, agent, probedMs, respondedMs, attempts } = server;
  const linkDownMs = status.linkDownMs === null ? null : status.linkDownMs + laterMs;
  return {
    ...server,
    status: {
      ...status,
      role: status.role === "other" ? "other" : "fenced",
      source: "",
      isLinkUp: false,
      linkDownMs,
      uptimeMs: status.uptimeMs + laterMs,
    },
    agent: agent && { ...agent, reportedMs: agent.reportedMs + laterMs },
    probedMs: probedMs + laterMs,
    respondedMs: respondedMs + laterMs,
    attempts: { ...attempts, retryAtMs: attempts.retryAtMs + laterMs },
  };
}
