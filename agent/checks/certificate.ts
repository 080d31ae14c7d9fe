import type { Clock } from "../../common/async/clock.js";
import { EXPIRY_FACT, EXPIRY_WARNING_DAYS, isExpiring } from "../../common/model/node-certificate.js";
import type { ExpiryDays } from "../../common/model/node-certificate.js";
import type { Facts, Observation } from "../../common/model/observation.js";
import { counted } from "../../common/text/plural.js";
import { DAY_MS } from "../../common/text/duration.js";

/** How often to reconnect near expiry: an open connection still shows the old certificate after a renewal. */
const RECONNECT_EVERY_MS = 30_000;

/** Adds the expiry of a node's TLS certificate to the observations of one `http`, `tcp` or other TLS check. */
export class CertificateMonitor {
  readonly #expiryDays: ExpiryDays;
  readonly #clock: Clock;
  #expiresAtMs: number | null = null;
  #facts: Facts = {};
  /** Monotonic milliseconds. */
  #reconnectedAtMs: number;

  constructor(days: ExpiryDays | undefined, clock: Clock) {
    this.#expiryDays = days ?? EXPIRY_WARNING_DAYS;
    this.#clock = clock;
    this.#reconnectedAtMs = clock.monotonicMs();
  }

  /** Whether to close idle connections now, to see a renewed certificate. True at most once per interval. */
  claimReconnect(): boolean {
    if (this.#expiresAtMs === null || !isExpiring(this.#expiresAtMs, this.#expiryDays, this.#clock.wallMs()))
      return false;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#reconnectedAtMs < RECONNECT_EVERY_MS) return false;
    this.#reconnectedAtMs = nowMs;
    return true;
  }

  /**
   * Adds the expiry to the observation's facts (node metadata), and warns or degrades the node if it is near.
   * @param expiresAtMs Expiry of the connection's certificate in Unix milliseconds, or null if it has none.
   */
  annotate(observation: Observation, expiresAtMs: number | null): Observation {
    if (expiresAtMs === null) return observation;
    if (expiresAtMs !== this.#expiresAtMs)
      this.#facts = { [EXPIRY_FACT]: new Date(expiresAtMs).toISOString() };
    this.#expiresAtMs = expiresAtMs;
    // Reported facts replace all stored ones. Adding ours to a failure that has none would erase the node's role.
    const hasFacts = observation.outcome === "passed" || observation.facts !== undefined;
    const result = hasFacts
      ? { ...observation, facts: { ...observation.facts, ...this.#facts } }
      : observation;
    const wallMs = this.#clock.wallMs();
    if (result.outcome !== "passed" && result.outcome !== "degraded") return result;
    if (!isExpiring(expiresAtMs, this.#expiryDays, wallMs)) return result;
    const text = expiryText(expiresAtMs, wallMs);
    const isDegraded =
      typeof this.#expiryDays !== "number" && isExpiring(expiresAtMs, this.#expiryDays.degrade, wallMs);
    if (isDegraded && result.outcome === "passed")
      return { ...result, outcome: "degraded", reason: "certificateExpiry", detail: text };
    return { ...result, warnings: [text, ...(result.warnings ?? [])] };
  }
}

function expiryText(expiresAtMs: number, wallMs: number): string {
  const expiresAt = new Date(expiresAtMs).toISOString();
  if (expiresAtMs <= wallMs) return `certificate expired at ${expiresAt}`;
  const days = Math.floor((expiresAtMs - wallMs) / DAY_MS);
  return `certificate expires in ${days === 0 ? "less than a day" : counted(days, "day")}, at ${expiresAt}`;
}
