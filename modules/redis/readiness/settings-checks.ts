/** The readiness check of settings and modules that break replication or lose data if the nodes differ in them. Pure. */
import { formatBytes } from "../../../common/text/format-bytes.js";
import { andList } from "../../../common/text/name-list.js";
import { numberOf } from "../../../common/redis/info-text.js";
import { SET_AND_SAVE } from "../../../common/redis/save-hints.js";
import type { InspectedServer } from "./inspect.js";
import { AFFECTED, advice, blocker, checkEach, setEverywhere, warning } from "./item.js";
import type { CheckFinding, ReadinessItem } from "./item.js";
import { formatObstacle, isOlderThan } from "./server-version.js";

type Comparison = (
  server: InspectedServer,
  others: readonly InspectedServer[],
) => CheckFinding | CheckFinding[];

const COMPARISONS: readonly Comparison[] = [
  checkTls,
  checkModules,
  checkDatabases,
  checkMaxMemory,
  checkEviction,
  checkRequestLimits,
  checkRejectedWrites,
];

export function checkSettings(servers: readonly InspectedServer[]): ReadinessItem[] {
  if (servers.length < 2) return [];
  const okMessage = servers.every(({ settings }) => settings.databases !== undefined)
    ? "The nodes agree on modules, databases, memory limits and TLS"
    : "The nodes agree on modules and memory limits. Comparing other settings needs CONFIG GET";
  return checkEach("settings", servers, okMessage, (server) => {
    const others = servers.filter((other) => other !== server);
    return COMPARISONS.flatMap((compare) => compare(server, others));
  });
}

/** A replica is sent to the primary's node address, so it must use TLS exactly if the health check does. */
function checkTls({ settings, transport }: InspectedServer): CheckFinding | [] {
  // A server that is built without TLS has no such setting.
  const actual = settings["tls-replication"] ?? (settings.databases === undefined ? undefined : "no");
  const wanted = transport === "tls" ? "yes" : "no";
  if (actual === undefined || actual === wanted || transport === "unix") return [];
  return blocker(
    `tls-replication is "${actual}" on ${AFFECTED}, but the node addresses ${transport === "tls" ? "need" : "do not use"} TLS: replication from them cannot connect`,
    transport === "tls"
      ? setEverywhere("tls-replication yes")
      : `${setEverywhere("tls-replication no")}, or use the TLS ports as node addresses and \`tls\` in the health check`,
  );
}

function checkModules(server: InspectedServer, others: readonly InspectedServer[]): CheckFinding[] {
  // Newer releases bring modules of their own, and the `version` check reports those servers.
  const sources = others.filter((other) => formatObstacle(other, server)?.isCertain !== true);
  const names = new Set(sources.flatMap(({ modules }) => Object.keys(modules)));
  // Valkey's script engine stores no data, and other releases have it built in.
  names.delete("lua");
  return [...names].flatMap((name) => {
    const own = server.modules[name];
    const ahead = sources.filter(({ modules }) => (modules[name] ?? -1) > (own ?? -1));
    if (ahead.length === 0) return [];
    const hint = "Load the same modules, in the same versions, on every node";
    return own === undefined
      ? warning(
          `Module ${name} is loaded on ${addrsOf(ahead)} but not on ${AFFECTED}. A replica without it drops the module's writes, and cannot load its keys in a full sync`,
          hint,
        )
      : advice(
          `Module ${name} is older on ${AFFECTED} than on ${addrsOf(ahead)}, so a full sync of its keys may fail`,
          hint,
        );
  });
}

function checkDatabases(server: InspectedServer, others: readonly InspectedServer[]): CheckFinding | [] {
  const own = Number(server.settings.databases);
  const highest = Math.max(...others.map(({ settings }) => Number(settings.databases ?? 0)));
  if (!(own < highest)) return [];
  const isInUse = others.some(({ info }) =>
    [...info.keys()].some((name) => Number(/^db(\d+)$/.exec(name)?.[1]) >= own),
  );
  return (isInUse ? blocker : advice)(
    `databases is ${own} on ${AFFECTED} but ${highest} on other nodes${isInUse ? ", which have keys in the additional ones" : ""}. A replica applies writes for a database that it lacks to another one, and exits in a full sync`,
    `Set \`databases ${highest}\` in the configuration file of these nodes, and restart them one at a time. If one of them is the primary, switch over first`,
  );
}

