import { existsSync } from "node:fs";

import type { Clock } from "../../common/async/clock.js";
import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import { raceDeadline } from "../../common/async/deadline.js";
import type { ProxyHealth, ProxyTraffic } from "../../common/model/delivery.js";
import type { ApplierOptions } from "../applier.js";
import { portUse } from "./connections.js";
import type { ProxyDriver, RunningTraffic } from "./driver.js";
import { readOrNull } from "./replace-file.js";
import { complaintOf } from "./user-command.js";

/** Fewer requests say little. */
const REQUESTS_MIN = 20;
/** Shares of failed requests: more than the first is a collapse, unless there were more than the second before. */
const COLLAPSED = 0.5;
const CALM = 0.1;
/** However slow the command is, it is asked several times while changed settings are watched. Milliseconds. */
const COMMAND_PAUSE_MAX_MS = 5_000;

/**
 * A proxy tells what it has done within a millisecond; one that takes this long stands still. Asked each second, it has been
 * silent for two by then. Milliseconds.
 */
const SILENCE_MS = 1_000;
/** For how long nobody may be there to be asked. Milliseconds. */
const GONE_MS = 2_000;

/**
 * Looks at a proxy itself: whether it answers, whether somebody listens where its file says, whether most requests fail
 * since its workers began, and what the user's own command says. Cheap enough for every second. Never throws.
 */
export function healthWatch(
  proxy: ProxyDriver,
  { target, clock }: Pick<ApplierOptions, "target" | "clock">,
): () => Promise<ProxyHealth> {
  let newest: RunningTraffic | null = null;
  /** Of the workers before these. */
  let former: ProxyTraffic | null = null;
  let heardMs: number | null = null;
  let silentSinceMs: number | null = null;
  const heard = new Set<number>();

  async function ask(): Promise<RunningTraffic | null> {
    if (proxy.traffic === null) return null;
    const askedMs = clock.monotonicMs();
    const traffic = proxy.traffic().catch(() => "gone" as const);
    const running = await raceDeadline(clock, SILENCE_MS, traffic, "silent");
    if (running === "gone") {
      // One that was never there has yet to start, and one that begins anew is there again in a moment.
      if (heardMs !== null && clock.monotonicMs() - heardMs >= GONE_MS) silentSinceMs ??= heardMs;
      return null;
    }
    if (running === "silent") {
      silentSinceMs ??= heardMs ?? askedMs;
      return null;
    }
    silentSinceMs = null;
    heardMs = clock.monotonicMs();
    return running;
  }

  const lookAtPorts = rarely(clock, async () => {
    const text = await readOrNull(target.path).catch(() => null);
    const endpoints = proxy.endpoints(text ?? "");
    const use = endpoints.length === 0 ? null : await portUse(endpoints);
    if (use === null) return { lost: [], connections: null };
    const deaf = new Set(use.deaf);
    const lost = use.deaf.filter((port) => heard.has(port));
    for (const { port } of endpoints) if (!deaf.has(port)) heard.add(port);
    return { lost, connections: use.connections };
  });
  const complain = rarely(
    clock,
    // Before the first file there is nothing to judge, and the complaint would outlast it.
    async () =>
      target.health === "" || !existsSync(target.path)
        ? ""
        : complaintOf({
            command: target.health,
            timeoutMs: target.healthTimeoutMs ?? CONFIG_DEFAULTS.balancer.healthTimeoutMs,
            setting: "health_timeout",
          }),
    COMMAND_PAUSE_MAX_MS,
  );

  return async () => {
    const [running, { lost, connections }, complaint] = await Promise.all([ask(), lookAtPorts(), complain()]);
    if (running !== null && newest !== null && running.worker !== newest.worker) former = newest.traffic;
    newest = running ?? newest;
    // Whoever stands still is not asked again.
    const unanswered = running === null ? [] : await (proxy.unanswered?.().catch(() => []) ?? []);
    const leaving = running === null ? null : await (proxy.leaving?.().catch(() => null) ?? null);
    const problems = [
      lost.length === 0
        ? ""
        : `the proxy stopped listening on ${lost.length === 1 ? "port" : "ports"} ${lost.join(", ")}`,
      running === null || former === null ? "" : collapseOf(former, running.traffic),
      complaint === "" ? "" : `health command "${target.health}" ${complaint}`,
    ];
    return {
      problem: problems.filter((words) => words !== "").join("; "),
      unanswered,
      silentSinceMs,
      traffic: running?.traffic ?? null,
      connections: running?.connections ?? connections,
      ...(leaving === null ? {} : { leaving }),
    };
  };
}

/** Nobody should notice that he is watched. */
const SHARE_MAX = 0.01;

/**
 * Looks only as often as that takes a hundredth of the time; until then what was seen last stands. `pauseMaxMs`: for what
 * somebody may wait for, also on a busy host.
 */
export function rarely<Seen>(
  clock: Pick<Clock, "monotonicMs">,
  look: () => Promise<Seen>,
  pauseMaxMs = Infinity,
): () => Promise<Seen> {
  let seen: Promise<Seen> | null = null;
  let dueMs = -Infinity;
  return async () => {
    const beganMs = clock.monotonicMs();
    if (seen !== null && beganMs < dueMs) return seen;
    dueMs = Infinity;
    seen = look().finally(() => {
      const endedMs = clock.monotonicMs();
      dueMs = endedMs + Math.min(pauseMaxMs, (endedMs - beganMs) / SHARE_MAX);
    });
    return seen;
  };
}

/** Why the newer traffic shows that the proxy serves no more, as it did before; empty when it does not. */
export function collapseOf(before: ProxyTraffic, now: ProxyTraffic): string {
  const hadCalm = before.requests > 0 && before.errors <= before.requests * CALM;
  if (!hadCalm || now.requests < REQUESTS_MIN || now.errors < now.requests * COLLAPSED) return "";
  return `${now.errors} of ${now.requests} requests failed after the change, compared with ${before.errors} of ${before.requests} before`;
}
