/** `duck-agent pre-remove`: runs the modules' steps, and lists what stays behind. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { readDaemonSections } from "../../common/config/load.js";
import type { DaemonIo } from "../../common/daemon/command-line.js";
import { majorityOf } from "../../common/model/majority.js";
import { StateStore } from "../state-store.js";
import { readStatus } from "../status.js";
import type { AgentModuleCommands } from "../module.js";

/** Returns whether every module reports that the removal is safe. */
export async function prepareRemoval(
  file: string,
  io: DaemonIo,
  modules: readonly AgentModuleCommands[],
): Promise<boolean> {
  const { agent, coordinator } = readDaemonSections(file);
  const { stateDir } = agent;
  const state = existsSync(stateDir) ? await new StateStore(stateDir).load() : null;
  const context = { stateDir, assigned: state?.nodes ?? [], io };
  const steps = await Promise.all(modules.flatMap((module) => module.prepareRemoval?.(context) ?? []));
  const { members = [], streams = [] } = (await readStatus(stateDir).catch(() => null)) ?? {};
  const isMember =
    existsSync(join(coordinator.dataDir, "tier.json")) &&
    (members.length === 0 || members.includes(coordinator.id));
  const others = streams.filter((each) => each.state === "connected" && each.coordinator !== coordinator.id);
  // With etcd, one coordinator can be the leader.
  const needed = coordinator.store === null ? majorityOf(members.length) : 1;
  const losesQuorum = isMember && members.length > 0 && others.length < needed;
  const remains = [
    ...steps.flatMap((step) => step.remains),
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
  return steps.every(({ isSafe }) => isSafe);
}

function describeCoordinator(id: string, members: readonly string[], losesQuorum: boolean): string {
  if (members.length === 1)
    return `Coordinator ${id} is the only one, so all failover and load balancer updates stop`;
  return losesQuorum
    ? `Without coordinator ${id} the others have no quorum, so all failover and load balancer updates stop. To keep them working, start the missing ones, or see "recover-quorum" in docs/how-to/high-availability.md`
    : `Coordinator ${id} still counts toward the quorum. If other coordinators remain, add a replacement there before another host leaves, and remove this one permanently: duckctl coordinators remove ${id}`;
}
