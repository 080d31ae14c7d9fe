import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";

import type { ProxyTargetConfig } from "../../common/config/model.js";
import { identify } from "../../common/daemon/processes.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { serverKey } from "../file/driver.js";
import type { OwnedServer, ProxyLink, Sight } from "../file/driver.js";
import { pidIn } from "../file/process-table.js";
import { ask, masterChannel, statsChannel } from "./cli.js";
import type { RuntimeChannel } from "./cli.js";
import { offerSockets } from "./chroot.js";
import { oldWorkersIn } from "./master-reload.js";
import { SOCKET_REMEDY } from "./processes.js";
import { inspect, planRuntime } from "./runtime-state.js";
import type { RunningProxy } from "./runtime-state.js";

export function createProxyLink(target: ProxyTargetConfig): ProxyLink {
  const { statsSocket, reload } = target;
  const stats = statsSocket === null ? null : { channel: statsChannel(statsSocket), socket: statsSocket };
  const master = reload.kind === "master" ? masterChannel(reload.socket) : null;
  const cutOff: CutOff = (servers) => {
    if (reload.kind === "master" && servers.length > 0) void cutOffAtFormerWorkers(reload.socket, servers);
  };
  if (stats === null && master === null) {
    const look = async (): Promise<Sight> => {
      const problem = reload.kind === "pidFile" ? await endOf(reload.path) : null;
      if (problem !== null) return { kind: "unseen", problem, why: "failed" };
      return { kind: "unseen", problem: "configure a stats socket or master socket", why: "noWay" };
    };
    return { look, bring: look, worker: async () => null };
  }
  if (stats === null || master === null) {
    const only = stats?.channel ?? master;
    assert(only !== null);
    return linkOver(async (work) => ({ result: await work(only), note: "" }), cutOff);
  }
  return linkOver((work) => useEither(work, stats, master), cutOff);
}

/**
 * Workers that a reload has replaced go on with the connections that they have, also with those to a server that stands
 * still; and they take no word on servers any more. Never rejects: one that is gone has none.
 */
async function cutOffAtFormerWorkers(master: string, servers: readonly OwnedServer[]): Promise<void> {
  const places = new Set(servers.map(({ backend, name }) => `be=${backend} srv=${name}`));
  const former = await ask(master, "show proc").then(oldWorkersIn, () => []);
  const cutOff = async (pid: string): Promise<void> => {
    const sessions = (await ask(master, `@!${pid} show sess`)).matchAll(/^(0x\w+): .*? (be=\S+ srv=\S+) /gm);
    const commands = [...sessions].flatMap(([, id = "", place = ""]) =>
      places.has(place) ? [`shutdown session ${id}`] : [],
    );
    await masterChannel(master, `!${pid}`).run(commands);
  };
  await Promise.allSettled(former.map(cutOff));
}

/** Says so when the master has ended; null while it runs, and where nobody can tell: a reload writes its pid file anew. */
async function endOf(pidFile: string): Promise<string | null> {
  const pid = pidIn(await readFile(pidFile, "utf8").catch(() => ""));
  if (!(pid > 1) || identify(pid) !== null) return null;
  return `HAProxy is not running: process ${pid} (pid file "${pidFile}") has exited`;
}

type Use = <Result>(
  work: (channel: RuntimeChannel) => Promise<Result>,
) => Promise<{ readonly result: Result; readonly note: string }>;

/** Over the stats socket; through the master when only that socket is gone. @throws ClusterduckError. */
async function useEither<Result>(
  work: (channel: RuntimeChannel) => Promise<Result>,
  stats: { readonly channel: RuntimeChannel; readonly socket: string },
  master: RuntimeChannel,
): Promise<{ readonly result: Result; readonly note: string }> {
  try {
    return { result: await work(stats.channel), note: "" };
  } catch (thrown) {
    if (!isUnreachable(thrown)) throw thrown;
    const result = await work(master).catch(() => {
      // With both away HAProxy is, and the stats socket is the one to tell of.
      throw thrown;
    });
    const why = messageOf(thrown);
    return { result, note: `${why}; using the master socket until you ${SOCKET_REMEDY}` };
  }
}

function isUnreachable(thrown: unknown): boolean {
  return thrown instanceof ClusterduckError && thrown.code === "UNREACHABLE";
}

