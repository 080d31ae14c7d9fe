/** Makes a Sentinel monitor a primary again, and verifies that it could fail over. */
import { lookup } from "node:dns/promises";

import { messageOf } from "../../common/errors.js";
import { majorityOf } from "../../common/model/majority.js";
import { authOptions } from "./logins.js";
import type { RedisLogin } from "./logins.js";
import { errorReplyOf } from "./resp-client.js";
import type { MonitoredPrimary } from "./saved-settings.js";
import type { ListedInstance, SentinelLink } from "./sentinel-connection.js";
import { allFinished } from "./steps.js";
import type { Obstacle } from "./steps.js";

export async function monitoredAs(sentinel: SentinelLink, name: string): Promise<ListedInstance | undefined> {
  return (await sentinel.primaries()).find((each) => each.name === name);
}

/** Sets everything that Sentinel needs to reach the servers. `restoreOptions` sets the rest. */
export async function startMonitoring(
  sentinel: SentinelLink,
  watch: MonitoredPrimary,
  login: RedisLogin,
): Promise<void> {
  // Pipelined, so that Sentinel has the password when it first connects.
  const monitor = (host: string): Promise<void> =>
    allFinished([
      sentinel.send("monitor", watch.name, host, String(watch.port), String(watch.quorum)),
      applySettings(sentinel, watch, login),
    ]);
  await monitor(watch.host).catch(async (thrown: unknown) => {
    if (!/Invalid IP address/i.test(errorReplyOf(thrown))) throw thrown;
    // Without `resolve-hostnames yes`, Sentinel accepts only IP addresses. Like Sentinel, prefer IPv4.
    const found = await lookup(watch.host, { verbatim: false }).catch(() => undefined);
    if (found === undefined) throw thrown;
    await monitor(found.address);
  });
}

export async function applySettings(
  sentinel: SentinelLink,
  { name, settings, options }: MonitoredPrimary,
  login: RedisLogin,
): Promise<void> {
  // sentinel.conf accepts `parallel-syncs 0`, but SENTINEL SET does not.
  const accepted = Object.entries(settings).filter(([, value]) => Number(value) > 0);
  const renames = options.filter(([option]) => option === "rename-command");
  await sentinel.send(
    "set",
    name,
    ...[...renames, ...Object.entries(authOptions(login)), ...accepted].flat(),
  );
}

/** Sets the options that failover works without. Returns those that the Sentinel rejects. */
export async function restoreOptions(
  sentinel: SentinelLink,
  { name, options }: MonitoredPrimary,
): Promise<readonly Obstacle[]> {
  const current = (await monitoredAs(sentinel, name))?.fields;
  const rejected: Obstacle[] = [];
  for (const [option = "", value = ""] of options) {
    if (option === "rename-command" || current?.get(option) === value) continue;
    // Valkey accepts Redis's names too.
    await sentinel.send("set", name, option.replace(/^primary-/, "master-"), value).catch((thrown: unknown) =>
      rejected.push({
        message: `${option} of ${name} is not restored (${messageOf(thrown)})`,
        hint: `Stop this Sentinel, add this line to its sentinel.conf, and start it: sentinel ${option} ${name} ${JSON.stringify(value)}`,
      }),
    );
  }
  return rejected;
}

/** Why this Sentinel could not lead a failover now. @param expected What it has to know, itself included. */
export async function failoverObstacles(
  sentinel: SentinelLink,
  { name, quorum }: MonitoredPrimary,
  expected: { readonly sentinels: number; readonly hasReplica: boolean },
): Promise<readonly Obstacle[]> {
  const obstacle = (problem: string, hint: string): Obstacle[] => [
    { message: `Sentinel ${sentinel.address} ${problem}`, hint },
  ];
  const primary = await monitoredAs(sentinel, name);
  if (primary === undefined || !isResponding(primary) || primary.fields.get("role-reported") !== "master")
    return obstacle(
      `cannot reach the primary of ${name}, or cannot log in to it`,
      `Check the network and TLS between them. ${newLoginHint(name)}`,
    );
  const replicas = await sentinel.replicas(name);
  // A replica with `replica-announced no` is counted, but not listed.
  const hasHidden = Number(primary.fields.get("num-slaves")) > replicas.length;
  const isPromotable = (each: ListedInstance): boolean =>
    isResponding(each) &&
    each.fields.get("master-link-status") === "ok" &&
    each.fields.get("slave-priority") !== "0";
  if (expected.hasReplica && !hasHidden && !replicas.some(isPromotable))
    return obstacle(
      `knows no replica of ${name} that it could promote`,
      "Check that Sentinel can log in to the replicas at the addresses in the primary's INFO replication",
    );
  const peers = await sentinel.peers(name);
  const usable = 1 + peers.filter(isResponding).length;
  const needed = Math.max(quorum, majorityOf(peers.length + 1), expected.sentinels);
  if (usable >= needed) return [];
  return obstacle(
    `counts ${usable} of the ${needed} Sentinels that it needs for ${name}`,
    "Check announce-ip, sentinel-pass and a unique myid on each Sentinel, and that its Redis user may use the channel __sentinel__:hello",
  );
}

export function newLoginHint(name: string): string {
  return `Pass the current password with --sentinel-conf FILE, in a line "sentinel auth-pass ${name} PASSWORD"`;
}

/** A rejected login sets `s_down` only after down-after-milliseconds, but leaves a PING pending immediately. */
function isResponding({ isDown, runId, fields }: ListedInstance): boolean {
  return !isDown && runId !== "" && fields.get("last-ping-sent") === "0";
}
