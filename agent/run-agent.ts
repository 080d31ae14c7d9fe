import { assertHasCoordinators } from "./config-change.js";
import { serveAgentCheck } from "./proxies/agent-check.js";
import { Agent } from "./agent.js";
import type { AgentDeps } from "./dependencies.js";
import { serveProbes } from "../modules/redis/probes/server.js";
import { StateStore } from "./state-store.js";
import { serveStatus } from "./status.js";

/**
 * Loads the saved state, opens the listeners and runs the agent until `signal` aborts. The agent starts with its saved
 * assignment, so a restart needs no coordinator. No coordinator can make it exit.
 * @throws ClusterduckError when its configuration, its state directory or a listener prevents the start.
 */
export async function runAgentWith(dependencies: AgentDeps): Promise<void> {
  const { config, clock, logger } = dependencies;
  assertHasCoordinators(config);
  const store = new StateStore(config.stateDir);
  const agent = new Agent(dependencies, store, await store.load());
  await agent.modules.startNeeded();
  const status = await serveStatus(
    config.stateDir,
    () => agent.status(),
    (query, signal) => agent.preStop(query, signal),
  );
  const listeners: { close(): Promise<void> }[] = [];
  try {
    if (config.agentCheck !== null)
      listeners.push(await serveAgentCheck(config.agentCheck, (key) => agent.localVerdict(key)));
    if (config.sentinel !== null) {
      const { startSentinel } = await import("../modules/redis/sentinel/server.js");
      const view = agent.sentinelView();
      listeners.push(await startSentinel({ ...view, config: config.sentinel, operations: null, clock }));
    }
    for (const { listen } of agent.modules.running) await listen?.();
    if (config.preStopSocket !== null) {
      const { servePreStopSocket } = await import("../modules/redis/pre-stop/socket.js");
      listeners.push(
        await servePreStopSocket(config.preStopSocket, (timeoutMs, signal) =>
          agent.preStopPod(timeoutMs, signal),
        ),
      );
    }
    // Opened last: /livez lets Redis start, and `run` starts fencing before a request can arrive.
    if (config.probes !== null)
      listeners.push(await serveProbes(config.probes, () => agent.readiness.check()));
    await agent.run();
  } finally {
    await Promise.all(listeners.map((listener) => listener.close()));
    await agent.modules.close();
    await status.close();
    logger.info("agent.stopped", { agent: config.id });
  }
}