type Unseen = Extract<Sight, { kind: "unseen" }>;
type HaproxySight = Unseen | (Exclude<Sight, Unseen> & { readonly running: RunningProxy });

/** Closes what clients still have open to these servers elsewhere than in the present worker. */
type CutOff = (servers: readonly OwnedServer[]) => void;

function linkOver(use: Use, cutOff: CutOff): ProxyLink {
  const unseen = (thrown: unknown): Unseen => ({
    kind: "unseen",
    problem: messageOf(thrown),
    why: isUnreachable(thrown) ? "socketGone" : "failed",
  });
  const look = async (
    wanted: readonly OwnedServer[],
    others: readonly OwnedServer[] = [],
    commands = 0,
    complaint = "",
  ): Promise<HaproxySight> => {
    try {
      const backends = new Set([...wanted, ...others].map(({ backend }) => backend));
      const { result: running, note } = await use((channel) => inspect(channel, backends));
      await offerSockets(running.worker, wanted);
      return { kind: "seen", running, ...compare(wanted, running, complaint), commands, note };
    } catch (thrown) {
      return unseen(thrown);
    }
  };
  return {
    look: (wanted) => look(wanted),
    bring: async (wanted, before) => {
      const { removed, leaving, bound } = departures(wanted, before);
      cutOff(bound);
      try {
        // To look at ten thousand servers takes a tenth of a second, in which those would get requests.
        if (leaving.length > 0) await use((channel) => channel.run(leaving));
        const first = await look(wanted, removed, leaving.length);
        if (first.kind === "unseen") return first;
        const commands = [...fences(removed, first.running), ...planRuntime(wanted, first.running).commands];
        if (commands.length === 0) return first;
        const complaint = (await use((channel) => channel.run(commands))).result;
        const told = leaving.length + commands.length;
        return await look(wanted, removed, told, messageOf(complaint.trim()));
      } catch (thrown) {
        return unseen(thrown);
      }
    },
    worker: async () => {
      const sight = await look([]);
      return sight.kind === "seen" ? sight.running.worker : null;
    },
  };
}

/** How the running servers stand to the wanted ones; the first differences, for people. */
function compare(
  wanted: readonly OwnedServer[],
  running: RunningProxy,
  complaint: string,
): { readonly isMatched: boolean; readonly difference: string } {
  const { commands, obstacles } = planRuntime(wanted, running);
  if (commands.length === 0 && obstacles.length === 0) return { isMatched: true, difference: "" };
  const differences = [complaint, ...obstacles, ...commands.map((command) => `not applied: ${command}`)];
  return {
    isMatched: false,
    difference: differences
      .filter((text) => text !== "")
      .slice(0, 3)
      .join("; "),
  };
}

/** What can be said without a look, because it harms nobody: which servers are to get nothing new from now on. */
function departures(
  wanted: readonly OwnedServer[],
  before: readonly OwnedServer[],
): {
  readonly removed: readonly OwnedServer[];
  readonly leaving: readonly string[];
  /** Those of them whose clients would stay with them. */
  readonly bound: readonly OwnedServer[];
} {
  const rest = new Map(before.map((server) => [serverKey(server), server]));
  const leaving: string[] = [];
  const closed: OwnedServer[] = [];
  for (const server of wanted) {
    const key = serverKey(server);
    const now = rest.get(key);
    rest.delete(key);
    if (now === undefined || now.isDisabled) continue;
    if (server.isDisabled) {
      leaving.push(maintenanceOf(server));
      closed.push(server);
    } else if (server.weight === 0 && now.weight !== 0) leaving.push(`set server ${key} weight 0`);
  }
  const removed = [...rest.values()];
  const gone = removed.filter(({ isDisabled }) => !isDisabled);
  return {
    removed,
    leaving: [...leaving, ...gone.map(maintenanceOf)],
    bound: [...closed, ...gone].filter(({ isBound }) => isBound === true),
  };
}

function fences(removed: readonly OwnedServer[], running: RunningProxy): readonly string[] {
  return removed
    .filter((server) => running.servers.get(serverKey(server))?.isDisabled === false)
    .map(maintenanceOf);
}

function maintenanceOf(server: OwnedServer): string {
  return `set server ${serverKey(server)} state maint`;
}
