import { assertHasCoordinators } from "./config-change.js";
import { serveAgentCheck } from "./proxies/agent-check.js";
import { Agent } from "./agent.js";
import type { AgentDeps } from "./dependencies.js";
import { StateStore } from "./state-store.js";
import { serveStatus } from "./status.js";
import { Closers } from "../common/async/closers.js";

/**
 * Loads the saved state, opens the listeners and runs the agent until `signal` aborts. The agent starts with its saved
 * assignment, so a restart needs no coordinator. No coordinator can make it exit.
 * @throws ClusterduckError when its configuration, its state directory or a listener prevents the start.
 */
export async function runAgentWith(dependencies: AgentDeps): Promise<void> {
  const { config, logger } = dependencies;
  assertHasCoordinators(config);
  const store = new StateStore(config.stateDir);
  const agent = new Agent(dependencies, store, await store.load());
  await agent.modules.startNeeded();
  const status = await serveStatus(config.stateDir, () => agent.report.status(), agent.modules.route);
  const listeners = new Closers();
  try {
    if (config.agentCheck !== null)
      listeners.own(await serveAgentCheck(config.agentCheck, (key) => agent.report.localVerdict(key)));
    for (const { listen } of agent.modules.running) await listen?.();
    // Nothing may be awaited in between: the modules start their work before the last listener can get a request.
    await agent.run();
  } finally {
    await Promise.all([listeners.close(), agent.modules.close()]);
    await status.close();
    logger.info("agent.stopped", { agent: config.id });
  }
}