/** A replica ignores its limit until it is promoted. */
function checkMaxMemory(server: InspectedServer, others: readonly InspectedServer[]): CheckFinding | [] {
  const own = limitOf(server);
  const larger = others.filter((other) => limitOf(other) > own);
  if (larger.length === 0) return [];
  const { info } = server;
  const used = (numberOf(info, "used_memory") ?? 0) - (numberOf(info, "mem_not_counted_for_evict") ?? 0);
  const effect = info.get("maxmemory_policy") === "noeviction" ? "rejects writes" : "evicts keys";
  // A primary that has a limit must keep one, because a cache would grow until its host has no memory left.
  const all = [server, ...others];
  const isLimited = all.some((each) => each.info.get("role") === "master" && limitOf(each) < Infinity);
  const highest = Math.max(...all.map(limitOf).filter((limit) => !isLimited || limit < Infinity));
  const hint = `${setEverywhere(`maxmemory ${highest === Infinity ? 0 : highest}`)}, if its host has the memory. Lowering the limit of the primary instead can evict keys or stop writes`;
  const subject = `maxmemory is ${formatBytes(own)} on ${AFFECTED}`;
  return used > own && info.get("role") !== "master"
    ? warning(
        `${subject}, which the data already exceeds. After a promotion, such a node ${effect} immediately`,
        hint,
      )
    : advice(
        `${subject}, lower than on ${addrsOf(larger)}. As the primary, such a node ${effect} earlier`,
        hint,
      );
}

function checkEviction(server: InspectedServer, others: readonly InspectedServer[]): CheckFinding[] {
  if (!evicts(server)) return [];
  const policy = server.info.get("maxmemory_policy");
  const different = others.filter(({ info }) => info.get("maxmemory_policy") !== policy);
  const byPolicy = advice(
    `maxmemory-policy is ${policy} on ${AFFECTED} but not on ${addrsOf(different)}, so a failover changes which keys are evicted`,
    `Set the same maxmemory-policy on every node ${SET_AND_SAVE}`,
  );
  const asReplica = advice(
    `replica-ignore-maxmemory is "no" on ${AFFECTED}: as a replica it evicts keys that the primary keeps, and a failover loses them`,
    setEverywhere("replica-ignore-maxmemory yes"),
  );
  return [
    ...(different.length > 0 ? [byPolicy] : []),
    ...(server.settings["replica-ignore-maxmemory"] === "no" ? [asReplica] : []),
  ];
}

function checkRequestLimits(server: InspectedServer, others: readonly InspectedServer[]): CheckFinding[] {
  return (["proto-max-bulk-len", "client-query-buffer-limit"] as const).flatMap((name) => {
    const own = Number(server.settings[name]);
    const highest = Math.max(...others.map(({ settings }) => Number(settings[name] ?? 0)));
    if (!(own < highest)) return [];
    // Since Redis 7, the replication stream is exempt from both limits.
    const when = isOlderThan(server.info, 7, 0) ? "break replication, and are rejected" : "are rejected";
    return advice(
      `${name} is ${formatBytes(own)} on ${AFFECTED} but ${formatBytes(highest)} on other nodes: larger writes ${when} after a promotion`,
      setEverywhere(`${name} ${highest}`),
    );
  });
}

export const REPAIR_HINT =
  "The replica's Redis log names the commands. Correct the cause. Then replace the replica with a new one. Or, while the primary works, restart it without its RDB and AOF files, which discards its copy of the data. Only if its log shows a full sync after the last CRITICAL line, run CONFIG RESETSTAT on it instead";

/** The trace of any difference that the other checks cannot see, such as a renamed command. */
function checkRejectedWrites({ info }: InspectedServer): CheckFinding | [] {
  if (info.get("role") === "master" || (numberOf(info, "unexpected_error_replies") ?? 0) === 0) return [];
  return advice(
    `Replicated writes have failed on ${AFFECTED} (unexpected_error_replies). Until a leader has seen a full sync, such a replica may differ from the primary, and a failover prefers the others`,
    REPAIR_HINT,
  );
}

/** Whether the server deletes keys when its memory is full. */
export function evicts(server: InspectedServer): boolean {
  return limitOf(server) < Infinity && server.info.get("maxmemory_policy") !== "noeviction";
}

function limitOf({ info }: InspectedServer): number {
  return numberOf(info, "maxmemory") || Infinity;
}

function addrsOf(servers: readonly InspectedServer[]): string {
  return andList(servers.map(({ addr }) => addr));
}
