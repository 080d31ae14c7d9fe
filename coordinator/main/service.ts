import { resolve } from "node:path";

import { systemClock } from "../../common/async/clock.js";
import { parseConfigAsync } from "../../common/config/parse-async.js";
import { readConfigText } from "../../common/config/files/read-file.js";
import { fallBackToCopy, isLastGoodCopy } from "../../common/config/files/last-good-file.js";
import type { StartFile } from "../../common/config/files/last-good-file.js";
import { projectionTimeOf } from "../../common/config/files/projected-file.js";
import { initService } from "../../common/daemon/service.js";
import { ClusterduckError } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { systemRandom } from "../../common/async/random.js";
import { RejoinNeeded } from "../members/joining/rejoin.js";
import type { RunningCoordinator } from "./coordinator.js";
import type { CoordinatorOptions } from "./options.js";
import type { ConfigFile, ConfigFileSource } from "./file-config.js";
import { FileReloader } from "./file-reloader.js";

/** Time for the rest of a shutdown, after the triggers have finished. */
const STOP_MARGIN_MS = 25_000;

export type ServiceRequest = {
  readonly program: string;
  readonly modules: CoordinatorOptions["modules"];
  /** A file that is reloaded on SIGHUP, or the demo's fixed configuration. */
  readonly config: { readonly source: ConfigFileSource; readonly start: StartFile } | ConfigFile;
  /** For `${VAR}` in configurations that come through the API, and for triggers. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly pidFile: string | null;
  readonly logger: Logger;
  /** `startCoordinator` or `startEmbedded`. */
  readonly start: (options: CoordinatorOptions) => Promise<RunningCoordinator>;
  /** The process also runs an agent, so the file's agent section applies to it. */
  readonly hasAgent: boolean;
  /** `stopping` aborts before the coordinator stops. */
  readonly onStarted?: (coordinator: RunningCoordinator, stopping: AbortSignal) => void;
};

/**
 * Runs a coordinator until SIGTERM or SIGINT. SIGHUP reloads the configuration. An invalid one changes nothing, and is
 * reported in the log, in the status and to the caller.
 * @throws ClusterduckError if the start fails, or the error with which the log or the state machine failed.
 */
export async function runCoordinatorService(request: ServiceRequest): Promise<void> {
  const { logger } = request;
  let { config } = request;
  let file = "source" in config ? config.start : config;
  let reloader: FileReloader | null = null;
  let coordinator: RunningCoordinator | null = null;
  let end: (failure: { readonly error: unknown } | null) => void = () => undefined;
  const stopping = new AbortController();
  const service = initService({
    program: request.program,
    logger,
    pidFile: request.pidFile,
    onStop: () => {
      stopping.abort();
      end(null);
    },
    stopWithinMs: file.config.coordinator.triggerStopTimeoutMs + STOP_MARGIN_MS,
    stateDir: () => file.config.coordinator.dataDir,
    onReload: async (consent) => {
      if (coordinator === null) {
        throw new ClusterduckError("UNREACHABLE", "Cannot reload: the coordinator is still starting", {
          hint: "Try again in a moment",
        });
      }
      if (reloader === null) return ["The demo has no configuration file to reload"];
      return reloader.reload(consent);
    },
  });
  /** Starts the coordinator, and returns its failure, if any, when it has stopped. */
  const run = async (): Promise<{ readonly error: unknown } | null> => {
    const ended = new Promise<{ readonly error: unknown } | null>((resolve) => {
      end = resolve;
    });
    const running = new AbortController();
    coordinator = await request.start({
      modules: request.modules,
      file,
      ...("source" in config && { source: config.source, isLastGoodCopy: isLastGoodCopy(config.start) }),
      pendingChange: () => reloader?.watch.pending ?? null,
      clock: systemClock,
      random: systemRandom,
      logger,
      env: request.env,
      onFailure: (error) => end({ error }),
      signal: stopping.signal,
      // Report readiness, or a script that starts coordinators one by one would block on the first.
      onWaiting: () => void service.ready("waiting for the other coordinators"),
    });
    if ("source" in config) {
      reloader = new FileReloader({ ...request, ...config, coordinator });
      void reloader.watch.run(service.betweenReloads, AbortSignal.any([stopping.signal, running.signal]));
    }
    request.onStarted?.(coordinator, running.signal);
    await service.ready(`coordinator ${coordinator.id} at ${coordinator.grpcAddress}`);
    const failure = await ended;
    running.abort();
    await coordinator.stop();
    return failure;
  };
  try {
    let failure = await run().catch((error: unknown) => {
      if (coordinator !== null || stopping.signal.aborted || !("source" in config)) throw error;
      const daemon = { path: config.source.path, stateDir: file.config.coordinator.dataDir, logger };
      config = { ...config, start: fallBackToCopy(daemon, config.start, error) };
      file = config.start;
      return run();
    });
    while (failure?.error instanceof RejoinNeeded) {
      coordinator = null;
      reloader = null;
      failure = stopping.signal.aborted ? null : await run();
    }
    if (failure !== null) throw failure.error;
  } catch (thrown) {
    // Stopped while waiting for the other founders.
    if (coordinator === null && stopping.signal.aborted) return;
    throw thrown;
  } finally {
    stopping.abort();
    await service.close();
  }
}

export function configSource(path: string): ConfigFileSource {
  const parse = async (text: string): Promise<ConfigFile> =>
    // Relative paths are resolved against the file's folder.
    ({ text, config: await parseConfigAsync(text, resolve(path), process.env) });
  const read = async (): Promise<ConfigFile> => {
    const projectedAtMs = projectionTimeOf(path);
    return { ...(await parse(readConfigText(path))), projectedAtMs };
  };
  return { path: resolve(path), parse, read };
}
