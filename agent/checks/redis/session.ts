import type { Clock } from "../../../common/async/clock.js";
import type { Observation } from "../../../common/model/observation.js";
import { CertificateMonitor } from "../certificate.js";
import type { CheckContext, ProbeFinding } from "../check.js";
import { ensureAbortHandler } from "../abort-handler.js";
import { loadEndpoint, type RedisOptions } from "../../../common/redis/endpoint.js";
import { ConnectionError } from "../../../common/redis/resp/connection-error.js";
import { RedisConnectionPool, abandonedError, type BorrowedConnection } from "./connection-pool.js";
import { RedisConnection, type RedisEndpoint } from "../../../common/redis/resp/connection.js";
import { RedisFreshProbe } from "./fresh-probe.js";
import { LocalProcess } from "./local-process.js";
import { parseInfo, type InfoFields } from "../../../common/redis/info-text.js";
import { findingOfError } from "./replies.js";
import { CONNECT_TIMED_OUT, TLS_TIMED_OUT } from "../../../common/model/observation.js";

/** Sends a check's commands on an open connection and evaluates the replies. May reject, but never throws. */
export type RedisProbe = (connection: RedisConnection) => Promise<ProbeFinding>;

/** Shared by both Redis checks: connections, timeouts, probes on new connections, error classification. */
export class RedisSession {
  readonly #clock: Clock;
  readonly #pool: RedisConnectionPool;
  readonly #freshProbe: RedisFreshProbe;
  readonly #certificate: CertificateMonitor;
  readonly #process: LocalProcess;
  readonly #readServerInfo: () => Promise<InfoFields>;
  /** Connect with a minimal handshake, because the server closed a new connection, as Redis proxies do. */
  #useBriefHandshake = false;
  #isClosed = false;

  constructor(
    context: CheckContext,
    options: RedisOptions & { readonly certificate_expiry_days?: number | undefined },
    clock: Clock,
  ) {
    const load = (): Promise<RedisEndpoint> =>
      loadEndpoint(context, options).then((endpoint) => ({ isBrief: this.#useBriefHandshake, ...endpoint }));
    const onRefused = context.onConnectionLost;
    this.#clock = clock;
    this.#certificate = new CertificateMonitor(options.certificate_expiry_days, clock);
    this.#pool = new RedisConnectionPool(() => new RedisConnection(load, onRefused));
    this.#process = new LocalProcess(context.reach);
    // On a short-lived, unnamed connection, because Redis proxies close the connection that sends INFO.
    this.#readServerInfo = async () => {
      const connection = new RedisConnection(
        async () => ({ ...(await load()), isBrief: true }),
        () => undefined,
      );
      const cancel = clock.deadline(context.config.timeoutMs, () => connection.destroy(abandonedError()));
      try {
        await connection.open();
        return parseInfo(String(await connection.send("INFO", ["server"])));
      } finally {
        cancel();
        connection.destroy();
      }
    };
    this.#freshProbe = new RedisFreshProbe({
      createConnection: () => new RedisConnection(load, () => undefined),
      clock,
      timeoutMs: context.config.timeoutMs,
      onRefused,
      onCleanHandshake: () => this.#pool.closeIdleWithWarning(),
    });
  }

  /** Runs the check once. Resolves as soon as `signal` aborts, but leaves the connection open for late replies. */
  run(signal: AbortSignal, probe: RedisProbe): Promise<Observation> {
    const startedAtMs = this.#clock.monotonicMs();
    const borrowed = this.#pool.acquire();
    if (borrowed.isReused) this.#freshProbe.onRun(borrowed.connection);
    else if (!borrowed.connection.isOpen) this.#useBriefHandshake = false;
    // One promise instead of an async chain: most runs are one round trip and a few microseconds of work.
    return new Promise((resolve) => {
      const abort = ensureAbortHandler(signal);
      const settle = (finding: ProbeFinding): void => {
        if (abort.handle === onAbort) abort.handle = null;
        const latencyMs = this.#clock.monotonicMs() - startedAtMs;
        const observation = this.#toObservation(this.#process.reclassify(finding), borrowed, latencyMs);
        resolve(this.#certificate.annotate(observation, this.#freshProbe.certificateEndMs));
      };
      const onAbort = (): void => {
        borrowed.abandon();
        settle(timeoutFinding(borrowed));
      };
      abort.handle = onAbort;
      if (signal.aborted) onAbort();
      this.#probeOn(borrowed, probe).then(
        (finding) => {
          borrowed.release();
          settle(finding);
        },
        (thrown: unknown) => {
          borrowed.release();
          void this.#recover(thrown, borrowed, signal, probe).then(settle);
        },
      );
    });
  }

