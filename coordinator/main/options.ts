import type { Clock } from "../../common/async/clock.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Random } from "../../common/async/random.js";
import type { ConfigFile, ConfigSource } from "./file-config.js";

/** What a coordinator is started with. */
export type CoordinatorOptions = {
  readonly file: ConfigFile;
  /** Where `file` came from; default: nowhere, as for the example. */
  readonly source?: ConfigSource;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** The log or the state machine has failed: the process should end. */
  readonly onFailure: (error: unknown) => void;
  /** Gives up waiting for the other founders of a tier. */
  readonly signal?: AbortSignal;
  /** It waits for the other founders: nothing works until they come. */
  readonly onWaiting?: () => void;
};
