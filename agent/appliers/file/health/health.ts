import { existsSync } from "node:fs";

import type { Clock } from "../../../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../../../common/config/defaults.js";
import { raceDeadline } from "../../../../common/async/deadline.js";
import type { LeavingServers, ProxyHealth } from "../../../../common/model/delivery.js";
import type { ApplierOptions } from "../../applier.js";
import { readPortUsage } from "./connections.js";
import type { ProxyDriver, RunningTraffic } from "../driver.js";
import { ReloadSpikeWatch } from "./error-spike.js";
import { readOrNull } from "../disk/replace-file.js";
import { shutdownTimeoutMsIn } from "../../shutdown-timeout.js";
import { runUserCommand } from "../user-command.js";

/** Even a slow health command must run several times while a rollout is watched. */
const COMMAND_PAUSE_MAX_MS = 5_000;

/** A response normally takes a millisecond. With one query per second, a hang is detected within two. */
const RESPONSE_TIMEOUT_MS = 1_000;
/** How long queries may fail, as they do during a restart, before the proxy counts as unresponsive. */
const RESTART_GRACE_MS = 2_000;

/**
 * Returns a health check of the proxy itself: whether it responds, still listens on its ports, fails most requests
 * since its last reload, and passes the user's health command. Cheap enough to run every second. Never throws.
 */
export function createProxyHealthCheck(
  proxy: ProxyDriver,
  { target, clock }: Pick<ApplierOptions, "target" | "clock">,
): () => Promise<ProxyHealth> {
  const spikes = new ReloadSpikeWatch();
  let respondedAtMs: number | null = null;
  let silentSinceMs: number | null = null;
  /** The last count stays while queries fail: without one, a host drain would not wait for the open connections. */
  let leaving: LeavingServers | null = null;
  const openedPorts = new Set<number>();

  async function queryTraffic(): Promise<RunningTraffic | null> {
    if (proxy.traffic === null) return null;
    const queriedAtMs = clock.monotonicMs();
    const traffic = proxy.traffic().catch(() => "unreachable" as const);
    const running = await raceDeadline(clock, RESPONSE_TIMEOUT_MS, traffic, "timedOut");
    if (running === "unreachable") {
      // Tolerate a proxy that has not started yet, and a short restart.
      if (respondedAtMs !== null && clock.monotonicMs() - respondedAtMs >= RESTART_GRACE_MS) {
        silentSinceMs ??= respondedAtMs;
        leaving = null;
      }
      return null;
    }
    if (running === "timedOut") {
      silentSinceMs ??= respondedAtMs ?? queriedAtMs;
      return null;
    }
    silentSinceMs = null;
    respondedAtMs = clock.monotonicMs();
    return running;
  }

  const checkPorts = throttleByCost(clock, async () => {
    const text = await readOrNull(target.path).catch(() => null);
    const endpoints = proxy.endpoints(text ?? "");
    const usage = endpoints.length === 0 ? null : await readPortUsage(endpoints);
    if (usage === null) return { lost: [], connections: null };
    const closed = new Set(usage.closed);
    const lost = usage.closed.filter((port) => openedPorts.has(port));
    for (const { port } of endpoints) if (!closed.has(port)) openedPorts.add(port);
    return { lost, connections: usage.connections };
  });
  const readShutdownTimeout = throttleByCost(
    clock,
    async () => {
      const read = async (path: string): Promise<string> => (await readOrNull(path).catch(() => null)) ?? "";
      const text = await read(target.path);
      const others = await Promise.all((proxy.otherFiles?.(text) ?? []).map(read));
      return shutdownTimeoutMsIn([text, ...others].join("\n"));
    },
    COMMAND_PAUSE_MAX_MS,
  );
  const runHealthCommand = throttleByCost(
    clock,
    // Skip the command until the file exists. Its failure would be cached beyond the first write.
    async () =>
      target.health === "" || !existsSync(target.path)
        ? ""
        : runUserCommand({
            command: target.health,
            timeoutMs: target.healthTimeoutMs ?? CONFIG_DEFAULTS.balancer.healthTimeoutMs,
            setting: "health_timeout",
          }),
    COMMAND_PAUSE_MAX_MS,
  );

  return async () => {
    const [running, { lost, connections }, failure, shutdownTimeoutMs] = await Promise.all([
      queryTraffic(),
      checkPorts(),
      runHealthCommand(),
      readShutdownTimeout(),
    ]);
    const spike =
      running === null
        ? ""
        : spikes.observe(running.worker, { ...running.traffic, atMs: clock.monotonicMs() });
    // Skip further queries if the proxy did not respond.
    const isSilent = running === null && proxy.traffic !== null;
    const unanswered = isSilent ? [] : await (proxy.unreachableServers?.().catch(() => []) ?? []);
    if (running !== null)
      leaving = (await proxy.drainingConnections?.(running.worker).catch(() => leaving)) ?? null;
    const requests = await proxy.requests?.(running).catch(() => null);
    const problems = [
      lost.length === 0
        ? ""
        : `the proxy stopped listening on ${lost.length === 1 ? "port" : "ports"} ${lost.join(", ")}`,
      spike,
      failure === "" ? "" : `health command "${target.health}" ${failure}`,
    ];
    return {
      problem: problems.filter((problem) => problem !== "").join("; "),
      unanswered,
      silentSinceMs,
      traffic: running?.traffic ?? null,
      ...(requests && { requests }),
      connections: running?.connections ?? connections,
      ...(leaving === null ? {} : { leaving }),
      ...(shutdownTimeoutMs > 0 && { shutdownTimeoutMs }),
    };
  };
}

/** The share of time that a throttled probe may take, so that its load is negligible. */
const DUTY_CYCLE_MAX = 0.01;
/** Without a limit, a probe that met a stall of ten seconds would report its result for a quarter of an hour. */
const PAUSE_MAX_MS = 20_000;

/**
 * Caches the result of `probe` so that it runs for at most 1% of the time.
 * @param pauseMaxMs Limits the age of the result, even if the probe then takes a larger share.
 */
export function throttleByCost<Result>(
  clock: Pick<Clock, "monotonicMs">,
  probe: () => Promise<Result>,
  pauseMaxMs = PAUSE_MAX_MS,
): () => Promise<Result> {
  let cached: Promise<Result> | null = null;
  let nextProbeMs = -Infinity;
  return async () => {
    const startedMs = clock.monotonicMs();
    if (cached !== null && startedMs < nextProbeMs) return cached;
    nextProbeMs = Infinity;
    cached = probe().finally(() => {
      const endedMs = clock.monotonicMs();
      nextProbeMs = endedMs + Math.min(pauseMaxMs, (endedMs - startedMs) / DUTY_CYCLE_MAX);
    });
    return cached;
  };
}
