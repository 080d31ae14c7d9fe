import { httpOptions } from "../../../common/config/checks/http.js";
import type { HttpOptions } from "../../../common/config/checks/http.js";
import { systemClock } from "../../../common/async/clock.js";
import type { Clock } from "../../../common/async/clock.js";
import { memoizeByObject } from "../../../common/memoize.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Facts, Observation, ReportedRole } from "../../../common/model/observation.js";
import { counted } from "../../../common/text/plural.js";
import type { HealthCheck, CheckContext } from "../check.js";
import { CertificateMonitor } from "../certificate.js";
import { parseOptions } from "../parse-options.js";
import { withRole } from "../reported-role.js";
import { createAuthorization } from "./authorization.js";
import type { AuthorizationSource } from "./authorization.js";
import type { HttpConnection, HttpRequest } from "./connection.js";
import { HttpConnectionPool } from "./connection-pool.js";
import { dial } from "./dial.js";
import type { BodyLimits, ExchangeResult } from "./exchange.js";
import { countRun, finishFreshProbe, initialFreshProbe, evaluateFreshProbe } from "./fresh-probe.js";
import type { FreshProbeResult, FreshProbeState } from "./fresh-probe.js";
import { isClosedByPeer, observationOfHttpError } from "./http-errors.js";
import { compileExpectation, evaluateResponse, toHttpObservation } from "./expectation.js";
import type { HttpExpectation } from "./expectation.js";
import {
  blocksOtherClients,
  onOnlyConnection,
  onSecondConnection,
  probeTimeoutMs,
  UNTESTED_CAPACITY,
} from "./connection-capacity.js";
import { queryRole } from "./query-role.js";
import { connectAddressOf, redirectedTarget, httpTargetOf, withPort } from "./target.js";
import type { HttpTarget } from "./target.js";
import { CONNECT_TIMED_OUT, TLS_TIMED_OUT } from "../../../common/model/observation.js";

/**
 * The `http` check: sends a request over a persistent connection, and periodically also over a new one
 * (fresh-probe.ts). @throws ClusterduckError CONFIG_INVALID
 */
export function createHttpCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  return new HttpCheck(context, parseOptions(httpOptions, context.config), clock);
}

const sharedExpectation = memoizeByObject<HttpOptions, HttpExpectation>(compileExpectation);

type RunDetails = {
  readonly startMs: number;
  readonly fresh: FreshProbeResult;
  readonly role: ReportedRole | null;
  readonly latencyMs: number;
};

class HttpCheck implements HealthCheck {
  readonly #options: HttpOptions;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #target: HttpTarget;
  readonly #expectation: HttpExpectation;
  readonly #authorization: AuthorizationSource;
  readonly #request: HttpRequest;
  readonly #limits: BodyLimits;
  readonly #pool: HttpConnectionPool;
  #freshProbe: FreshProbeState;
  #capacity = UNTESTED_CAPACITY;
  readonly #certificate: CertificateMonitor;
  #lastHandshakeMs = -Infinity;
  #cachedStatus = 0;
  #cachedFacts: Facts = {};

  constructor(context: CheckContext, options: HttpOptions, clock: Clock) {
    const { address, node, config, onConnectionLost } = context;
    this.#options = options;
    this.#clock = clock;
    this.#timeoutMs = config.timeoutMs;
    const url = options.roles?.primary ?? options.url;
    const target = httpTargetOf(url, options.tls, withPort(address, options.port));
    const connectAddress = withPort(connectAddressOf(url, context.reach), options.port);
    this.#target = target;
    this.#expectation = sharedExpectation(options);
    this.#authorization = createAuthorization(options, clock);
    const headers = headersOf(options, target);
    this.#request = { method: options.method, path: target.path, headers, body: options.body ?? null };
    const { body, maxBodyBytes } = this.#expectation;
    this.#limits = { isBodyWanted: body !== null, maxBodyBytes };
    const version = options.http_version;
    const alpn = version === "1.1" ? ["http/1.1"] : version === "2" ? ["h2"] : ["h2", "http/1.1"];
    this.#pool = new HttpConnectionPool(
      {
        isTls: target.isTls,
        version,
        clock,
        dial: (signal, onBytes) =>
          dial(
            {
              address: connectAddress,
              target,
              tls: options.tls,
              proxyProtocol: options.proxy_protocol,
              alpn,
              onHandshake: () => (this.#lastHandshakeMs = clock.monotonicMs()),
            },
            signal,
            onBytes,
          ),
      },
      onConnectionLost,
    );
    this.#certificate = new CertificateMonitor(options.certificate_expiry_days, clock);
    this.#freshProbe = initialFreshProbe(options.fresh_every, nodeKey(node));
  }

