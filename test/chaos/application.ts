/** A client on a host of its own. It asks the Sentinel ports in turn for the primary, and writes there until a write fails. */
import type { Lab } from "./lab.js";
import { LAYOUTS } from "./schedule.js";
import type { Host } from "./schedule.js";

const PAUSE_MS = 100;
const TIMEOUT_MS = 500;

export class Application {
  /** When each write was acknowledged. */
  readonly servedMs: number[] = [];
  /** When the current series of acknowledged writes began. */
  #resumedMs = Infinity;
  #isStopped = false;

  constructor(lab: Lab) {
    void this.#run(lab);
  }

  get lastServedMs(): number {
    return this.servedMs.at(-1) ?? -Infinity;
  }

  /** For how long writes have succeeded without a failure since `sinceMs`. */
  writingMs(sinceMs: number): number {
    return this.lastServedMs - Math.max(sinceMs, this.#resumedMs);
  }

  stop(): void {
    this.#isStopped = true;
  }

  async #run(lab: Lab): Promise<void> {
    const { coordinators } = LAYOUTS[lab.setup.layout];
    let primary: Host | null = null;
    let queries = 0;
    while (!this.#isStopped) {
      primary ??= await lab.findPrimary(coordinators[queries++ % coordinators.length] ?? "h1", TIMEOUT_MS);
      const isServed = primary !== null && (await lab.writeRemotely(primary, TIMEOUT_MS));
      if (this.#isStopped) return;
      if (isServed) this.servedMs.push(lab.nowMs());
      else primary = null;
      this.#resumedMs = isServed ? Math.min(this.#resumedMs, this.lastServedMs) : Infinity;
      await lab.sleep(PAUSE_MS);
    }
  }
}
