import type { Clock } from "../../common/async/clock.js";
import type { Observation } from "../../common/model/observation.js";
import { CertificateCheck } from "../certificate.js";
import type { CheckContext } from "../check.js";
import { abortHandlerOf } from "../abort-handler.js";
import { loadEndpoint, type RedisOptions } from "../../redis/endpoint.js";
import { ConnectionError } from "../../redis/resp/connection-error.js";
import { ConnectionPool, gaveUp, type Lease } from "./connection-pool.js";
import { RedisConnection, type RedisEndpoint } from "../../redis/resp/connection.js";
import { FreshProbe } from "./fresh-probe.js";
import { LocalProcess } from "./local-process.js";
import { parseInfo, type InfoFields } from "../../redis/info-text.js";
import { findingOfError, type Finding } from "./replies.js";

/** Asks an open connection and judges the replies. Rejects with what `RedisConnection.send` throws, and never throws itself. */
export type Ask = (connection: RedisConnection) => Promise<Finding>;

/** What both Redis checks have in common: connections, time limit, fresh connections, errors to findings. */
export class RedisSession {
  readonly #clock: Clock;
  readonly #pool: ConnectionPool;
  readonly #fresh: FreshProbe;
  readonly #certificate: CertificateCheck;
  readonly #process: LocalProcess;
  readonly #readServerInfo: () => Promise<InfoFields>;
  /** The service hung up on a new connection, and not on one that asked less. */
  #isBrief = false;
  #isClosed = false;

  constructor(
    context: CheckContext,
    options: RedisOptions & { readonly certificate_expiry_days?: number | undefined },
    clock: Clock,
  ) {
    const load = async (): Promise<RedisEndpoint> => ({
      ...(await loadEndpoint(context, options)),
      isBrief: this.#isBrief,
    });
    const onLost = context.onConnectionLost;
    this.#clock = clock;
    this.#certificate = new CertificateCheck(options.certificate_expiry_days, clock);
    this.#pool = new ConnectionPool(() => new RedisConnection(load, onLost));
    this.#process = new LocalProcess(context.reach);
    // On a short-lived, unnamed connection, because Redis proxies close the connection that sends INFO.
    this.#readServerInfo = async () => {
      const connection = new RedisConnection(
        async () => ({ ...(await load()), isBrief: true }),
        () => undefined,
      );
      const cancel = clock.deadline(context.config.timeoutMs, () => connection.destroy(gaveUp()));
      try {
        await connection.open();
        return parseInfo(String(await connection.send("INFO", ["server"])));
      } finally {
        cancel();
        connection.destroy();
      }
    };
    this.#fresh = new FreshProbe({
      make: () => new RedisConnection(load, () => undefined),
      clock,
      timeoutMs: context.config.timeoutMs,
      onLost,
      onWell: () => this.#pool.renew(),
    });
  }

  /** One run. Settles as soon as `signal` aborts; the replies that are then still due keep their connection. */
  run(signal: AbortSignal, ask: Ask): Promise<Observation> {
    const startedAtMs = this.#clock.monotonicMs();
    const lease = this.#pool.lend();
    if (lease.isReused) this.#fresh.onRun();
    else if (!lease.connection.isOpen) this.#isBrief = false;
    // One promise where each step might be one: most runs are a single round trip of a few microseconds' work.
    return new Promise((resolve) => {
      const abort = abortHandlerOf(signal);
      const settle = (finding: Finding): void => {
        if (abort.handle === onAbort) abort.handle = null;
        const latencyMs = this.#clock.monotonicMs() - startedAtMs;
        const observation = this.#observation(this.#process.explain(finding), lease, latencyMs);
        resolve(this.#certificate.apply(observation, this.#fresh.certificateEndMs));
      };
      const onAbort = (): void => {
        lease.abandon();
        settle(outOfTime(lease));
      };
      abort.handle = onAbort;
      if (signal.aborted) onAbort();
      this.#askOn(lease, ask).then(
        (finding) => {
          lease.release();
          settle(finding);
        },
        (thrown: unknown) => {
          lease.release();
          void this.#explain(thrown, lease, signal, ask).then(settle);
        },
      );
    });
  }

  /**
   * Finds the process behind a connection that has just responded, so that a later timeout can be recognised as busy.
   * @param fields An INFO reply from that connection, if the check has one.
   */
  identify(connection: RedisConnection, fields?: InfoFields): void {
    if (connection.isBrief || this.#isClosed) return;
    this.#process.identify(connection, fields === undefined ? this.#readServerInfo : async () => fields);
  }

  /** A second connection, for looking while the first one waits. */
  lend(): Lease {
    return this.#pool.lend();
  }

  close(): void {
    this.#isClosed = true;
    this.#pool.close();
    this.#fresh.close();
  }

  /**
   * What a failed question says of the service. An old connection may have been closed behind our back, by a
   * proxy or an idle limit. A new one tells, and when the service is gone its refusal is stronger evidence than a
   * close. A new one that is closed may have asked too much. Never rejects.
   */
  async #explain(thrown: unknown, lease: Lease, signal: AbortSignal, ask: Ask): Promise<Finding> {
    const isLost = thrown instanceof ConnectionError && isLoss(thrown);
    const mayBeStale = isLost && lease.isReused;
    const mayBeProxy = isLost && lease.connection.isConnected && !this.#isBrief;
    if ((!mayBeStale && !mayBeProxy) || signal.aborted || this.#isClosed) return findingOfError(thrown);
    this.#isBrief = !mayBeStale;
    const next = this.#pool.lend();
    try {
      return await this.#askOn(next, ask);
    } catch (again) {
      // A proxy hangs up on the new connection, too.
      if (mayBeStale) return await this.#explain(again, { ...next, isReused: false }, signal, ask);
      this.#isBrief = false;
      return findingOfError(again);
    } finally {
      next.release();
    }
  }

  #askOn({ connection }: Lease, ask: Ask): Promise<Finding> {
    if (connection.isOpen && connection.warning === null) return ask(connection);
    return this.#openAndAsk(connection, ask);
  }

  async #openAndAsk(connection: RedisConnection, ask: Ask): Promise<Finding> {
    if (!connection.isOpen) {
      await connection.open();
      this.#fresh.onOpened(connection);
    }
    const finding = await ask(connection);
    if (connection.warning === null || finding.outcome !== "passed") return finding;
    return { ...finding, warnings: [...(finding.warnings ?? []), connection.warning] };
  }

  #observation(finding: Finding, lease: Lease, latencyMs: number): Observation {
    if (finding.outcome !== "passed" || !lease.isReused) return { ...finding, latencyMs };
    const { complaint, warning } = this.#fresh;
    if (complaint !== null)
      return { ...complaint, latencyMs, ...(finding.facts === undefined ? {} : { facts: finding.facts }) };
    return warning === null
      ? { ...finding, latencyMs }
      : { ...finding, latencyMs, warnings: [...(finding.warnings ?? []), warning] };
  }
}

function outOfTime({ connection }: Lease): Finding {
  const detail = connection.isConnected
    ? "connected, but timed out waiting for a response"
    : "timed out while connecting";
  return { outcome: "failed", reason: "timedOut", detail };
}

function isLoss(error: ConnectionError): boolean {
  return error.kind === "closed" || error.kind === "socket";
}
