import { isIP } from "node:net";
import { checkServerIdentity } from "node:tls";
import { create, toBinary } from "@bufbuild/protobuf";
import { Client, connectivityState, credentials, Metadata, type ChannelOptions } from "@grpc/grpc-js";
import { systemClock, type Clock } from "../../common/async/clock.js";
import { grpcOptions, type GrpcOptions } from "../../common/config/checks/grpc.js";
import { silenceGrpcLogs } from "../../common/grpc/silence-logs.js";
import { formatAddress, publicHost, type Address } from "../../common/model/address.js";
import type { Observation } from "../../common/model/observation.js";
import {
  HealthCheckRequestSchema,
  type HealthCheckResponse,
} from "../../proto/gen/grpc/health/v1/health_pb.js";
import { CertificateMonitor } from "./certificate.js";
import type { HealthCheck, CheckContext } from "./check.js";
import { adaptConnector } from "./grpc/connector.js";
import { decodeResponse } from "./grpc/decode-response.js";
import { evaluateCallError, evaluateServingStatus } from "./grpc/grpc-status.js";
import { peekCertificate } from "./grpc/peek-certificate.js";
import { parseOptions } from "./parse-options.js";
import { observationOfError } from "./socket-errors.js";
import { certificateExpiryMs, loadClientTls } from "../../common/tls/client-options.js";

const METHOD = "/grpc.health.v1.Health/Check";
const MAX_MESSAGE_BYTES = 64 * 1024;
/** grpc-js always sends a server name, and Node.js warns about an IP address as that name, or refuses it. */
const PLACEHOLDER_SNI = "clusterduck";

type CallResult = {
  readonly response: HealthCheckResponse;
  /** Unix milliseconds. Null without TLS, and for an unverified certificate, which grpc-js does not expose. */
  readonly certificateEndMs: number | null;
};

/**
 * The `grpc` check: calls the standard health service over a persistent channel. A failed channel is discarded, so that
 * the reconnect backoff of grpc-js never delays the detection of a recovery.
 * @throws ClusterduckError CONFIG_INVALID for invalid options.
 */
export function createGrpcCheck(context: CheckContext, clock: Clock = systemClock): HealthCheck {
  silenceGrpcLogs();
  return new GrpcCheck(context, clock);
}

class GrpcCheck implements HealthCheck {
  readonly #context: CheckContext;
  readonly #clock: Clock;
  readonly #options: GrpcOptions;
  readonly #certificate: CertificateMonitor;
  readonly #clients = new Set<Client>();
  /** A working channel that no run is using. */
  #idle: Client | null = null;
  /** Clients that already have a connectivity watcher. */
  readonly #watched = new WeakSet<Client>();
  /** With `skip_verify`: the expiry that was read when the newest channel opened. Unix milliseconds. */
  #peekedExpiryMs: number | null = null;
  #isClosed = false;

  constructor(context: CheckContext, clock: Clock) {
    this.#context = context;
    this.#clock = clock;
    this.#options = parseOptions(grpcOptions, context.config);
    this.#certificate = new CertificateMonitor(this.#options.certificate_expiry_days, clock);
  }

