/** Helpers for tests of a single health check. */
import type { TestContext } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import type { CheckType, JsonObject } from "../../common/config/model.js";
import { withDeadline } from "../../common/async/deadline.js";
import { formatAddress } from "../../common/model/address.js";
import type { Address } from "../../common/model/address.js";
import type { Observation } from "../../common/model/observation.js";
import type { HealthCheck, CheckContext } from "../../checks/check.js";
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

/** Formats an observation as its outcome and reason: `passed`, `failed/refused`. */
export function summary(observation: Observation): string {
  return observation.outcome === "passed" ? "passed" : `${observation.outcome}/${observation.reason}`;
}

/** Removes the latency, which varies between runs, so that observations can be compared. */
export function withoutLatency(observation: Observation): Record<string, unknown> {
  return Object.fromEntries(Object.entries(observation).filter(([key]) => key !== "latencyMs"));
}
