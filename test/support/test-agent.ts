import { join } from "node:path";
import type { TestContext } from "node:test";

import { runAgent } from "../../agent/main.js";
import { systemClock } from "../../common/async/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { silentLogger } from "../../common/logging/logger.js";
import { systemRandom } from "../../common/async/random.js";
import { atEnd } from "./at-end.js";
import type { TestTier } from "./test-tier.js";
import { AGENT_MODULES } from "../../bin/src/agent-modules.js";

/** Starts an in-process agent from YAML text and returns a function that stops it. It also stops when the test ends. */
export function startTestAgent(t: TestContext, tier: TestTier, text: string): () => Promise<void> {
  const { agent } = parseConfigText(text, "agent.yaml", {});
  const stopping = new AbortController();
  const running = runAgent({
    modules: AGENT_MODULES,
    config: {
      ...agent,
      coordinators: [tier.coordinator.grpcAddress],
      stateDir: join(tier.folder, `agent-${agent.id}`),
    },
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
    signal: stopping.signal,
  });
  const stop = async (): Promise<void> => {
    stopping.abort();
    await running;
  };
  atEnd(t, stop);
  return stop;
}
