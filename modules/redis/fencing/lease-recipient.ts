import { TIMING } from "../../../common/model/redis/failover-timing.js";

/** One coordinator, as the recipient of an agent's lease requests. */
export class LeaseRecipient {
  #requestedMs = -Infinity;
  /** It has responded to the last request, as only the leader does during a rest. */
  #hasResponded = false;

  /** Whether to send it this request. During a rest a follower gets every second one, in case it becomes the leader. */
  claim(isResting: boolean, nowMs: number): boolean {
    if (isResting && !this.#hasResponded && nowMs - this.#requestedMs < TIMING.freshMs) return false;
    this.#requestedMs = nowMs;
    this.#hasResponded = false;
    return true;
  }

  onResponse(): void {
    this.#hasResponded = true;
  }
}
