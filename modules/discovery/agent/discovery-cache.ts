import { isOlderToken } from "../../../common/model/delivery.js";
import { Listeners } from "../../../common/async/listeners.js";
import type { FencingToken } from "../../../common/model/delivery.js";

/** Holds what the coordinators last reported. The cache stays valid while none is reachable. */
export class DiscoveryCache<Stored extends { readonly position: FencingToken }> {
  readonly #networkIdentity: string;
  readonly #listeners = new Listeners();
  #stored: Stored | null;

  constructor(networkIdentity: string, stored: Stored | null) {
    this.#networkIdentity = networkIdentity;
    this.#stored = stored;
  }

  /** Includes the loopback nodes of other hosts. Null if the agent has received nothing. */
  get stored(): Stored | null {
    return this.#stored;
  }

  /** The change may concern only nodes that this host cannot reach. Returns a function that unsubscribes. */
  readonly onChange = this.#listeners.add;

  /** Returns whether the content changed. Ignores stale data, so clients never see an older state. */
  protected replace(next: Stored | null, hasChanged: boolean): boolean {
    if (next !== null && this.#stored !== null && isOlderToken(next.position, this.#stored.position))
      return false;
    this.#stored = next;
    if (hasChanged) this.#listeners.notify();
    return hasChanged;
  }

  /** False for a loopback node of another host. */
  protected isReachable({ networkIdentity }: { readonly networkIdentity: string }): boolean {
    return networkIdentity === "" || networkIdentity === this.#networkIdentity;
  }
}
