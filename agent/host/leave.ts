/** `duck-agent pre-remove`: moves the primary role away from this host, and lists what stays behind. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "../../common/async/clock.js";
import { readDaemonSections } from "../../common/config/load.js";
import type { DaemonIo } from "../../common/daemon/command-line.js";
import { messageOf } from "../../common/errors.js";
import { TIMING } from "../../common/model/redis/failover-timing.js";
import { majorityOf } from "../../common/model/majority.js";
import { requestPreStop } from "../../modules/redis/pre-stop/command.js";
import { observeRedis, redisNodesOf } from "../../modules/redis/pre-stop/select-server.js";
import type { ObservedRedis } from "../../modules/redis/pre-stop/select-server.js";
import { StateStore } from "../state-store.js";
import { readStatus } from "../status.js";

/** Returns whether no Redis server of this host is left as a primary, or without a role. */
export async function prepareRemoval(file: string, io: DaemonIo): Promise<boolean> {
  const { agent, coordinator } = readDaemonSections(file);
  const { stateDir } = agent;
  const state = existsSync(stateDir) ? await new StateStore(stateDir).load() : null;
  const nodes = redisNodesOf(state?.nodes ?? []);
  const generations = await generationsOf(stateDir);
  const before = await Promise.all(nodes.map((node) => observeRedis(node, systemClock)));
  const release = (servers: readonly ObservedRedis[]): Promise<boolean[]> =>
    Promise.all(servers.map((each) => switchOver(each, stateDir, io)));
  // Replicas come first. One that is promoted meanwhile would otherwise switch over again.
  await release(before.filter(({ state }) => state !== "primary"));
  const hasSwitched = await release(before.filter(({ state }) => state === "primary"));
  // The local proxies keep their last configuration, so it must name the new primary.
  const endMs = systemClock.monotonicMs() + TIMING.absentMs;
  while (hasSwitched.includes(true) && generations !== "" && systemClock.monotonicMs() < endMs)
    if ((await generationsOf(stateDir)) === generations) await systemClock.sleep(TIMING.retryMs);
    else break;

  const servers = await Promise.all(nodes.map((node) => observeRedis(node, systemClock)));
  const { members = [], streams = [] } = (await readStatus(stateDir).catch(() => null)) ?? {};
  const isMember =
    existsSync(join(coordinator.dataDir, "tier.json")) &&
    (members.length === 0 || members.includes(coordinator.id));
  const others = streams.filter((each) => each.state === "connected" && each.coordinator !== coordinator.id);
  // With etcd, one coordinator can be the leader.
  const needed = coordinator.store === null ? majorityOf(members.length) : 1;
  const losesQuorum = isMember && members.length > 0 && others.length < needed;
  const remains = [
    ...servers.map(describeServer),
    ...Object.entries(agent.proxies).map(
      ([name, { path }]) =>
        `Load balancer ${name} keeps ${path}, and follows no further failover or health change. Move its clients to another host`,
    ),
    ...((state?.clusterId ?? "") === "" || losesQuorum
      ? []
      : [
          `Agent ${agent.id} and its nodes stay registered. If this host leaves for good, run on another one: duckctl agents remove ${agent.id}`,
        ]),
    ...(isMember ? [describeCoordinator(coordinator.id, members, losesQuorum)] : []),
  ];
  if (remains.length > 0)
    io.out(`Without clusterduck on this host:\n${remains.map((line) => `  - ${line}\n`).join("")}`);
  return servers.every(({ state: role }) => role === "replica" || role === "notRunning");
}

/** Returns whether the server has given up the primary role. */
async function switchOver(
  { assigned, state }: ObservedRedis,
  stateDir: string,
  io: DaemonIo,
): Promise<boolean> {
  const { cluster, addr } = assigned.node;
  try {
    const message = await requestPreStop(stateDir, { cluster, server: addr });
    if (state === "primary") io.out(`${message}\n`);
    return state === "primary";
  } catch (thrown) {
    if (state === "primary" || state === "unknown") io.err(`warning: ${messageOf(thrown)}\n`);
    return false;
  }
}

/** What the local proxies run, as one text. Empty if there are none, or the agent is down. */
async function generationsOf(stateDir: string): Promise<string> {
  const status = await readStatus(stateDir).catch(() => null);
  return status?.proxies.map(({ appliedGeneration }) => appliedGeneration).join(" ") ?? "";
}

function describeCoordinator(id: string, members: readonly string[], losesQuorum: boolean): string {
  if (members.length === 1)
    return `Coordinator ${id} is the only one, so all failover and load balancer updates stop`;
  return losesQuorum
    ? `Without coordinator ${id} the others have no quorum, so all failover and load balancer updates stop. To keep them working, start the missing ones, or see "recover-quorum" in docs/how-to/high-availability.md`
    : `Coordinator ${id} still counts toward the quorum. If other coordinators remain, add a replacement there before another host leaves, and remove this one permanently: duckctl coordinators remove ${id}`;
}

function describeServer({ assigned: { node }, state, status }: ObservedRedis): string {
  const name = `Redis ${node.addr}`;
  switch (state) {
    case "replica":
      return `${name} stays a replica of ${status?.source}, with its current settings and password`;
    case "primary":
      return `${name} is still the primary of ${node.cluster}, and cannot be fenced, so automatic failover is not safe. If other hosts remain: duckctl nodes promote ${node.cluster} ADDR`;
    case "fenced":
      return `${name} is fenced and rejects writes. Make it a replica with REPLICAOF HOST PORT, or, only if ${node.cluster} has no other primary, the primary with REPLICAOF NO ONE`;
    default:
      return `${name} does not respond. Before it starts again, check replicaof in its configuration file, or it may become a second primary`;
  }
}
