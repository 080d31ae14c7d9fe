/** The wording of a failover, shared by status, notifications, the web UI, events and metrics. */
import { formatOutage } from "../text/duration.js";
import type { FailoverKind, FailoverReport } from "../model/redis/failover.js";
import { counted } from "../text/plural.js";
import { formatBytes } from "../text/format-bytes.js";
import { formatUtcTime } from "../text/time-format.js";

/** The summary, followed by the reason, any known loss, the proof for confirmed writes and the newest backup. */
export function failoverText(report: FailoverReport, nowMs: number): string {
  const { reason, note, lostBytes, confirmedWrites, backups } = report;
  const backup = backups.at(-1);
  const count = backups.length > 1 ? ` (newest of ${backups.length})` : "";
  return [
    failoverSummary(report, nowMs),
    reason === "" ? "" : `Reason: ${reason}`,
    note === "" || note === reason ? "" : `Note: ${note}`,
    lostBytes === null ? "" : `Data loss: ${formatLoss(lostBytes)}`,
    confirmedWrites === undefined ? "" : `Confirmed writes: ${formatConfirmedWrites(confirmedWrites)}`,
    backup === undefined ? "" : `Backup${count}: ${formatBackup(backup)}`,
  ]
    .filter((sentence) => sentence !== "")
    .map((sentence) => (sentence.endsWith(".") ? sentence : `${sentence}.`))
    .join(" ");
}

/** `cache: failed over from A to B at 03:12:41 UTC; writes were unavailable for 2.4 s` */
export function failoverSummary(report: FailoverReport, nowMs: number): string {
  const { outcome, atMs, pauseMs } = report;
  const time = `${outcome === "under way" ? "since" : "at"} ${formatUtcTime(atMs, nowMs)}`;
  const outage = pauseMs === null ? "" : `; writes were unavailable for ${formatOutage(pauseMs)}`;
  return `${failoverTitle(report)} ${time}${outage}`;
}

const ATTEMPT_NAMES: Readonly<Record<FailoverKind, string>> = {
  failover: "failover",
  switchover: "switchover",
  resumed: "resuming writes on",
  adopted: "adoption of the primary",
  initial: "setting up the initial primary",
};

/** `cache: failed over from A to B` */
export function failoverTitle({ cluster, kind, outcome, from, to, isObserved }: FailoverReport): string {
  const route = from === null ? `to ${to}` : `from ${from} to ${to}`;
  if (isObserved === true) {
    if (kind === "initial") return `${cluster}: began to observe the primary ${to}`;
    return `${cluster}: observed ${kind === "resumed" ? `a restart of the primary ${to}` : `a failover ${route}`}`;
  }
  if (kind === "initial" && outcome === "under way")
    return `${cluster}: setup of ${to} as the initial primary has been in progress`;
  if (outcome !== "done") {
    const attempt = `${ATTEMPT_NAMES[kind]} ${kind === "failover" || kind === "switchover" ? route : to}`;
    return `${cluster}: ${attempt} ${outcome === "undone" ? "was aborted" : "has been in progress"}`;
  }
  const replacing = from === null || from === to ? "" : ` in place of ${from}`;
  switch (kind) {
    case "failover":
      return `${cluster}: failed over ${route}`;
    case "switchover":
      return `${cluster}: switched over ${route}`;
    case "resumed":
      return `${cluster}: resumed writes on ${to}`;
    case "adopted":
      return `${cluster}: adopted the running primary ${to}${replacing}`;
    case "initial":
      return `${cluster}: chose ${to} as the initial primary`;
  }
}

export function formatLoss(lostBytes: number): string {
  return lostBytes === 0 ? "none" : `${formatBytes(lostBytes)} of writes never reached the new primary`;
}

type Proof = { readonly waitReplicas: number; readonly proof: string; readonly detail: string };

/** `proven complete (wait_replicas: 1). DETAIL`. A kind of proof that this version does not know counts as none. */
export function formatConfirmedWrites({ waitReplicas, proof, detail }: Proof): string {
  const verdict =
    proof === "complete"
      ? "proven complete"
      : proof === "surviving"
        ? "complete unless a restart lost some"
        : "not proven complete";
  return `${verdict} (wait_replicas: ${waitReplicas})${detail === "" ? "" : `. ${detail}`}`;
}

type Backup = FailoverReport["backups"][number];

export function formatBackup(backup: Backup): string {
  const { addr, keys, bytes, path } = backup;
  const size = `${counted(keys, "key")}, ${formatBytes(bytes)}`;
  return `the dataset of ${addr} (${size}) was saved to ${path} on ${backupHostName(backup)}`;
}

/** The steps of a failover, without those that only repeat one of its backups. */
export function stepsBesideBackups<Step extends { readonly text: string }>(failover: {
  readonly steps: readonly Step[];
  readonly backups: readonly Pick<Backup, "path">[];
}): readonly Step[] {
  return failover.steps.filter(({ text }) => !failover.backups.some(({ path }) => text.includes(path)));
}

export function backupHostName({ coordinator, agent = "" }: Pick<Backup, "coordinator" | "agent">): string {
  return agent === "" ? `coordinator ${coordinator}` : `agent ${agent}`;
}

/** What the removal of `subject`, an agent or a node, does to a primary. `to` is empty if no replica can take over. */
export function plannedSwitchoverText(
  { cluster, from, to, problem }: Readonly<Record<"cluster" | "from" | "to" | "problem", string>>,
  subject: string,
): string {
  const primary = `${from} is the primary of ${cluster}.`;
  if (to === "") return `${primary} It cannot be replaced, so writes may stop: ${problem}.`;
  return `${primary} The cluster switches over to ${to} before ${subject} is removed.`;
}
