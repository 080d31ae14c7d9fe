import { readFileSync } from "node:fs";
import type { TestContext } from "node:test";

import { COORDINATOR_MODULES } from "../../bin/src/coordinator-modules.js";
import { systemClock } from "../../common/async/clock.js";
import type { Clock } from "../../common/async/clock.js";
import { systemRandom } from "../../common/async/random.js";
import { parseConfigText } from "../../common/config/load.js";
import { silentLogger } from "../../common/logging/logger.js";
import { startCoordinator } from "../../coordinator/main/coordinator.js";
import type { RunningCoordinator } from "../../coordinator/main/coordinator.js";
import { atEnd } from "./at-end.js";
import type { TierProcess } from "./coordinator-tier.js";

export type InProcessMember = TierProcess & {
  readonly stop: () => Promise<void>;
  /** Stops the coordinator if it is running, and starts it from the current content of its file. */
  readonly restart: () => Promise<void>;
};

/** Runs a coordinator of a tier with `isStarted: false` in the test's process, where it starts faster and sees mocks. */
export function inProcess(t: TestContext, member: TierProcess, clock: Clock = systemClock): InProcessMember {
  let running: RunningCoordinator | null = null;
  const stop = async (): Promise<void> => {
    await running?.stop();
    running = null;
  };
  atEnd(t, stop);
  const restart = async (): Promise<void> => {
    await stop();
    const text = readFileSync(member.file, "utf8");
    running = await startCoordinator({
      modules: COORDINATOR_MODULES,
      file: { text, config: parseConfigText(text, member.file, {}) },
      clock,
      random: systemRandom,
      logger: silentLogger,
      env: {},
      signal: t.signal,
      onFailure: (error) => {
        throw error;
      },
    });
  };
  return { ...member, stop, restart };
}