  async run(signal: AbortSignal): Promise<Observation> {
    const startedAtMs = this.#clock.monotonicMs();
    if (this.#idle !== null && this.#certificate.claimReconnect()) this.#closeClient(this.#idle);
    const reused = this.#idle;
    this.#idle = null;
    let client: Client;
    try {
      client = reused ?? (await this.#open());
    } catch (thrown) {
      return observationOfError(thrown, this.#clock.monotonicMs() - startedAtMs);
    }
    const { service } = this.#options;
    try {
      const { response, certificateEndMs } = await this.#call(client, signal);
      this.#keepOrClose(client);
      if (reused === null && certificateEndMs === null) void this.#readCertificateExpiry();
      const latencyMs = this.#clock.monotonicMs() - startedAtMs;
      return this.#certificate.annotate(
        { ...evaluateServingStatus(response.status, service), latencyMs },
        certificateEndMs ?? this.#peekedExpiryMs,
      );
    } catch (thrown) {
      this.#closeClient(client);
      return { ...evaluateCallError(thrown, service), latencyMs: this.#clock.monotonicMs() - startedAtMs };
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const client of this.#clients) this.#closeClient(client);
  }

  /** Opens a new channel. @throws ClusterduckError CONFIG_UNREADABLE if a TLS file cannot be read. */
  async #open(): Promise<Client> {
    const { address, reach } = this.#context;
    const tls = await loadClientTls(this.#options.tls, address);
    const name = tls?.servername ?? (reach.kind === "tcp" ? reach.host : "");
    const needsPlaceholder = tls !== undefined && isIP(name) !== 0;
    const channelCredentials =
      tls === undefined
        ? credentials.createInsecure()
        : credentials.createSsl(toBuffer(tls.ca), toBuffer(tls.key), toBuffer(tls.cert), {
            rejectUnauthorized: tls.rejectUnauthorized !== false,
            ...(needsPlaceholder && { checkServerIdentity: (_, cert) => checkServerIdentity(name, cert) }),
            ...(tls.checkServerIdentity && { checkServerIdentity: tls.checkServerIdentity }),
          });
    adaptConnector(channelCredentials, this.#options.proxy_protocol);
    const servername = needsPlaceholder ? PLACEHOLDER_SNI : tls?.servername;
    const client = new Client(targetOf(reach), channelCredentials, this.#channelOptions(servername));
    this.#clients.add(client);
    return client;
  }

  /** Runs in the background, so it cannot delay or fail a check. Never rejects. */
  async #readCertificateExpiry(): Promise<void> {
    const { address, reach, config } = this.#context;
    const tls = await loadClientTls(this.#options.tls, address).catch(() => undefined);
    if (tls === undefined || this.#isClosed) return;
    const endMs = await peekCertificate(
      reach,
      tls,
      this.#options.proxy_protocol,
      AbortSignal.timeout(config.timeoutMs),
    );
    this.#peekedExpiryMs = endMs ?? this.#peekedExpiryMs;
  }

  #channelOptions(servername: string | undefined): ChannelOptions {
    return {
      "grpc.default_authority": this.#options.authority ?? authorityOf(this.#context.address),
      ...(servername === undefined ? {} : { "grpc.ssl_target_name_override": servername }),
      // Connect directly to the node and ignore proxy environment variables.
      "grpc.enable_http_proxy": 0,
      "grpc.enable_retries": 0,
      "grpc.service_config_disable_resolution": 1,
      "grpc.use_local_subchannel_pool": 1,
      "grpc.max_receive_message_length": MAX_MESSAGE_BYTES,
    };
  }

  #call(client: Client, signal: AbortSignal): Promise<CallResult> {
    const metadata = new Metadata();
    for (const [key, value] of Object.entries(this.#options.metadata)) metadata.set(key, value);
    return new Promise((resolve, reject) => {
      const call = client.makeUnaryRequest(
        METHOD,
        encodeRequest,
        decodeResponse,
        this.#options.service,
        metadata,
        (error, response) => {
          signal.removeEventListener("abort", onAbort);
          // A status that follows the headers is the server's, unless the connection is gone.
          if (error !== null && !isConnectionLost(client, error.details)) error.metadata.merge(headers);
          if (error !== null) return reject(error);
          if (response === undefined) return reject(new Error("the health service sent no response"));
          const certificateEndMs = certificateExpiryMs(call.getAuthContext()?.sslPeerCertificate);
          resolve({ response, certificateEndMs });
        },
      );
      let headers = new Metadata();
      call.once("metadata", (received) => (headers = received));
      const onAbort = (): void => call.cancel();
      if (signal.aborted) onAbort();
      signal.addEventListener("abort", onAbort, { once: true });
    });
  }

  /** Keeps at most one idle channel, even when runs overlap. */
  #keepOrClose(client: Client): void {
    if (this.#idle !== null || this.#isClosed) return this.#closeClient(client);
    this.#idle = client;
    this.#watch(client);
  }

  /** Calls `onConnectionLost` once if the idle channel loses its connection. */
  #watch(client: Client): void {
    const channel = client.getChannel();
    const state = channel.getConnectivityState(false);
    if (this.#watched.has(client) || state !== connectivityState.READY) return;
    this.#watched.add(client);
    channel.watchConnectivityState(state, Infinity, () => {
      if (this.#idle !== client || this.#isClosed) return;
      this.#closeClient(client);
      this.#context.onConnectionLost();
    });
  }

  #closeClient(client: Client): void {
    if (this.#idle === client) this.#idle = null;
    this.#clients.delete(client);
    client.close();
  }
}

function encodeRequest(service: string): Buffer {
  return Buffer.from(toBinary(HealthCheckRequestSchema, create(HealthCheckRequestSchema, { service })));
}

/** A draining channel is not ready either, so the status must also be one that grpc-js gives a lost connection. */
function isConnectionLost(client: Client, details: string): boolean {
  const isReady = client.getChannel().getConnectivityState(false) === connectivityState.READY;
  return !isReady && /^(Connection dropped|\w+ (ECONNRESET|ETIMEDOUT))$/.test(details);
}

function targetOf(address: Address): string {
  if (address.kind === "unix") return `unix:${address.path}`;
  const family = isIP(address.host);
  return `${family === 4 ? "ipv4" : family === 6 ? "ipv6" : "dns"}:${formatAddress(address)}`;
}

function authorityOf(address: Address): string {
  return address.kind === "unix"
    ? "localhost"
    : formatAddress({ ...address, host: publicHost(address.host) });
}

/** Converts the text of a PEM file to the Buffer that grpc-js expects. */
function toBuffer(material: unknown): Buffer | null {
  return typeof material === "string" ? Buffer.from(material) : null;
}
