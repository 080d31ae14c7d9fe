import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";
import { runAgent } from "../../../agent/main.js";
import type { RunningAgentProgram } from "../../../agent/main.js";
import type { AgentModule } from "../../../agent/module.js";
import type { AgentConfig } from "../../../common/config/schema/agent.js";
import { ClusterduckError } from "../../../common/errors.js";
import { issueCommand } from "../../../common/tls/problems.js";
import { sameHostAddress } from "../../../common/net/advertised-address.js";
import { startCoordinator } from "../coordinator.js";
import type { RunningCoordinator } from "../coordinator.js";
import type { CoordinatorOptions } from "../options.js";
import type { ConfigFile } from "../file-config.js";
import { agentStartSettings } from "../restart-needed.js";

export type EmbeddedAgentModules = readonly AgentModule[];

/**
 * Runs a coordinator and an agent in one process, connected over loopback: for the demo and for single hosts.
 * @throws ClusterduckError from `startCoordinator` or `runAgent`, after stopping what it started.
 */
export async function startEmbedded(
  options: CoordinatorOptions,
  agentModules: EmbeddedAgentModules,
): Promise<RunningCoordinator> {
  const { agent: agentConfig, coordinator: coordinatorConfig } = options.file.config;
  if (coordinatorConfig.tls !== null && agentConfig.tls === null) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      "Cannot start the embedded agent: coordinator.tls is set and agent.tls is not",
      `Issue a certificate for the agent with ${issueCommand("agent", agentConfig.id)}, and set agent.tls to its files`,
    );
  }
  const listen = coordinatorConfig.grpc;
  const coordinator = await startCoordinator(options);
  const abort = new AbortController();
  let running: Promise<void> = Promise.resolve();
  const settingsAtStart = agentStartSettings(options.file.config.agent);
  const configOf = (file: ConfigFile): AgentConfig => ({
    ...file.config.agent,
    coordinators: [sameHostAddress(listen, Number(coordinator.grpcAddress.split(":").at(-1)))],
    // Settings that need a restart keep their values, so that they do not block the rest of a reload.
    ...settingsAtStart,
  });
  let agent: RunningAgentProgram;
  try {
    agent = await new Promise<RunningAgentProgram>((resolve, reject) => {
      running = runAgent({
        modules: agentModules,
        config: configOf(options.file),
        clock: options.clock,
        random: options.random,
        logger: options.logger.child("agent"),
        signal: abort.signal,
        onStarted: resolve,
      });
      running.catch(reject);
    });
  } catch (thrown) {
    await coordinator.stop();
    throw thrown;
  }
  running.catch(options.onFailure);
  return {
    ...coordinator,
    reload: async (file, consent) => {
      const result = await coordinator.reload(file, consent);
      // If the TLS paths changed, the old files may be gone.
      if (isDeepStrictEqual(file.config.agent.tls, agentConfig.tls)) await agent.reloadTls();
      assert(agent.reconfigure(configOf(file)), "a running agent takes all that needs no new start");
      return result;
    },
    stop: async () => {
      // Stop the agent first, so that it closes its stream cleanly.
      abort.abort();
      await running.catch(() => undefined);
      await coordinator.stop();
    },
  };
}
