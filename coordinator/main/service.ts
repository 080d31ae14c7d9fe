import { resolve } from "node:path";

import { systemClock } from "../../common/async/clock.js";
import { parseConfigAsync } from "../../common/config/parse-async.js";
import { readConfigText } from "../../common/config/read-file.js";
import type { ReloadConsent } from "../../common/daemon/reload.js";
import { initService } from "../../common/daemon/service.js";
import { ClusterduckError } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { systemRandom } from "../../common/async/random.js";
import type { RunningCoordinator } from "./coordinator.js";
import type { CoordinatorOptions } from "./options.js";
import type { ConfigFile, ConfigFileSource } from "./file-config.js";
import { changedSettings, processSettingsOf } from "./restart-needed.js";
import type { ProcessSettings } from "./restart-needed.js";

/** Time for the rest of a shutdown, after the triggers have finished. */
const STOP_MARGIN_MS = 25_000;

export type ServiceRequest = {
  readonly program: string;
  /** A file that is reloaded on SIGHUP, or the demo's fixed configuration. */
  readonly config: ConfigFileSource | ConfigFile;
  /** For `${VAR}` in configurations that come through the API, and for triggers. */
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly pidFile: string | null;
  readonly logger: Logger;
  /** `startCoordinator` or `startEmbedded`. */
  readonly start: (options: CoordinatorOptions) => Promise<RunningCoordinator>;
  /** The process also runs an agent, so the file's agent section applies to it. */
  readonly hasAgent: boolean;
  readonly onStarted?: (coordinator: RunningCoordinator) => void;
};

/**
 * Runs a coordinator until SIGTERM or SIGINT. SIGHUP reloads the configuration. An invalid one changes nothing, and is
 * reported in the log, in the status and to the caller.
 * @throws ClusterduckError if the start fails, or the error with which the log or the state machine failed.
 */
export async function runCoordinatorService(request: ServiceRequest): Promise<void> {
  const { logger, config } = request;
  const source = "read" in config ? config : null;
  const file = "read" in config ? await config.read() : config;
  const settingsAtStart = processSettingsOf(file.config, request.hasAgent);
  let coordinator: RunningCoordinator | null = null;
  let end: (failure: { readonly error: unknown } | null) => void = () => undefined;
  const ended = new Promise<{ readonly error: unknown } | null>((resolve) => {
    end = resolve;
  });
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
      if (source === null) return ["The demo has no configuration file to reload"];
      return reload({ ...request, source, coordinator, settingsAtStart }, consent);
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
      // Report readiness, or a script that starts coordinators one by one would block on the first.
      onWaiting: () => void service.ready("waiting for the other coordinators"),
    });
    request.onStarted?.(coordinator);
    await service.ready(`coordinator ${coordinator.id} at ${coordinator.grpcAddress}`);
    const failure = await ended;
    await coordinator.stop();
    if (failure !== null) throw failure.error;
  } catch (thrown) {
    // Stopped while waiting for the other founders.
    if (coordinator === null && stopping.signal.aborted) return;
    throw thrown;
  } finally {
    await service.close();
  }
}

export function configSource(path: string): ConfigFileSource {
  const parse = async (text: string): Promise<ConfigFile> =>
    // Relative paths are resolved against the file's folder.
    ({ text, config: await parseConfigAsync(text, resolve(path), process.env) });
  return { path: resolve(path), parse, read: async () => parse(readConfigText(path)) };
}

type ReloadContext = ServiceRequest & {
  readonly source: ConfigFileSource;
  readonly coordinator: RunningCoordinator;
  readonly settingsAtStart: ProcessSettings;
};

/** Rereads and applies the file. @returns Messages for the operator. @throws ClusterduckError (also logged). */
async function reload(
  { program, logger, hasAgent, source, coordinator, settingsAtStart }: ReloadContext,
  consent: ReloadConsent,
): Promise<readonly string[]> {
  try {
    const file = await source.read();
    const { hasChanged } = await coordinator.reload(file, consent);
    logger.info("config.reloaded", { has_changed: hasChanged });
    const settings = changedSettings(settingsAtStart, processSettingsOf(file.config, hasAgent));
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
