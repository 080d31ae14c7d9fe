import type { Clock } from "../common/async/clock.js";
import { DAY_MS, EXPIRY_FACT, EXPIRY_WARNING_DAYS, isExpiring } from "../common/model/node-certificate.js";
import type { ExpiryDays } from "../common/model/node-certificate.js";
import type { Facts, Observation } from "../common/model/observation.js";
import { counted } from "../common/text/plural.js";

/** An open connection keeps showing the old certificate after a renewal. Milliseconds. */
const RECONNECT_EVERY_MS = 30_000;

/** Adds the expiry of a node's TLS certificate to the observations of one check. */
export class CertificateCheck {
  readonly #days: ExpiryDays;
  readonly #clock: Clock;
  #endMs: number | null = null;
  #facts: Facts = {};
  /** Monotonic milliseconds. */
  #reconnectedAtMs: number;

  constructor(days: ExpiryDays | undefined, clock: Clock) {
    this.#days = days ?? EXPIRY_WARNING_DAYS;
    this.#clock = clock;
    this.#reconnectedAtMs = clock.monotonicMs();
  }

  /** Whether the caller must close its idle connections now, so that it sees a renewed certificate. */
  takeReconnect(): boolean {
    if (this.#endMs === null || !isExpiring(this.#endMs, this.#days, this.#clock.wallMs())) return false;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#reconnectedAtMs < RECONNECT_EVERY_MS) return false;
    this.#reconnectedAtMs = nowMs;
    return true;
  }

  /** @param endMs When the connection's certificate expires, in Unix milliseconds. Null: there is none. */
  apply(observation: Observation, endMs: number | null): Observation {
    if (endMs === null) return observation;
    if (endMs !== this.#endMs) this.#facts = { [EXPIRY_FACT]: new Date(endMs).toISOString() };
    this.#endMs = endMs;
    // New facts replace all old ones, so a problem without facts must not erase a node's role.
    const hasFacts = observation.outcome === "passed" || observation.facts !== undefined;
    const seen = hasFacts ? { ...observation, facts: { ...observation.facts, ...this.#facts } } : observation;
    const wallMs = this.#clock.wallMs();
    if (seen.outcome !== "passed" && seen.outcome !== "degraded") return seen;
    if (!isExpiring(endMs, this.#days, wallMs)) return seen;
    const text = expiryText(endMs, wallMs);
    const isDegraded = typeof this.#days !== "number" && isExpiring(endMs, this.#days.degrade, wallMs);
    if (isDegraded && seen.outcome === "passed")
      return { ...seen, outcome: "degraded", reason: "certificateExpiry", detail: text };
    return { ...seen, warnings: [text, ...(seen.warnings ?? [])] };
  }
}

function expiryText(endMs: number, wallMs: number): string {
  const end = new Date(endMs).toISOString();
  if (endMs <= wallMs) return `certificate expired at ${end}`;
  const days = Math.floor((endMs - wallMs) / DAY_MS);
  return `certificate expires in ${days === 0 ? "less than a day" : counted(days, "day")}, at ${end}`;
}
