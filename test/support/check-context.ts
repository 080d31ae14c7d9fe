import type { TestContext } from "node:test";

import { systemClock } from "../../common/clock.js";
import type { CheckType, JsonObject } from "../../common/config/model.js";
import { withDeadline } from "../../common/deadline.js";
import { formatAddress } from "../../common/model/address.js";
import type { Address } from "../../common/model/address.js";
import type { Observation } from "../../common/model/observation.js";
import type { Check, CheckContext } from "../../checks/check.js";
import { atEnd } from "./at-end.js";

/** For tests that expect an answer: the machine may be busy. */
const PATIENCE_MS = 10_000;

/** A check that is closed when the test ends. */
export function makeCheck<Made extends Check>(
  t: Pick<TestContext, "after">,
  create: (context: CheckContext) => Made,
  given: Parameters<typeof checkContext>[0],
): Made {
  const made = create(checkContext(given));
  atEnd(t, () => made.close());
  return made;
}

/** What a check gets to know, for tests of one check. */
export function checkContext(given: {
  readonly type: CheckType;
  readonly address: Address;
  readonly options: JsonObject;
  readonly timeoutMs?: number | undefined;
  readonly onConnectionLost?: (() => void) | undefined;
}): CheckContext {
  return {
    node: { cluster: "web", addr: formatAddress(given.address) },
    address: given.address,
    reach: given.address,
    clusterType: "http",
    config: {
      id: given.type,
      type: given.type,
      options: given.options,
      everyMs: 1_000,
      timeoutMs: given.timeoutMs ?? PATIENCE_MS,
      fall: 3,
      rise: 2,
    },
    execChecks: {},
    extensions: {},
    onConnectionLost: given.onConnectionLost ?? (() => undefined),
  };
}

/** Runs a check once, aborting it at the timeout as the schedule does. */
export function runOnce(check: Check, timeoutMs = PATIENCE_MS): Promise<Observation> {
  return withDeadline(systemClock, timeoutMs, (signal) => check.run(signal));
}

/** An observation in a word or two: `passed`, `failed/refused`. */
export function summary(observation: Observation): string {
  return observation.outcome === "passed" ? "passed" : `${observation.outcome}/${observation.reason}`;
}

/** An observation without its latency, which no test can know. */
export function gist(observation: Observation): Record<string, unknown> {
  return Object.fromEntries(Object.entries(observation).filter(([key]) => key !== "latencyMs"));
}
