import { resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { FileTroubleKeeper } from "../common/config/file-trouble.js";
import { ClusterduckError, messageOf } from "../common/errors.js";
import type { AgentConfig } from "../common/config/model.js";
import { readFileConfig } from "../common/config/load.js";
import { systemClock } from "../common/async/clock.js";
import { enterService } from "../common/daemon/service.js";
import type { Logger } from "../common/logging/logger.js";
import { counted } from "../common/text/plural.js";
import { systemRandom } from "../common/async/random.js";
import { runAgent } from "./main.js";
import type { RunningAgentProgram } from "./main.js";

export type ServiceRequest = {
  readonly program: string;
  readonly file: string;
  readonly config: AgentConfig;
  /** Null: none. */
  readonly pidFile: string | null;
  readonly logger: Logger;
};

/**
 * Runs the agent until SIGTERM or SIGINT. SIGHUP reads the configuration again: what is valid is taken
 * without a break where that can be, else by a new start inside this process; any other changes nothing, which
 * the log, the coordinators and whoever asked for the reload are told.
 * @throws ClusterduckError when the agent cannot start.
 */
export async function runAgentService(request: ServiceRequest): Promise<void> {
  const { logger, file } = request;
  const stopping = new AbortController();
  let restart = new AbortController();
  let config = request.config;
  /** What to go back to when the new configuration turns out not to start. */
  let proven: AgentConfig | null = null;
  let running: RunningAgentProgram | null = null;
  /** Hears whether the next start works. */
  let onStart: (error: Error | null) => void = () => undefined;
  const trouble = new FileTroubleKeeper({
    path: resolve(file),
    isSettled: async () => isDeepStrictEqual(readFileConfig(file).agent, config),
    clock: systemClock,
  });
  const take = async (): Promise<readonly string[]> => {
    const next = readFileConfig(file).agent;
    // Files that are no longer named may be gone, and with another id they hold another one's certificate.
    if (next.id === config.id && isDeepStrictEqual(next.tls, config.tls)) await running?.reloadTls();
    const hasChanged = !isDeepStrictEqual(next, config);
    if (hasChanged && running?.reconfigure(next) === true) config = proven = next;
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
  const service = enterService({
    program: request.program,
    logger,
    pidFile: request.pidFile,
    stateDir: () => config.stateDir,
    onStop: () => stopping.abort(),
    onReload: async () => {
      try {
        const remarks = await take();
        trouble.taken();
        return remarks;
      } catch (error) {
        trouble.refused(error);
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
          fileTrouble: () => trouble.current,
          onStarted: (agent) => {
            running = agent;
            proven = attempted;
            onStart(null);
            void service.ready(
              `agent ${attempted.id}, ${counted(attempted.coordinators.length, "coordinator")}`,
            );
          },
        });
      } catch (error) {
        if (proven === null || proven === attempted) throw error;
        config = proven;
        onStart(error instanceof Error ? error : new Error(messageOf(error)));
      } finally {
        running = null;
      }
    }
  } finally {
    onStart(new ClusterduckError("STOPPING", "The agent is stopping"));
    trouble.close();
    await service.close();
  }
}
