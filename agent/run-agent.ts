import { assertHasCoordinators } from "./config-change.js";
import { serveAgentCheck } from "./proxies/agent-check.js";
import { Agent } from "./agent.js";
import { serveDiscovery } from "../modules/discovery/agent/serve.js";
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
  const agent = new Agent(dependencies, store, await store.load(), await store.loadServices());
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
    if (config.consulApi !== null) {
      const { serveConsulApi } = await import("../modules/discovery/consul/server.js");
      listeners.push(
        await serveConsulApi({
          config: config.consulApi,
          id: config.id,
          datacenter: config.datacenter,
          catalog: agent.services.catalog,
          hasLeader: () => agent.hasLeader,
          noteQuery: agent.clients.noteCatalogQuery,
          refusedWrites: agent.refusedWrites,
          clock,
          logger,
        }),
      );
    }
    listeners.push(
      ...(await serveDiscovery({
        ...dependencies,
        services: agent.services,
        noteQuery: agent.clients.noteServicesQuery,
      })),
    );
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
    await status.close();
    logger.info("agent.stopped", { agent: config.id });
  }
}
