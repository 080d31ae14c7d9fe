import type { Clock } from "../common/async/clock.js";
import { messageOf } from "../common/errors.js";
import type { Logger } from "../common/logging/logger.js";
import type { AgentState, StateStore, StoredDiscovery } from "./state-store.js";

/** The delay from a change of the services to their write. A killed agent loses the changes of this period. */
const SERVICES_DELAY_MS = 2_000;

type StateSaverOptions = {
  readonly store: Pick<StateStore, "save" | "saveServices">;
  /** Called when a write starts. */
  readonly state: () => AgentState;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Saves the agent's state in the background. Errors are only logged: a full disk must not stop the health checks. */
export class StateSaver {
  readonly #options: StateSaverOptions;
  #isStateDirty = false;
  #stateWrite: Promise<boolean> | null = null;
  /** The latest write of the services. It finishes after all earlier ones. */
  #servicesWrite: Promise<boolean> | null = null;
  #services: () => StoredDiscovery | null = () => null;
  /** Cancels the scheduled write of the services. Null if none is scheduled. */
  #cancelServicesTimer: (() => void) | null = null;

  constructor(options: StateSaverOptions) {
    this.#options = options;
  }

  /** Starts a write immediately. All changes during that write are saved by one more write. */
  saveState(): void {
    this.#isStateDirty = true;
    this.#stateWrite ??= this.#writeState();
  }

  /** Like `saveState`, and resolves to whether the state is on disk. */
  async saveStateDurably(): Promise<boolean> {
    this.saveState();
    return (await this.#stateWrite) === true;
  }

  /** Schedules a write, unless one is scheduled. A lost change is harmless: the coordinators resend the services. */
  saveServices(current: () => StoredDiscovery | null): void {
    this.#services = current;
    this.#cancelServicesTimer ??= this.#options.clock.after(SERVICES_DELAY_MS, () => this.#writeServices());
  }

  /** Resolves when all changes have been written. */
  async flush(): Promise<void> {
    await this.#stateWrite;
    if (this.#cancelServicesTimer !== null) this.#writeServices();
    await this.#servicesWrite;
  }

  async #writeState(): Promise<boolean> {
    let isSaved = false;
    while (this.#isStateDirty) {
      this.#isStateDirty = false;
      isSaved = await this.#logFailure(() => this.#options.store.save(this.#options.state()));
    }
    this.#stateWrite = null;
    return isSaved;
  }

  #writeServices(): void {
    this.#cancelServicesTimer?.();
    this.#cancelServicesTimer = null;
    const services = this.#services();
    if (services === null) return;
    this.#servicesWrite = this.#logFailure(() => this.#options.store.saveServices(services));
  }

  /** Resolves to whether the write has succeeded. */
  async #logFailure(write: () => Promise<void>): Promise<boolean> {
    try {
      await write();
      return true;
    } catch (thrown) {
      this.#options.logger.error("agent.save_failed", { reason: messageOf(thrown), error: thrown });
      return false;
    }
  }
}
