/** Helpers for tests of a single health check. */
import assert from "node:assert/strict";
import { nextTurn } from "../../common/async/next-turn.js";
import type { TestContext } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import type { CheckType } from "../../common/config/checks/index.js";
import type { JsonObject } from "../../common/config/json.js";
import { withDeadline } from "../../common/async/deadline.js";
import { formatAddress } from "../../common/model/address.js";
import type { Address } from "../../common/model/address.js";
import type { Observation } from "../../common/model/observation.js";
import type { HealthCheck, CheckContext } from "../../agent/checks/check.js";
import { atEnd } from "./at-end.js";

/** The timeout for tests that expect a response. It is long because the machine may be busy. */
const DEFAULT_TIMEOUT_MS = 10_000;

/** Creates a check that is closed when the test ends. */
export function makeCheck<Created extends HealthCheck>(
  t: Pick<TestContext, "after">,
  create: (context: CheckContext) => Created,
  settings: Parameters<typeof checkContext>[0],
): Created {
  const check = create(checkContext(settings));
  atEnd(t, () => check.close());
  return check;
}

export function checkContext(settings: {
  readonly type: CheckType;
  readonly address: Address;
  readonly options: JsonObject;
  readonly timeoutMs?: number | undefined;
  readonly onConnectionLost?: (() => void) | undefined;
}): CheckContext {
  return {
    node: { cluster: "web", addr: formatAddress(settings.address) },
    address: settings.address,
    reach: settings.address,
    clusterType: "http",
    config: {
      id: settings.type,
      type: settings.type,
      options: settings.options,
      everyMs: 1_000,
      timeoutMs: settings.timeoutMs ?? DEFAULT_TIMEOUT_MS,
      fall: 3,
      rise: 2,
    },
    execChecks: {},
    extensions: {},
    onConnectionLost: settings.onConnectionLost ?? (() => undefined),
  };
}

/** Runs a check once and aborts it at the timeout, as the scheduler does. */
export function runOnce(check: HealthCheck, timeoutMs = DEFAULT_TIMEOUT_MS): Promise<Observation> {
  return withDeadline(systemClock, timeoutMs, (signal) => check.run(signal));
}

/** Aborts a run after `afterMs`. Fails unless the run then settles immediately. */
export async function runAndAbort(check: HealthCheck, afterMs: number): Promise<Observation> {
  const controller = new AbortController();
  const running = check.run(controller.signal);
  const early = await Promise.race([running, systemClock.sleep(afterMs)]);
  assert.equal(early, undefined, "the run ended before it was aborted");
  return abortRun(controller, running);
}

/** Aborts a run. Fails unless it settles within a few event loop turns, however long they take. */
export async function abortRun(
  controller: AbortController,
  running: Promise<Observation>,
): Promise<Observation> {
  controller.abort();
  for (let turn = 0; turn < 10; turn++) {
    const observation = await Promise.race([running, nextTurn()]);
    if (observation !== undefined) return observation;
  }
  assert.fail("the run continued after it was aborted");
}

/** Formats an observation as its outcome and reason: `passed`, `failed/refused`. */
export function summary(observation: Observation): string {
  return observation.outcome === "passed" ? "passed" : `${observation.outcome}/${observation.reason}`;
}

/** Removes the latency, which varies between runs, so that observations can be compared. */
export function withoutLatency(observation: Observation): Record<string, unknown> {
  return Object.fromEntries(Object.entries(observation).filter(([key]) => key !== "latencyMs"));
}
