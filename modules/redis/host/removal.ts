import type { AgentRemoval, AgentRemovalContext } from "../../../agent/module.js";
import { readStatus } from "../../../agent/status.js";
import { systemClock } from "../../../common/async/clock.js";
import type { DaemonIo } from "../../../common/daemon/command-line.js";
import { messageOf } from "../../../common/errors.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { requestPreStop } from "../pre-stop/command.js";
import { observeRedis, redisNodesOf } from "../pre-stop/select-server.js";
import type { ObservedRedis } from "../pre-stop/select-server.js";

/** Moves the primary role away from this host. Removal is safe if no server is left as a primary, or without a role. */
export async function prepareRedisRemoval({
  stateDir,
  assigned,
  io,
}: AgentRemovalContext): Promise<AgentRemoval> {
  const nodes = redisNodesOf(assigned);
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
  return {
    remains: servers.map(describeServer),
    isSafe: servers.every(({ state }) => state === "replica" || state === "notRunning"),
  };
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
