/**
 * An address can pass to another application, so with `failover: auto` a remote observer's response counts only if it
 * comes from the Redis process that the node's agent reports. Redis identifies a process by its run ID.
 */
import { isLoopbackHost } from "../../../common/net/loopback.js";
import { primaryRecord } from "../../state/failover/primary.js";
import type { NodeRecord, StateView } from "../../state/model.js";
import { isCounted, isResponding, isUnanswered } from "../../evidence/evidence.js";
import type { Evidence } from "../../evidence/evidence.js";

type State = Pick<StateView, "failovers">;

/** Reports from two hosts on different processes may describe one restart unless they overlap by this time. */
const OVERLAP_MS = 250;

const FOREIGN_DETAIL =
  "the Redis process at this address is not the one that the node's agent last reported; start the agent, or remove the node";

/** The run ID from the node's agent, else the committed one. Undefined if the node is identified by its address. */
export function expectedRunId(
  state: State,
  evidence: readonly Evidence[],
  record: NodeRecord,
): string | undefined {
  const reported = agentReportOf(evidence)?.history.process?.runId;
  if (reported !== undefined) return reported;
  if (record.runId === undefined || evidence.some(isAgentDeniedInfo)) return undefined;
  return provenProcessOf(state, evidence, record)?.history.process?.runId ?? record.runId;
}

/** A server that restarted while its agent was stopped proves itself by replicating from the primary, or by its promotion. */
function provenProcessOf(
  state: State,
  evidence: readonly Evidence[],
  { cluster, addr }: NodeRecord,
): Evidence | undefined {
  const primary = primaryRecord(state, cluster);
  const replicationId = primary?.replication?.history[0]?.id;
  if (replicationId === undefined) return undefined;
  const isProven = ({ history: { facts, process } }: Evidence): boolean =>
    primary?.to === addr
      ? process?.runId === primary.replication?.runId
      : facts["master_link_status"] === "up" && facts["master_replid"] === replicationId;
  return evidence.filter(isResponding).find((each) => each.role === "own" && isProven(each));
}

/** An agent that runs but may not read INFO would never confirm a restart. */
function isAgentDeniedInfo({ role, check, status, history }: Evidence): boolean {
  if (role !== "local" || check.type !== "info") return false;
  const { observation } = history.report;
  if (observation.outcome !== "inconclusive") return status === "passing" && history.process === undefined;
  return status === "inconclusive" && observation.reason === "auth";
}

/** Turns responses from another process into failures, and discounts those that may be from one. */
export function verifyProcess(
  state: State,
  evidence: readonly Evidence[],
  record: NodeRecord,
): readonly Evidence[] {
  const expected = expectedRunId(state, evidence, record);
  if (expected === undefined) return evidence;
  const local = agentReportOf(evidence);
  return evidence.flatMap((each): Evidence | readonly Evidence[] => {
    const { process, report } = each.history;
    if (each.role === "local" || each.check.type !== "info" || process?.runId === expected) return each;
    if (isUnanswered(report.observation) || !isCounted(each))
      return { ...each, history: { ...each.history, facts: {} } };
    // A server that hides its run ID cannot bring a node back.
    if (process === undefined) return local === undefined && record.heldState === "down" ? [] : each;
    return local === undefined || contradicts(each, local) ? asForeign(each) : [];
  });
}

/** The IP address at which the node's agent has reached its server, even if that server fails the check. */
export function agentReportedIp(evidence: readonly Evidence[]): string | undefined {
  const ip = agentReportOf(evidence)?.history.facts["ip"];
  return ip === undefined || isLoopbackHost(ip) ? undefined : ip;
}

/** Discounts remote observers that have not found the server at its agent's IP address, because DNS may be outdated. */
export function withoutStaleLookups(evidence: readonly Evidence[]): readonly Evidence[] {
  const ip = agentReportedIp(evidence.filter(isResponding));
  if (ip === undefined) return evidence;
  return evidence.filter(({ role, history: { facts, report } }) => {
    const hasLookupFailed = report.observation.outcome === "failed" && report.observation.reason === "dns";
    return role === "local" || (facts["ip"] === ip && !hasLookupFailed);
  });
}

function agentReportOf(evidence: readonly Evidence[]): Evidence | undefined {
  return evidence.find(
    (each) =>
      each.role === "local" && isCounted(each) && !each.isOverdue && each.history.process !== undefined,
  );
}

/** Whether two observers saw their different processes at the same time and the same IP address. */
function contradicts({ history: remote }: Evidence, { history: local }: Evidence): boolean {
  const ip = local.facts["ip"];
  // The remote observer has an outdated DNS record. Traffic goes to the IP address that the agent resolved.
  if (ip !== undefined && !isLoopbackHost(ip) && ip !== (remote.facts["ip"] ?? ip)) return false;
  const sinceMs = Math.max(remote.process?.sinceMs ?? Infinity, local.process?.sinceMs ?? Infinity);
  return Math.min(remote.report.takenAtMs, local.report.takenAtMs) - sinceMs >= OVERLAP_MS;
}

function asForeign(evidence: Evidence): Evidence {
  const { history } = evidence;
  const { latencyMs } = history.report.observation;
  const observation = { outcome: "failed", reason: "mismatch", detail: FOREIGN_DETAIL, latencyMs } as const;
  return {
    ...evidence,
    status: "failing",
    isForeign: true,
    history: { ...history, report: { ...history.report, observation }, facts: {}, busySinceMs: null },
  };
}
