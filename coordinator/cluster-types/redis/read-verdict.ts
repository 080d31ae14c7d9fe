/** Applies the rule for readers to the results of the `info` health check. The leader commits the result. */
import { hasInfoCheck } from "../../../common/config/cluster-types.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Facts } from "../../../common/model/observation.js";
import { readObjectionTo } from "../../../common/redis/read-rule.js";
import { statusFrom } from "../../../common/redis/status.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { failoverInProgress } from "../../state/failover/failover-records.js";
import { currentPrimary, primaryRecord } from "../../state/failover/primary.js";
import { allows } from "../../state/features.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterConfig } from "../../state/state.js";
import { isCounted, nearestFirst } from "../../evidence/evidence.js";
import type { Evidence } from "../../evidence/evidence.js";
import type { ReadVerdict, ReadVerdictInput, RuleState } from "../rules.js";

const NO_OBJECTION: ReadVerdict = { objection: undefined, missingSinceMs: null };

/** Without a current response, the committed objection stays, so a restart of the coordinators changes nothing. */
export function readVerdictOf(
  state: RuleState,
  record: NodeRecord,
  input: ReadVerdictInput,
): ReadVerdict | null {
  if (!hasInfoCheck(clusterConfig(state, record.cluster)) || !allows(state, "readObjections")) return null;
  const { evidenceOf, nowMs } = input;
  const own = latestInfo(evidenceOf(record));
  if (input.isConclusivelyDown) return { objection: "unsynced", missingSinceMs: null };
  if (own === null) return { objection: record.readObjection, missingSinceMs: null };
  const { status } = own;
  // INFO is forbidden or a proxy responds, so the check's outcome is all that is known.
  if (status.runId === "") return NO_OBJECTION;
  const isPrimary = status.role === "primary" && !status.isLoading;
  if (isPrimary && primaryRecord(state, record.cluster) === undefined) return NO_OBJECTION;

  const primary = primaryDataOf(state, record.cluster, evidenceOf);
  if (primary?.addr === record.addr && (isPrimary || status.runId === primary.runId)) return NO_OBJECTION;
  // The primary may be outside the cluster, and a Redis Cluster has one for each shard.
  const hasOwnPrimary = primary === null || status.role === "other";
  const isReplicating =
    status.isLinkUp &&
    (hasOwnPrimary || primary.currentIds.includes(status.replicationId)) &&
    !hasStaleSource(state, record, status, primary?.addr);
  const writableAtMs = isReplicating || hasOwnPrimary ? null : primary.writableAtMs;
  const missingSinceMs = writableAtMs === null ? null : (input.missingSinceMs ?? nowMs);
  const objection = readObjectionTo(status, {
    before: record.readObjection ?? (record.role === null ? "unsynced" : null),
    isReplicating,
    primaryIds: hasOwnPrimary ? [] : primary.ids,
    missedMs: missingSinceMs === null ? 0 : Math.min(own.atMs, writableAtMs ?? 0) - missingSinceMs,
    isStaleAllowed: own.isStaleAllowed,
  });
  return { objection: objection ?? undefined, missingSinceMs };
}

type PrimaryData = {
  readonly addr: string;
  /** The process that was promoted or adopted, if one is recorded. */
  readonly runId: string | undefined;
  /** The check and the failover record may each be first to have a new replication ID. */
  readonly currentIds: readonly string[];
  readonly ids: readonly string[];
  /** When a check last found it working. Null if it does not work, or is being replaced. */
  readonly writableAtMs: number | null;
};

function primaryDataOf(
  state: RuleState,
  cluster: string,
  evidenceOf: ReadVerdictInput["evidenceOf"],
): PrimaryData | null {
  const node = currentPrimary(state, cluster)?.node;
  if (node === undefined) return null;
  const record = primaryRecord(state, cluster);
  const recorded = clusterConfig(state, cluster)?.failover === "auto" ? record?.replication : undefined;
  const info = latestInfo(evidenceOf(node));
  // With automatic failover, a restarted primary may have lost the data, until the leader confirms it.
  const isWorking =
    info?.status.role === "primary" &&
    !info.status.isLoading &&
    info.status.runId === (recorded ?? info.status).runId;
  const reported = isWorking ? [info.status.replicationId, info.status.previous?.id ?? []].flat() : [];
  const history = recorded?.history.map(({ id }) => id) ?? [];
  return {
    addr: node.addr,
    runId: recorded?.runId ?? record?.end.run,
    currentIds: [...reported.slice(0, 1), ...history.slice(0, 1)],
    ids: [...reported, ...history],
    writableAtMs: isWorking && failoverInProgress(state, cluster) === undefined ? info.atMs : null,
  };
}

/** In a chain, the link stays up when the replica in the middle stops receiving writes. */
function hasStaleSource(
  state: RuleState,
  { cluster }: NodeRecord,
  { source }: ServerStatus,
  primaryAddr: string | undefined,
): boolean {
  return (
    source !== primaryAddr && state.nodes.get(nodeKey({ cluster, addr: source }))?.readObjection === "stale"
  );
}

type Info = { readonly status: ServerStatus; readonly atMs: number; readonly isStaleAllowed: boolean };

/** The response to the nearest observer that reports on time. Null if the server did not respond to it. */
function latestInfo(evidence: readonly Evidence[]): Info | null {
  const counted = nearestFirst(evidence.filter((each) => each.check.type === "info" && isCounted(each)));
  const nearest = counted.find(({ isOverdue }) => !isOverdue) ?? counted[0];
  if (nearest === undefined) return null;
  const { observation, takenAtMs } = nearest.history.report;
  if (observation.facts?.["role"] === undefined) return null;
  const isStaleAllowed = nearest.check.options["stale_replica"] === "allowed";
  return { status: statusOf(observation.facts), atMs: takenAtMs, isStaleAllowed };
}

/** Facts are INFO's fields, except for the role, the primary's address and the key count. */
function statusOf(facts: Facts): ServerStatus {
  const keys = Number(facts["keys"] ?? 0);
  const [, host = "", port = ""] = /^\[?([^\]]*)\]?:(\d+)$/.exec(facts["primary"] ?? "") ?? [];
  const replaced: Facts = {
    role: facts["role"] === "replica" ? "slave" : "master",
    master_host: host,
    master_port: port,
  };
  const get = (name: string): string | undefined => replaced[name] ?? facts[name];
  const fields = { get, has: (name: string) => get(name) !== undefined };
  // Older agents do not report the backlog.
  const hasBacklog = (facts["repl_backlog_active"] ?? (keys > 0 ? "1" : "0")) === "1";
  return { ...statusFrom(fields, keys), hasBacklog };
}
