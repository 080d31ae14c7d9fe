import { resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { FileTroubleTracker } from "../common/config/files/file-trouble.js";
import { ClusterduckError, messageOf } from "../common/errors.js";
import type { AgentConfig } from "../common/config/schema/agent.js";
import { fallBackToCopy } from "../common/config/files/last-good-file.js";
import type { StartFile } from "../common/config/files/last-good-file.js";
import { parseConfigAsync } from "../common/config/parse-async.js";
import { assertHasSettings } from "../common/config/files/projected-file.js";
import { readConfigText } from "../common/config/files/read-file.js";
import { ConfigWatch } from "../common/daemon/config-watch.js";
import type { ConfigWatchOptions } from "../common/daemon/config-watch.js";
import { systemClock } from "../common/async/clock.js";
import { initService } from "../common/daemon/service.js";
import type { Logger } from "../common/logging/logger.js";
import { counted } from "../common/text/plural.js";
import { systemRandom } from "../common/async/random.js";
import { assertHasCoordinators, unattendedChange } from "./config-change.js";
import { runAgent } from "./main.js";
import type { RunningAgentProgram } from "./main.js";
import type { AgentModule } from "./module.js";

export type AgentServiceOptions = {
  readonly program: string;
  readonly modules: readonly AgentModule[];
  readonly file: string;
  readonly start: StartFile;
  /** Where to write the process ID, or null for no PID file. */
  readonly pidFile: string | null;
  readonly logger: Logger;
};

/**
 * Runs the agent until SIGTERM or SIGINT. SIGHUP reloads the configuration: a valid one is applied without interruption
 * if possible, otherwise by an in-process restart. An invalid one changes nothing and is reported to the log, the
 * coordinators and the caller of the reload. `ConfigWatch` handles changes without a signal.
 * @throws ClusterduckError if the agent cannot start.
 */
export async function runAgentService(options: AgentServiceOptions): Promise<void> {
  const { logger, file } = options;
  const stopping = new AbortController();
  let restart = new AbortController();
  let { start } = options;
  let config = start.config.agent;
  /** The configuration to roll back to if a new one fails to start. */
  let lastGoodConfig: AgentConfig | null = null;
  let running: RunningAgentProgram | null = null;
  /** Receives the result of the next start. */
  let onStart: (error: Error | null) => void = () => undefined;
  const path = resolve(file);
  const parse = async (text: string): Promise<AgentConfig> =>
    (await parseConfigAsync(text, path, process.env)).agent;
  const matchesRunning = async (): Promise<boolean> =>
    isDeepStrictEqual(await parse(readConfigText(file)), config);
  /** The last configuration that did not start. Only another reload can show whether it would start now. */
  let failedStart: { readonly config: AgentConfig; readonly error: unknown } | null = null;
  const reloadTls = async (next: AgentConfig): Promise<void> => {
    // Skipped if the TLS settings or the ID changed: the old files may be gone, or hold the new ID's certificate.
    if (next.id === config.id && isDeepStrictEqual(next.tls, config.tls)) await running?.reloadTls();
  };
  const recheck = async (): Promise<boolean> => {
    const text = readConfigText(file);
    const next = await parse(text);
    const isInEffect = isDeepStrictEqual(next, config);
    if (!isInEffect) {
      assertHasSettings(text, path);
      assertHasCoordinators(next);
      if (failedStart !== null && isDeepStrictEqual(next, failedStart.config)) throw failedStart.error;
    }
    await reloadTls(next);
    return isInEffect;
  };
  const configProblems = new FileTroubleTracker({
    program: options.program,
    path,
    recheck,
    clock: systemClock,
  });
  const apply = async (next: AgentConfig): Promise<readonly string[]> => {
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
    failedStart = null;
    configProblems.clear();
    logger.info("config.reloaded", { file, hasChanged });
    return hasChanged ? [] : ["The configuration is unchanged"];
  };
  const onRejected = (error: unknown): void => {
    configProblems.recordRejection(error);
    logger.error("config.reload_failed", { file, error });
  };
  const watchOptions: ConfigWatchOptions = {
    ...options,
    path,
    stateDir: () => config.stateDir,
    autoReload: () => config.autoReload,
    reload: async () => {
      const text = readConfigText(file);
      assertHasSettings(text, path);
      const next = await parse(text);
      assertHasCoordinators(next);
      const change = unattendedChange(config, next, { isRestartRisky: running?.isRestartRisky() === true });
      await apply(change.config);
      await watch.onLoaded(text, change.restartKeys);
    },
    onRejected,
    compare: async () => ({ needsReload: !(await matchesRunning()), restartKeys: [] }),
    clock: systemClock,
  };
  let watch = new ConfigWatch(watchOptions);
  const service = initService({
    program: options.program,
    logger,
    pidFile: options.pidFile,
    stateDir: () => config.stateDir,
    onStop: () => stopping.abort(),
    onReload: async () => {
      try {
        const text = readConfigText(file);
        const next = await parse(text);
        await reloadTls(next);
        const remarks = await apply(next);
        await watch.onLoaded(text, []);
        return remarks;
      } catch (error) {
        onRejected(error);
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
          modules: options.modules,
          clock: systemClock,
          random: systemRandom,
          logger,
          signal: AbortSignal.any([stopping.signal, restart.signal]),
          fileTrouble: () => configProblems.current ?? watch.pending,
          onStarted: (agent) => {
            running = agent;
            if (lastGoodConfig === null) void watch.run(service.betweenReloads, stopping.signal);
            lastGoodConfig = attempted;
            onStart(null);
            void service.ready(
              `agent ${attempted.id}, ${counted(attempted.coordinators.length, "coordinator")}`,
            );
          },
        });
      } catch (error) {
        if (lastGoodConfig === attempted) throw error;
        if (lastGoodConfig === null) {
          start = fallBackToCopy({ path, stateDir: config.stateDir, logger }, start, error);
          watch = new ConfigWatch({ ...watchOptions, start });
        }
        config = lastGoodConfig ?? start.config.agent;
        failedStart = { config: attempted, error };
        onStart(error instanceof Error ? error : new Error(messageOf(error)));
      } finally {
        running = null;
      }
    }
  } finally {
    onStart(new ClusterduckError("STOPPING", "The agent is stopping"));
    stopping.abort();
    configProblems.close();
    await service.close();
  }
}