  async run(signal: AbortSignal): Promise<Observation> {
    const every = this.#options.fresh_every;
    // With a new connection for every run, fresh probes are unnecessary.
    if (every === 1 || blocksOtherClients(this.#capacity)) return this.#checkWithoutKeepAlive(signal);
    const { probe, isDue } = countRun(this.#freshProbe, every);
    // In place, so that no new object lives until the next run.
    Object.assign(this.#freshProbe, probe);
    if (this.#certificate.claimReconnect()) this.#pool.dropIdle();
    const connection = this.#pool.acquire();
    const connectsBefore = connection.connectCount;
    // If this run opens a connection anyway, it serves as the probe.
    if (isDue && connection.responseCount > 0) void this.#runFreshProbe();
    else if (isDue) this.#freshProbe = { ...probe, isInFlight: false };
    const observation = await this.#checkOn(connection, signal);
    if (connection.connectCount !== connectsBefore)
      this.#capacity = onOnlyConnection(this.#capacity, observation);
    if (this.#capacity.isYielding) this.#pool.drop(connection);
    else this.#pool.release(connection);
    // We now hold an idle connection. Test immediately whether it blocks other clients: the next run may be far off.
    const isUntested = every > 0 && !this.#capacity.isProven && !this.#capacity.isYielding;
    if (isUntested && this.#pool.hasIdle && !this.#freshProbe.isInFlight) {
      this.#freshProbe = { ...this.#freshProbe, isInFlight: true };
      void this.#runFreshProbe(observation.latencyMs);
    }
    return observation;
  }

  get isConnectionless(): boolean {
    return !this.#pool.reportsLoss;
  }

  close(): void {
    this.#pool.close();
  }

  async #checkWithoutKeepAlive(signal: AbortSignal): Promise<Observation> {
    const connection = this.#pool.create();
    const observation = await this.#checkOn(connection, signal);
    this.#pool.drop(connection);
    if (!blocksOtherClients(this.#capacity) || observation.outcome !== "passed") return observation;
    return { ...observation, warnings: [...(observation.warnings ?? []), NO_CAPACITY_WARNING] };
  }

  /** Probes in the background with its own timeout. A working connection replaces the oldest idle one. */
  async #runFreshProbe(latencyMs = this.#timeoutMs): Promise<void> {
    const connection = this.#pool.create();
    const timeout = new AbortController();
    const cancel = this.#clock.deadline(probeTimeoutMs(this.#capacity, latencyMs, this.#timeoutMs), () =>
      timeout.abort(),
    );
    let isConnected = true;
    const observation = await this.#checkOn(connection, timeout.signal, () => (isConnected = false));
    cancel();
    this.#freshProbe = finishFreshProbe(this.#freshProbe, observation);
    // The result shows spare capacity only if we still hold another connection.
    if (this.#pool.hasIdle) this.#capacity = onSecondConnection(this.#capacity, observation, isConnected);
    if (this.#capacity.isYielding) this.#pool.dropIdle();
    if (observation.outcome === "passed" || observation.outcome === "degraded")
      this.#pool.replaceOldestIdle(connection);
    else this.#pool.drop(connection);
  }

  async #checkOn(
    connection: HttpConnection,
    signal: AbortSignal,
    onConnectTimeout?: () => void,
  ): Promise<Observation> {
    const startMs = this.#clock.monotonicMs();
    const elapsedMs = () => this.#clock.monotonicMs() - startMs;
    let request = this.#request;
    try {
      const authorization = this.#authorization();
      const value = typeof authorization === "object" ? await authorization : authorization;
      if (value !== undefined)
        request = { ...request, headers: { authorization: value, ...request.headers } };
    } catch (thrown) {
      return observationOfHttpError(thrown, elapsedMs());
    }
    const connectsBefore = connection.connectCount;
    const { roles } = this.#options;
    const { result, role } =
      roles === undefined
        ? { result: await this.#send(connection, request, signal), role: null }
        : await queryRole(roles, this.#expectation, (path) =>
            this.#send(connection, { ...request, path }, signal),
          );
    if (result.kind === "aborted" && result.phase === "connecting") onConnectTimeout?.();
    // Earlier failed probes do not count against a run that made a new connection itself.
    const isNewConnection = connection.connectCount !== connectsBefore;
    const fresh = isNewConnection ? NO_PROBE_FAILURE : evaluateFreshProbe(this.#freshProbe);
    const observation = this.#observe(result, connection, { fresh, role, startMs, latencyMs: elapsedMs() });
    // A working new connection clears those failures.
    if (isNewConnection && this.#freshProbe.lastFailure !== null && observation.outcome !== "failed") {
      this.#freshProbe = finishFreshProbe(this.#freshProbe, observation);
    }
    return role === null ? observation : withRole(observation, role);
  }

  async #send(
    connection: HttpConnection,
    request: HttpRequest,
    signal: AbortSignal,
  ): Promise<ExchangeResult> {
    const result = await this.#sendOnce(connection, request, signal);
    return isKeepAliveRace(result, connection) ? this.#sendOnce(connection, request, signal) : result;
  }

  /** Sends the request and follows redirects on the same node. */
  #sendOnce(connection: HttpConnection, request: HttpRequest, signal: AbortSignal): Promise<ExchangeResult> {
    if (this.#options.redirects === 0) return connection.exchange(request, this.#limits, signal);
    return this.#sendWithRedirects(connection, request, signal);
  }

  async #sendWithRedirects(
    connection: HttpConnection,
    first: HttpRequest,
    signal: AbortSignal,
  ): Promise<ExchangeResult> {
    const { redirects } = this.#options;
    let request = first;
    let target = { ...this.#target, path: first.path };
    for (let followed = 0; ; followed++) {
      const exchange = await connection.exchange(request, this.#limits, signal);
      if (exchange.kind !== "answered" || followed >= redirects) return exchange;
      const { status, location } = exchange.head;
      if (!REDIRECT_STATUSES.includes(status) || location === null) return exchange;
      const next = redirectedTarget(target, location);
      if (next === null) return exchange;
      target = next;
      request = redirectedRequest(request, status, next.path);
    }
  }

  /** The status as `facts` (node metadata). Reusing the object saves thousands of allocations per second. */
  #factsOf(status: number): Facts {
    if (status !== this.#cachedStatus) {
      this.#cachedStatus = status;
      this.#cachedFacts = { status: String(status) };
    }
    return this.#cachedFacts;
  }

  #observe(
    result: ExchangeResult,
    connection: HttpConnection,
    { fresh, role, startMs, latencyMs }: RunDetails,
  ): Observation {
    if (result.kind === "aborted") {
      const isInHandshake = result.phase === "connecting" && this.#lastHandshakeMs >= startMs;
      const detail = isInHandshake ? TLS_TIMED_OUT : DETAIL_OF_PHASE[result.phase](result.bytesRead);
      return { outcome: "failed", reason: "timedOut", detail, latencyMs };
    }
    if (result.kind === "broken") return observationOfHttpError(result.error, latencyMs);
    const evaluation = evaluateResponse(result, this.#expectation, this.#target.path);
    const facts = this.#factsOf(result.head.status);
    if (role === "none" && evaluation.outcome === "failed") {
      const detail = `neither primary nor replica: ${evaluation.detail}`;
      return { ...evaluation, detail, latencyMs, facts };
    }
    const isFailedByProbe = evaluation.outcome !== "failed" && fresh.kind === "failed";
    const observation = toHttpObservation(isFailedByProbe ? { ...fresh, outcome: "failed" } : evaluation, {
      latencyMs,
      slowMs: this.#options.slow,
      warnings: fresh.kind === "warn" ? [fresh.text] : [],
      degradation: fresh.kind === "degraded" ? { reason: fresh.reason, detail: fresh.detail } : null,
      facts,
    });
    return this.#certificate.annotate(observation, connection.certificateEndMs);
  }
}

const NO_CAPACITY_WARNING =
  "the server handles no other client while the health check keeps a connection open, so each check now uses a new connection. Set fresh_every: 1 to remove this warning";
const NO_PROBE_FAILURE: FreshProbeResult = { kind: "nothing" };

const DETAIL_OF_PHASE = {
  connecting: () => CONNECT_TIMED_OUT,
  waiting: () => "connected, but timed out waiting for a response",
  reading: (bytes: number) => `timed out after ${counted(bytes, "byte")} of the response body`,
} as const;

/**
 * The server closed an idle connection just as we used it. RFC 9112, section 9.3 allows that, and it says nothing about
 * the node's health, so the run retries once on a new connection.
 */
function isKeepAliveRace(result: ExchangeResult, connection: HttpConnection): boolean {
  return (
    result.kind === "broken" &&
    !result.hasResponseStarted &&
    connection.responseCount > 0 &&
    !connection.isClosed &&
    isClosedByPeer(result.error)
  );
}

const REDIRECT_STATUSES = [301, 302, 303, 307, 308];

/** Like a browser, switches to GET without a body after a 303, or after a 301 or 302 in response to POST. */
function redirectedRequest(request: HttpRequest, status: number, path: string): HttpRequest {
  const becomesGet = status === 303 ? request.method !== "HEAD" : status <= 302 && request.method === "POST";
  return becomesGet ? { ...request, path, method: "GET", body: null } : { ...request, path };
}

function headersOf(options: HttpOptions, target: HttpTarget): Readonly<Record<string, string>> {
  const headers: Record<string, string> = { host: target.host, "user-agent": "clusterduck", accept: "*/*" };
  for (const [name, value] of Object.entries(options.headers)) headers[name.toLowerCase()] = value;
  return headers;
}
