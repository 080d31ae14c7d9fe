/** Schedules and runs as text. */
import type { Disturbance } from "./history.js";
import { countWrites, seconds } from "./judge/finding.js";
import type { Finding } from "./judge/finding.js";
import type { Harm } from "./judge/judge.js";
import { LIMITS } from "./judge/limits.js";
import { outagesOf } from "./judge/reigns.js";
import { lengthOf } from "./judge/timeline.js";
import type { Run } from "./lab.js";
import { waitCommand } from "./schedule.js";
import type { Fault, Schedule, Setup } from "./schedule.js";

const LAYOUT_TEXTS = {
  three: "three hosts",
  witness: "two data hosts and a witness",
  zones: "five servers in three zones",
};
const EVENT_TEXTS = { promotion: "after a promotion", sync: "into a full sync" };

export function describeSchedule({ setup, faults }: Schedule): readonly string[] {
  // An omitted fault passes its timing on to the next one.
  let [anchor, delayMs] = ["after the start", 0];
  const lines = faults.flatMap((fault, at) => {
    if (fault.after !== "previous") [anchor, delayMs] = [EVENT_TEXTS[fault.after], 0];
    delayMs += fault.delayMs;
    if (fault.isOmitted) return [];
    const line = `${at + 1}. ${(delayMs / 1_000).toFixed(2)} s ${anchor}: ${describeFault(fault)}`;
    [anchor, delayMs] = [`after fault ${at + 1} began`, 0];
    return [line];
  });
  return [describeSetup(setup), ...lines];
}

function describeSetup(setup: Setup): string {
  return [
    LAYOUT_TEXTS[setup.layout],
    setup.server,
    `persistence ${setup.persistence}`,
    `repl-diskless-load ${setup.disklessLoad}`,
    `sync delay ${seconds(setup.syncDelayMs)}`,
    setup.startsFenced ? "starts fenced" : "starts unfenced",
    setup.addsKeys ? "writes add keys" : "writes change one key",
    setup.primary === null ? "new cluster" : `primary on ${setup.primary}, leader on ${setup.leader}`,
    ...(setup.needsReplica ? ["min-replicas-to-write 1"] : []),
    ...(setup.wait === undefined ? [] : [`clients confirm with ${waitCommand(setup)}`]),
  ].join(", ");
}

function describeFault(fault: Fault): string {
  const { kind, target, durationMs } = fault;
  const lasts = typeof durationMs === "number" ? `for ${seconds(durationMs)}` : durationMs;
  const details = [
    ...(kind === "crash" && fault.isWiped && fault.programs.includes("redis") ? ["data files deleted"] : []),
    ...(kind === "starve" ? [`pauses of ${seconds(fault.pauseMs)}`] : []),
    ...(kind === "cut" && fault.flap
      ? [`down ${seconds(fault.flap.downMs)} and up ${seconds(fault.flap.upMs)} in turn`]
      : []),
    lasts,
  ].join(", ");
  switch (kind) {
    case "switchover":
      return `switchover to the ${target}`;
    case "fullSync":
      return "full sync of all replicas";
    case "cut":
      return `cut ${target} ${{ both: "<->", in: "<-", out: "->" }[fault.direction]} ${fault.peers}, ${details}`;
    case "powerLoss":
    case "freeze":
      return `${kind === "freeze" ? kind : "power loss"} of ${target}, ${details}`;
    case "shutdown":
    case "slowDeath":
      return `${kind === "shutdown" ? kind : "slow death"} of ${target}, Redis ${seconds(fault.leadMs)} after the others, ${details}`;
    case "block":
      return `block the Redis port of ${target}, ${details}`;
    case "reject":
      return `reset connections to ${fault.ports === "all" ? "all ports" : "the Redis port"} of ${target}, ${details}`;
    case "disconnect":
      return `CLIENT KILL on ${target}`;
    case "resetStats":
      return `CONFIG RESETSTAT on ${target}`;
    case "packetLoss":
      return `packet loss, ${details}`;
    case "killPod":
    case "diskStall":
    case "script":
    case "latency":
    case "slowDisk":
    case "backupFailure":
      return `${kind.replace(/[A-Z]/, (letter) => ` ${letter.toLowerCase()}`)} on ${target}, ${details}`;
    case "deleteKeys":
      return fault.ttlMs === 0 ? "delete keys" : `keys expire in ${seconds(fault.ttlMs)}`;
    case "idle":
      return `idle clients, ${details}`;
    case "drain":
    case "remove":
      return `${kind} the node of ${target}, ${details}`;
    case "rename":
    case "reconfigure":
      return `${kind} the cluster`;
    default:
      return `${kind} ${fault.programs.join(" and ")} on ${target}, ${details}`;
  }
}

export function describeFinding({ rule, atMs, text, excuse }: Finding): string {
  return `${excuse === null ? "" : `excused by ${excuse}: `}${rule}, at ${seconds(atMs)}: ${text}`;
}

export function describeHarm({ confirmedLost, destroyed, twoWritersMs, outageMs }: Harm): string {
  return `confirmed writes lost ${confirmedLost}, writes destroyed ${destroyed}, two writers ${seconds(twoWritersMs)}, longest outage ${seconds(outageMs)}`;
}

/** The programs' log, with the faults, and what the plain clients and the operator saw. Each line starts with its second. */
export function describeRun({ history, log }: Run): readonly string[] {
  const line = (atMs: number, text: string): string => `${(atMs / 1_000).toFixed(3)} ${text}`;
  const faults = history.disturbances.flatMap((each) => [
    line(each.fromMs, `FAULT begins (${each.cause}): ${subjectOf(each)} ${each.state}`),
    line(each.untilMs, `FAULT ends (${each.cause}): ${subjectOf(each)} ${each.state}`),
  ]);
  const accepting = new Set<string>();
  const changes = history.writes.flatMap(({ host, client, endedMs, isAcknowledged }) => {
    if (client !== "plain" || isAcknowledged === accepting.has(host)) return [];
    if (!accepting.delete(host)) accepting.add(host);
    return [line(endedMs, `CLIENT ${host} ${isAcknowledged ? "accepts" : "fails"} writes`)];
  });
  const outages = outagesOf(history)
    .filter((outage) => lengthOf(outage) > LIMITS.gapMs)
    .map((outage) => line(outage.fromMs, `APPLICATION cannot write for ${seconds(lengthOf(outage))}`));
  const statuses = history.statuses.flatMap(({ endedMs, text, problems }, at) => {
    const isNew = (problem: string): boolean => history.statuses[at - 1]?.problems.includes(problem) !== true;
    const added = problems.filter(isNew).map((problem) => line(endedMs, `PROBLEM ${problem}`));
    return [line(endedMs, `STATUS ${text}`), ...added];
  });
  const backups = history.backups.map(({ length }) => countWrites(length));
  return [
    ...[...faults, ...changes, ...outages, ...statuses, ...log].sort(
      (left, right) => Number.parseFloat(left) - Number.parseFloat(right),
    ),
    `Backups at the end: ${backups.join(", ") || "none"}`,
  ];
}

function subjectOf(disturbance: Disturbance): string {
  if ("program" in disturbance) return `${disturbance.host} ${disturbance.program}`;
  return "to" in disturbance ? `${disturbance.host} -> ${disturbance.to}` : disturbance.host;
}
