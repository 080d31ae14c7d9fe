import { resolve } from "node:path";

import { systemClock } from "../../common/async/clock.js";
import { parseConfigAsync } from "../../common/config/parse-async.js";
import { readConfigText } from "../../common/config/read-file.js";
import type { ReloadConsent } from "../../common/daemon/reload.js";
import { enterService } from "../../common/daemon/service.js";
import { ClusterduckError } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { systemRandom } from "../../common/async/random.js";
import type { RunningCoordinator } from "./coordinator.js";
import type { CoordinatorOptions } from "./options.js";
import type { ConfigFile, ConfigSource } from "./file-config.js";
import { changedSettings, settingsOf } from "./restart-needed.js";
import type { ProcessSettings } from "./restart-needed.js";

/** For the rest of a stop, after the triggers have finished. Milliseconds. */
const STOP_MARGIN_MS = 25_000;

export type ServiceRequest = {
  readonly program: string;
  /** A file, which is read again at every SIGHUP, or what the example was made with. */
  readonly config: ConfigSource | ConfigFile;
  /** For `${VAR}` in configurations that come through the API, and for triggers. */
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Null: none. */
  readonly pidFile: string | null;
  readonly logger: Logger;
  /** A coordinator alone, or the embedded form. */
  readonly start: (options: CoordinatorOptions) => Promise<RunningCoordinator>;
  /** The embedded form: the file's agent section belongs to this process too. */
  readonly hasAgent: boolean;
  /** Called once it works. */
  readonly onStarted?: (coordinator: RunningCoordinator) => void;
};

/**
 * Runs a coordinator until SIGTERM or SIGINT. SIGHUP reads the configuration again: a valid one is committed,
 * any
 * other changes nothing, which the log, the status and whoever asked for the reload are told.
 * @throws ClusterduckError when it cannot start, or the error that its log or its state failed with.
 */
export async function runCoordinatorService(request: ServiceRequest): Promise<void> {
  const { logger } = request;
  const { config } = request;
  const source = "read" in config ? config : null;
  const file = "read" in config ? await config.read() : config;
  const started = settingsOf(file.config, request.hasAgent);
  let coordinator: RunningCoordinator | null = null;
  let end: (failure: { readonly error: unknown } | null) => void = () => undefined;
  const ended = new Promise<{ readonly error: unknown } | null>((resolve) => {
    end = resolve;
  });
  const stopping = new AbortController();
  const service = enterService({
    program: request.program,
    logger,
    pidFile: request.pidFile,
    onStop: () => {
      stopping.abort();
      end(null);
    },
    stopWithinMs: file.config.coordinator.triggerStopTimeoutMs + STOP_MARGIN_MS,
    stateDir: () => file.config.coordinator.dataDir,
    onReload: async (wish) => {
      if (coordinator === null) {
        throw new ClusterduckError("UNREACHABLE", "Cannot reload: the coordinator is still starting", {
          hint: "Try again in a moment",
        });
      }
      if (source === null) return ["The demo has no configuration file to reload"];
      return reload({ ...request, source, coordinator, started }, wish);
    },
  });
  try {
    coordinator = await request.start({
      file,
      ...(source === null ? {} : { source }),
      clock: systemClock,
      random: systemRandom,
      logger,
      env: request.env,
      onFailure: (error) => end({ error }),
      signal: stopping.signal,
      // Waiting is its work then: whoever starts three of them one after the other must get to the second.
      onWaiting: () => void service.ready("waiting for the other coordinators"),
    });
    request.onStarted?.(coordinator);
    await service.ready(`coordinator ${coordinator.id} at ${coordinator.grpcAddress}`);
    const failure = await ended;
    await coordinator.stop();
    if (failure !== null) throw failure.error;
  } catch (thrown) {
    // Told to stop while it was waiting.
    if (coordinator === null && stopping.signal.aborted) return;
    throw thrown;
  } finally {
    await service.close();
  }
}

export function configSource(path: string): ConfigSource {
  const parse = async (text: string): Promise<ConfigFile> =>
    // Relative paths in it count from its own folder.
    ({ text, config: await parseConfigAsync(text, resolve(path), process.env) });
  return { path: resolve(path), parse, read: async () => parse(readConfigText(path)) };
}

type Reload = ServiceRequest & {
  readonly source: ConfigSource;
  readonly coordinator: RunningCoordinator;
  readonly started: ProcessSettings;
};

/** @returns What whoever asked should know. @throws ClusterduckError with the reason, which is logged. */
async function reload(
  { program, logger, hasAgent, source, coordinator, started }: Reload,
  wish: ReloadConsent,
): Promise<readonly string[]> {
  try {
    const file = await source.read();
    const { hasChanged } = await coordinator.reload(file, wish);
    logger.info("config.reloaded", { has_changed: hasChanged });
    const settings = changedSettings(started, settingsOf(file.config, hasAgent));
    if (settings.length === 0) return hasChanged ? [] : ["The configuration is unchanged"];
    const message = `${settings.join(", ")} changed in the file: restart ${program} to apply the change`;
    logger.warn("config.restart_needed", { settings, message });
    return [message];
  } catch (error) {
    coordinator.reloadFailed(error);
    logger.error("config.reload_failed", { error });
    throw error;
  }
}
