import type { Clock } from "../../../common/async/clock.js";
import { LOGIN_WARNINGS, isLoginFailure } from "../../../common/redis/login-failure.js";
import type { RedisConnection } from "../../../common/redis/resp/connection.js";
import type { ProbeFinding } from "../check.js";
import { findingOfError } from "./replies.js";

/** A probe costs about five times as much as a normal check, so it accompanies only one check in this many. */
export const FRESH_EVERY_RUNS = 30;
/** A warning ends soon after its cause. Not on every run, because such a probe may be a failed login. */
const WARNED_EVERY_RUNS = 5;
/** A single failure may be packet loss. Only an explicit "max clients" error is reported immediately. */
const FAILURES_TO_REPORT = 2;

type FreshProbeFailure = Extract<ProbeFinding, { readonly outcome: "degraded" }>;

type FreshProbeOptions = {
  readonly createConnection: () => RedisConnection;
  readonly clock: Clock;
  readonly timeoutMs: number;
  /** Called when a new connection is refused. */
  readonly onRefused: () => void;
  /** Called when a new connection opens without a handshake warning. */
  readonly onCleanHandshake: () => void;
};

/**
 * Periodically tests whether Redis still accepts new connections, to detect a full backlog, a client limit or a closed
 * listener. Probes run in the background. A failure shows from the next run until a new connection works.
 */
export class RedisFreshProbe {
  readonly #options: FreshProbeOptions;
  #connection: RedisConnection | null = null;
  #runsSinceProbe = 0;
  #failureCount = 0;
  #failure: FreshProbeFailure | null = null;
  #isClosed = false;
  /** The handshake warning of the last probe that reached the server, if any. */
  warning: string | null = null;

  /**
   * When the certificate on the newest connection expires, in Unix milliseconds. After a renewal, existing connections
   * still show the old certificate.
   */
  certificateEndMs: number | null = null;

  constructor(options: FreshProbeOptions) {
    this.#options = options;
  }

  get failure(): FreshProbeFailure | null {
    return this.#failure;
  }

  /** Counts a run and starts a probe if one is due. After a failure, one is due on every run. */
  onRun(reused: Pick<RedisConnection, "warning">): void {
    this.#runsSinceProbe++;
    const everyRuns = (this.warning ?? reused.warning) === null ? FRESH_EVERY_RUNS : WARNED_EVERY_RUNS;
    const isDue = this.#runsSinceProbe >= everyRuns || this.#failureCount > 0;
    if (!isDue || this.#connection !== null || this.#isClosed) return;
    this.#runsSinceProbe = 0;
    void this.#probe();
  }

  /** A run opened a connection itself, so the next probe can wait. */
  onOpened(connection: RedisConnection): void {
    this.certificateEndMs = connection.certificateEndMs;
    this.#runsSinceProbe = 0;
    this.#record(null);
  }

  close(): void {
    this.#isClosed = true;
    this.#connection?.destroy();
  }

  /** Opens and closes one connection, and records the result. Never rejects. */
  async #probe(): Promise<void> {
    const { createConnection, clock, timeoutMs, onCleanHandshake } = this.#options;
    const connection = createConnection();
    this.#connection = connection;
    let timeout: ProbeFinding | undefined;
    const cancel = clock.deadline(timeoutMs, () => {
      const detail = `no response within ${Math.round(timeoutMs)} ms`;
      timeout = { outcome: "failed", reason: "timedOut", detail };
      connection.destroy();
    });
    try {
      // `open()` waits for a reply to the handshake, so it proves that the server responds.
      await connection.open();
      this.warning = connection.warning;
      this.certificateEndMs = connection.certificateEndMs;
      if (this.warning === null) onCleanHandshake();
      this.#record(null);
    } catch (thrown) {
      if (!this.#isClosed) this.#onFailure(timeout ?? findingOfError(thrown));
    } finally {
      cancel();
      connection.destroy();
      this.#connection = null;
    }
  }

  #onFailure(finding: ProbeFinding): void {
    // The check's own connection stays logged in when a password or a certificate changes.
    if (finding.outcome !== "passed" && isLoginFailure(finding))
      this.warning = `${LOGIN_WARNINGS.failed}: ${finding.detail}`;
    // An error such as LOADING or NOAUTH shows that the server accepted the connection.
    const wasAccepted = finding.outcome === "passed" || !CONNECTION_REASONS.has(finding.reason);
    if (wasAccepted) return this.#record(null);
    const { reason, detail } = finding;
    this.#record({ outcome: "degraded", reason, detail: `a new connection failed: ${detail}` });
    if (reason === "refused") this.#options.onRefused();
  }

  #record(failure: FreshProbeFailure | null): void {
    this.#failureCount = failure === null ? 0 : this.#failureCount + 1;
    const isConfirmed = failure?.reason === "connectionLimit" || this.#failureCount >= FAILURES_TO_REPORT;
    this.#failure = isConfirmed ? failure : null;
  }
}

const CONNECTION_REASONS: ReadonlySet<string> = new Set([
  "connectionLimit",
  "timedOut",
  "refused",
  "reset",
  "closed",
  "unreachable",
]);
