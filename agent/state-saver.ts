import type { Clock } from "../common/async/clock.js";
import { messageOf } from "../common/errors.js";
import type { Logger } from "../common/logging/logger.js";
import type { StoredServices } from "./discovery/known-services.js";
import type { AgentState, StateStore } from "./state-store.js";

/** The saved services of a killed agent are at most this old. Milliseconds. */
const SERVICES_DELAY_MS = 2_000;

type StateSaverOptions = {
  readonly store: Pick<StateStore, "save" | "saveServices">;
  /** `state` and `services` are called when a write starts. */
  readonly state: () => AgentState;
  readonly services: () => StoredServices | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Saves the agent's state in the background. Errors are only logged: a full disk must not stop the health checks. */
export class StateSaver {
  readonly #options: StateSaverOptions;
  #isStateDirty = false;
  #stateWrite: Promise<void> | null = null;
  /** The latest write of the services. It finishes after all earlier ones. */
  #servicesWrite: Promise<void> | null = null;
  /** Null if the current services are saved or being saved. */
  #cancelServicesTimer: (() => void) | null = null;

  constructor(options: StateSaverOptions) {
    this.#options = options;
  }

  /** Starts a write immediately. All changes during that write are saved by one more write. */
  saveState(): void {
    this.#isStateDirty = true;
    this.#stateWrite ??= this.#writeState();
  }

  /** Debounced. Losing the last changes is harmless, because any reachable coordinator resends the services. */
  saveServices(): void {
    this.#cancelServicesTimer ??= this.#options.clock.after(SERVICES_DELAY_MS, () => this.#writeServices());
  }

  /** Resolves when all changes have been written. */
  async flush(): Promise<void> {
    await this.#stateWrite;
    if (this.#cancelServicesTimer !== null) this.#writeServices();
    await this.#servicesWrite;
  }

  async #writeState(): Promise<void> {
    while (this.#isStateDirty) {
      this.#isStateDirty = false;
      await this.#logFailure(() => this.#options.store.save(this.#options.state()));
    }
    this.#stateWrite = null;
  }

  #writeServices(): void {
    this.#cancelServicesTimer?.();
    this.#cancelServicesTimer = null;
    const services = this.#options.services();
    if (services === null) return;
    this.#servicesWrite = this.#logFailure(() => this.#options.store.saveServices(services));
  }

  async #logFailure(write: () => Promise<void>): Promise<void> {
    try {
      await write();
    } catch (thrown) {
      this.#options.logger.error("agent.save_failed", { reason: messageOf(thrown), error: thrown });
    }
  }
}
