/** Turns the facts (INFO fields) that the `info` health check collects into Sentinel's report about a server. */
import type { NodeRef } from "../../../../common/model/node.js";
import type { Facts } from "../../../../common/model/observation.js";
import { parseAddress } from "../../../../common/model/address.js";
import { FENCE_ADDR } from "../../../../common/redis/status.js";
import type { HostAndPort, Progress, ServerInfo } from "../known-clusters.js";

export type ServerReport = {
  readonly info: ServerInfo;
  readonly progress: Progress;
  /** When a check first found the server fenced or detached, on the monotonic clock. Absent if it is neither. */
  readonly detachedAtMs?: number;
};

/** Builds the report for one server. Null if no `info` health check has reached it. */
export function serverReport(
  node: NodeRef,
  facts: Facts,
  repliedAtMs: number,
  last?: ServerReport,
): ServerReport | null {
  const runId = facts["run_id"];
  if (runId === undefined) return null;
  const isPrimary = facts["role"] !== "replica";
  const isLinkUp = !isPrimary && facts["master_link_status"] === "up";
  const linkDownSeconds = isPrimary || isLinkUp ? 0 : integerOf(facts["master_link_down_since_seconds"], 0);
  const isDetached = !isPrimary && facts["primary"] === FENCE_ADDR;
  return {
    ...(isDetached ? { detachedAtMs: last?.detachedAtMs ?? repliedAtMs } : {}),
    info: {
      runId,
      isPrimary,
      source: isPrimary ? null : sourceOf(facts["primary"] ?? ""),
      isLinkUp,
      priority: Math.max(0, integerOf(facts["slave_priority"], 100)),
      isAnnounced: facts["replica_announced"] !== "0",
      announcedAs: announcedEndpoint(node, facts),
    },
    progress: {
      offset: Math.max(0, integerOf(facts["slave_repl_offset"], 0)),
      linkDownMs: Math.min(linkDownSeconds, 2 ** 32) * 1_000,
      repliedAtMs,
    },
  };
}

/** Keeps the last report if only the progress is new, and updates that in place: the master groups share it. */
export function updateReport(
  last: ServerReport | undefined,
  report: ServerReport | null,
): ServerReport | undefined {
  if (report === null || last === undefined) return report ?? last;
  const [old, { info }] = [last.info, report];
  const isSame =
    last.detachedAtMs === report.detachedAtMs &&
    old.runId === info.runId &&
    old.isPrimary === info.isPrimary &&
    old.isLinkUp === info.isLinkUp &&
    old.priority === info.priority &&
    old.isAnnounced === info.isAnnounced &&
    isSameEndpoint(old.source, info.source) &&
    isSameEndpoint(old.announcedAs, info.announcedAs);
  if (!isSame) return report;
  Object.assign(last.progress, report.progress);
  return last;
}

function isSameEndpoint(left: HostAndPort | null, right: HostAndPort | null): boolean {
  return left?.host === right?.host && left?.port === right?.port;
}

/** Not `parseAddress()`, because a fenced server replicates from port 0. */
function sourceOf(addr: string): HostAndPort | null {
  const colon = addr.lastIndexOf(":");
  if (colon === -1) return null;
  return { host: addr.slice(0, colon).replace(/^\[(.*)\]$/, "$1"), port: portOf(addr.slice(colon + 1)) };
}

function announcedEndpoint(node: NodeRef, facts: Facts): HostAndPort | null {
  const host = facts["replica_announce_ip"];
  const port = portOf(facts["replica_announce_port"]);
  const address = host === undefined && port === 0 ? null : parseAddress(node.addr);
  if (address?.kind !== "tcp") return null;
  return { host: host ?? address.host, port: port === 0 ? address.port : port };
}

function portOf(text: string | undefined): number {
  const port = integerOf(text, 0);
  return port > 0 && port <= 65_535 ? port : 0;
}

/** Facts come from the server, so a value that the agent protocol could not carry counts as missing. */
function integerOf(text: string | undefined, fallback: number): number {
  return text !== undefined && /^(-1|\d{1,15})$/.test(text) ? Number(text) : fallback;
}
