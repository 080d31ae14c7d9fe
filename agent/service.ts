import { resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { FileTroubleTracker } from "../common/config/file-trouble.js";
import { ClusterduckError, messageOf } from "../common/errors.js";
import type { AgentConfig } from "../common/config/model.js";
import { readFileConfig } from "../common/config/load.js";
import { systemClock } from "../common/async/clock.js";
import { initService } from "../common/daemon/service.js";
import type { Logger } from "../common/logging/logger.js";
import { counted } from "../common/text/plural.js";
import { systemRandom } from "../common/async/random.js";
import { runAgent } from "./main.js";
import type { RunningAgentProgram } from "./main.js";

export type AgentServiceOptions = {
  readonly program: string;
  readonly file: string;
  readonly config: AgentConfig;
  /** Where to write the process ID, or null for no PID file. */
  readonly pidFile: string | null;
  readonly logger: Logger;
};

/**
 * Runs the agent until SIGTERM or SIGINT. SIGHUP reloads the configuration: a valid one is applied without interruption
 * if possible, otherwise by an in-process restart. An invalid one changes nothing and is reported to the log, the
 * coordinators and the caller of the reload.
 * @throws ClusterduckError if the agent cannot start.
 */
export async function runAgentService(options: AgentServiceOptions): Promise<void> {
  const { logger, file } = options;
  const stopping = new AbortController();
  let restart = new AbortController();
  let config = options.config;
  /** The configuration to roll back to if a new one fails to start. */
  let lastGoodConfig: AgentConfig | null = null;
  let running: RunningAgentProgram | null = null;
  /** Receives the result of the next start. */
  let onStart: (error: Error | null) => void = () => undefined;
  const configProblems = new FileTroubleTracker({
    path: resolve(file),
    matchesRunning: async () => isDeepStrictEqual(readFileConfig(file).agent, config),
    clock: systemClock,
  });
  const reload = async (): Promise<readonly string[]> => {
    const next = readFileConfig(file).agent;
    // Skipped if the TLS settings or the ID changed: the old files may be gone, or hold the new ID's certificate.
    if (next.id === config.id && isDeepStrictEqual(next.tls, config.tls)) await running?.reloadTls();
    const hasChanged = !isDeepStrictEqual(next, config);
    if (hasChanged && running?.reconfigure(next) === true) config = lastGoodConfig = next;
    else if (hasChanged) {
      config = next;
      const started = new Promise<void>((succeed, fail) => {
        onStart = (error) => (error === null ? succeed() : fail(error));
      });
      restart.abort();
      await started;
    }
    logger.info("config.reloaded", { file, hasChanged });
    return hasChanged ? [] : ["The configuration is unchanged"];
  };
  const service = initService({
    program: options.program,
    logger,
    pidFile: options.pidFile,
    stateDir: () => config.stateDir,
    onStop: () => stopping.abort(),
    onReload: async () => {
      try {
        const remarks = await reload();
        configProblems.clear();
        return remarks;
      } catch (error) {
        configProblems.recordRejection(error);
        logger.error("config.reload_failed", { file, error });
        throw error;
      }
    },
  });
  try {
    while (!stopping.signal.aborted) {
      restart = new AbortController();
      const attempted = config;
      try {
        await runAgent({
          config: attempted,
          clock: systemClock,
          random: systemRandom,
          logger,
          signal: AbortSignal.any([stopping.signal, restart.signal]),
          fileTrouble: () => configProblems.current,
          onStarted: (agent) => {
            running = agent;
            lastGoodConfig = attempted;
            onStart(null);
            void service.ready(
              `agent ${attempted.id}, ${counted(attempted.coordinators.length, "coordinator")}`,
            );
          },
        });
      } catch (error) {
        if (lastGoodConfig === null || lastGoodConfig === attempted) throw error;
        config = lastGoodConfig;
        onStart(error instanceof Error ? error : new Error(messageOf(error)));
      } finally {
        running = null;
      }
    }
  } finally {
    onStart(new ClusterduckError("STOPPING", "The agent is stopping"));
    configProblems.close();
    await service.close();
  }
}
