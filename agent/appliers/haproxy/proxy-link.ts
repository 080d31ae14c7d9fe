/* Updates the servers of the running HAProxy through its runtime API, and verifies the result. */
import type {
  ProxyTargetConfig,
  ReloadConfig,
} from "../../../common/config/schema/balancers/proxy-target.js";
import { hasCode, messageOf } from "../../../common/errors.js";
import { identifyProcess } from "../../../common/process/processes.js";
import { readOrEmpty } from "../../../common/system/read-or-empty.js";
import { unknownStatus, type OwnedServer, type ProxyLink, type RuntimeStatus } from "../file/driver.js";
import { parsePidFile } from "../file/health/process-table.js";
import { linkIntoChroot } from "./chroot.js";
import { queryHaproxy, runtimeChannelOf, masterChannel } from "./cli.js";
import type { RuntimeChannel } from "./cli.js";
import { oldWorkersIn } from "./master-reload.js";
import { SOCKET_REMEDY } from "./processes.js";
import { disableRemoved, planRemovals, planRuntime } from "./runtime-commands.js";
import type { RuntimePlan } from "./runtime-commands.js";
import { queryWorker } from "./runtime-state.js";
import type { RunningProxy } from "./runtime-state.js";
import { SkippedServers } from "./skipped-servers.js";

export function createProxyLink(target: ProxyTargetConfig): ProxyLink {
  const { statsSocket, reload } = target;
  const channel = runtimeChannelOf(target);
  if (channel === null) return linkWithoutSocket(reload);
  const fallback = statsSocket !== null && reload.kind === "master" ? masterChannel(reload.socket) : null;
  const skipped = new SkippedServers();

  const send = async (commands: readonly string[]): Promise<string> =>
    (await withFallback(channel, fallback, (each) => each.run(commands))).result;

  const query = async (
    wanted: readonly OwnedServer[],
    removed: readonly OwnedServer[],
  ): Promise<PlannedState> => {
    const backends = new Set([...wanted, ...removed].map(({ backend }) => backend));
    const read = () => withFallback(channel, fallback, (each) => queryWorker(each, backends));
    const first = await read();
    const forNewWorker = wanted.length === 0 ? [] : skipped.observe(first.result, wanted);
    const { result: running, note } = forNewWorker.length === 0 ? first : await send(forNewWorker).then(read);
    await linkIntoChroot(running.worker, wanted);
    return { running, note, ...planRuntime(wanted, running) };
  };

  const update = async (
    wanted: readonly OwnedServer[],
    before: readonly OwnedServer[],
  ): Promise<RuntimeStatus> => {
    const { commands: removals, removed, toDisconnect } = planRemovals(wanted, before);
    if (reload.kind === "master" && toDisconnect.length > 0)
      void disconnectInOldWorkers(reload.socket, toDisconnect);
    // Removals go first: reading 10,000 servers takes 0.1 s, during which failed servers would still get requests.
    if (removals.length > 0) await send(removals);
    const planned = await query(wanted, removed);
    const commands = [...disableRemoved(removed, wanted, planned.running), ...planned.commands];
    if (commands.length === 0) return statusOf(planned, removals.length);
    const response = messageOf((await send(commands)).trim());
    return statusOf(await query(wanted, removed), removals.length + commands.length, response);
  };

  return {
    inspect: (wanted) => query(wanted, []).then((planned) => statusOf(planned, 0), failureOf),
    reconcile: (wanted, before) => update(wanted, before).catch(failureOf),
    worker: async () => (await query([], []).catch(() => null))?.running.worker ?? null,
  };
}

/** The running state, and the plan that would bring it to the wanted servers. */
type PlannedState = RuntimePlan & { readonly running: RunningProxy; readonly note: string };

/** @param response HAProxy's response to the last commands. Empty if it accepted them. */
function statusOf(
  { running, note, commands, reloadReasons }: PlannedState,
  sentCount: number,
  response = "",
): RuntimeStatus {
  const differences = [...reloadReasons, ...commands.map((command) => `not applied: ${command}`)];
  const isMatched = differences.length === 0;
  if (!isMatched && response !== "") differences.unshift(response);
  const difference = differences.slice(0, 3).join("; ");
  return { kind: "known", running, isMatched, difference, commands: sentCount, note };
}

function failureOf(thrown: unknown): RuntimeStatus {
  return unknownStatus(hasCode(thrown, "UNREACHABLE") ? "socketGone" : "failed", messageOf(thrown));
}

/** Repeats `work` through the master socket if the stats socket is gone. @throws ClusterduckError. */
async function withFallback<Result>(
  channel: RuntimeChannel,
  master: RuntimeChannel | null,
  work: (channel: RuntimeChannel) => Promise<Result>,
): Promise<{ readonly result: Result; readonly note: string }> {
  try {
    return { result: await work(channel), note: "" };
  } catch (thrown) {
    if (master === null || !hasCode(thrown, "UNREACHABLE")) throw thrown;
    const result = await work(master).catch(() => {
      // Both sockets are gone, so HAProxy is down: report the stats socket's error.
      throw thrown;
    });
    return { result, note: `${messageOf(thrown)}; using the master socket until you ${SOCKET_REMEDY}` };
  }
}

/**
 * Workers that a reload has replaced keep their connections, even to a hung server, and ignore `set server`.
 * Never rejects: a worker that has exited has no connections.
 */
async function disconnectInOldWorkers(masterSocket: string, servers: readonly OwnedServer[]): Promise<void> {
  const targets = new Set(servers.map(({ backend, name }) => `be=${backend} srv=${name}`));
  const oldWorkers = await queryHaproxy(masterSocket, "show proc").then(oldWorkersIn, () => []);
  const disconnect = async (pid: string): Promise<void> => {
    const sessions = await queryHaproxy(masterSocket, `@!${pid} show sess`);
    const commands = [...sessions.matchAll(/^(0x\w+): .*? (be=\S+ srv=\S+) /gm)].flatMap(
      ([, id = "", target = ""]) => (targets.has(target) ? [`shutdown session ${id}`] : []),
    );
    await masterChannel(masterSocket, `!${pid}`).run(commands);
  };
  await Promise.allSettled(oldWorkers.map(disconnect));
}

/** A link that only checks the pid file, which without a socket is the only way to see that HAProxy has exited. */
function linkWithoutSocket(reload: ReloadConfig): ProxyLink {
  const checkPidFile = async (): Promise<RuntimeStatus> => {
    if (reload.kind === "pidFile") {
      // A missing or empty pid file proves nothing, because a reload rewrites it.
      const pid = parsePidFile(await readOrEmpty(reload.path));
      const problem = `HAProxy is not running: process ${pid} (pid file "${reload.path}") has exited`;
      if (pid > 1 && identifyProcess(pid) === null) return unknownStatus("failed", problem);
    }
    return unknownStatus("notConfigured", "configure a stats socket or master socket");
  };
  return { inspect: checkPidFile, reconcile: checkPidFile, worker: async () => null };
}