  /**
   * Finds the process behind a connection that has just responded, so that a later timeout can be recognised as busy.
   * @param fields An INFO reply from that connection, if the check has one.
   */
  identifyProcess(connection: RedisConnection, fields?: InfoFields): void {
    if (connection.isBrief || this.#isClosed) return;
    this.#process.identify(connection, this.#readServerInfo, fields);
  }

  /** Provides a second connection while the first waits for a reply. */
  acquire(): BorrowedConnection {
    return this.#pool.acquire();
  }

  close(): void {
    this.#isClosed = true;
    this.#pool.close();
    this.#freshProbe.close();
  }

  /**
   * Retries after a lost connection, and classifies any other error. A proxy or an idle timeout may have closed a
   * reused connection, and if the server is gone, a refused connection is stronger evidence than a close. A new
   * connection that is closed may have reached a Redis proxy, so it is retried with a minimal handshake. Never rejects.
   */
  async #recover(
    thrown: unknown,
    borrowed: BorrowedConnection,
    signal: AbortSignal,
    probe: RedisProbe,
  ): Promise<ProbeFinding> {
    const isLost =
      thrown instanceof ConnectionError && (thrown.kind === "closed" || thrown.kind === "socket");
    const mayBeStale = isLost && borrowed.isReused;
    const mayBeProxy = isLost && borrowed.connection.isConnected && !this.#useBriefHandshake;
    if ((!mayBeStale && !mayBeProxy) || signal.aborted || this.#isClosed) return findingOfError(thrown);
    this.#useBriefHandshake = !mayBeStale;
    const next = this.#pool.acquire();
    try {
      return await this.#probeOn(next, probe);
    } catch (retryError) {
      // A Redis proxy closes the new connection too.
      if (mayBeStale) return await this.#recover(retryError, { ...next, isReused: false }, signal, probe);
      this.#useBriefHandshake = false;
      return findingOfError(retryError);
    } finally {
      next.release();
    }
  }

  #probeOn({ connection }: BorrowedConnection, probe: RedisProbe): Promise<ProbeFinding> {
    if (connection.isOpen && connection.warning === null) return probe(connection);
    return this.#openAndProbe(connection, probe);
  }

  async #openAndProbe(connection: RedisConnection, probe: RedisProbe): Promise<ProbeFinding> {
    if (!connection.isOpen) {
      await connection.open();
      this.#freshProbe.onOpened(connection);
    }
    const finding = await probe(connection);
    if (connection.warning === null || finding.outcome !== "passed") return finding;
    return { ...finding, warnings: [...(finding.warnings ?? []), connection.warning] };
  }

  #toObservation(finding: ProbeFinding, borrowed: BorrowedConnection, latencyMs: number): Observation {
    // The spread comes last: Node 20 creates a hidden class for every object that starts with one and then adds a key.
    if (finding.outcome !== "passed" || !borrowed.isReused) return { latencyMs, ...finding };
    const { failure, warning } = this.#freshProbe;
    if (failure !== null)
      return { ...failure, latencyMs, ...(finding.facts === undefined ? {} : { facts: finding.facts }) };
    return warning === null
      ? { latencyMs, ...finding }
      : { ...finding, latencyMs, warnings: [...(finding.warnings ?? []), warning] };
  }
}

function timeoutFinding({ connection }: BorrowedConnection): ProbeFinding {
  const detail = connection.isConnected
    ? "connected, but timed out waiting for a response"
    : connection.remoteIp === undefined
      ? CONNECT_TIMED_OUT
      : TLS_TIMED_OUT;
  return { outcome: "failed", reason: "timedOut", detail };
}
