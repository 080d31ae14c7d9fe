import type { Clock } from "../../common/async/clock.js";
import type { FileTrouble } from "../../common/config/files/file-trouble.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Random } from "../../common/async/random.js";
import type { CoordinatorModule } from "../module.js";
import type { ConfigFile, ConfigFileSource } from "./file-config.js";

/** What `startCoordinator` needs: the configuration and the process's dependencies. */
export type CoordinatorOptions = {
  readonly modules: readonly CoordinatorModule[];
  readonly file: ConfigFile;
  /** Where `file` came from. Absent for the demo. */
  readonly source?: ConfigFileSource;
  /** `file` is the last good copy of an invalid file. It provides only the process settings. */
  readonly isLastGoodCopy?: boolean;
  /** A standalone coordinator applies `file` even if it removes clusters or many nodes. */
  readonly isAgreed?: boolean;
  /** A change of the file that is not in effect yet. */
  readonly pendingChange?: () => FileTrouble | null;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Called when the log, the state machine or the start of a module has failed. The process should exit. */
  readonly onFailure: (error: unknown) => void;
  /** Cancels the wait for the other founders of a new tier, or for etcd. */
  readonly signal?: AbortSignal;
  /** Called when the coordinator starts waiting for the other founders or for etcd. */
  readonly onWaiting?: () => void;
};
