/** Turns one DNS query into its response: from our zone, from a recursor, or an error. */
import type { Clock } from "../../../common/async/clock.js";
import type { AgentConfig } from "../../../common/config/schema/agent.js";
import { RefusalLog } from "../../../common/grpc/refusal-log.js";
import type { Logger } from "../../../common/logging/logger.js";
import { replyTo } from "./dns-answers.js";
import type { DnsZone } from "./dns-answers.js";
import { DnsClients, UDP_BYTES_MAX } from "./dns-clients.js";
import type { DnsClientKind } from "./dns-clients.js";
import { DnsForwarder } from "./dns-forwarder.js";
import { TCP_BYTES_MAX, UDP_BYTES_MIN, readQuery, writeResponse } from "./dns-message.js";
import type { DnsQuery, DnsReply } from "./dns-message.js";
import { domainOf } from "../agent/service-names.js";

export type DnsResponderOptions = {
  readonly zone: DnsZone;
  readonly config: Pick<AgentConfig, "recursors" | "dnsTrustedClients" | "datacenter" | "dnsConsulDomain">;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type DnsClient = {
  readonly address: string;
  readonly isTcp: boolean;
  /** The largest datagram that this host can send, where that is a limit. */
  readonly datagramBytesMax?: number;
};

export class DnsResponder {
  readonly #zone: DnsZone;
  readonly #config: DnsResponderOptions["config"];
  readonly #clients: DnsClients;
  readonly #forwarder: DnsForwarder | null;
  readonly #log: RefusalLog;
  #hasRefused = false;

  constructor({ zone, config, clock, logger }: DnsResponderOptions) {
    this.#zone = zone;
    this.#config = config;
    this.#clients = new DnsClients(config.dnsTrustedClients, clock);
    this.#log = new RefusalLog(logger, () => clock.monotonicMs());
    this.#forwarder =
      config.recursors.length === 0 ? null : new DnsForwarder(config.recursors, clock, this.#log);
  }

  /** Returns the encoded response, or null if the message is not a query. */
  async respond(
    data: Buffer,
    { address, isTcp, datagramBytesMax = Infinity }: DnsClient,
  ): Promise<Buffer | null> {
    const query = readQuery(data);
    if (query === null) return null;
    const kind = this.#clients.kindOf(address);
    const offeredBytes = query.edns?.udpBytes ?? UDP_BYTES_MIN;
    const bytesMax = isTcp ? TCP_BYTES_MAX : Math.min(offeredBytes, UDP_BYTES_MAX[kind], datagramBytesMax);
    const options = { bytesMax, isTcp, isRecursionAvailable: this.#forwarder !== null && kind === "trusted" };
    try {
      const reply = await this.#reply(query, { address, isTcp, kind }, bytesMax);
      if (Buffer.isBuffer(reply)) return reply;
      const response = writeResponse(query, reply, options);
      if (isTcp) return response;
      const allowed = this.#clients.reserveBytes(kind, {
        queryBytes: data.length,
        responseBytes: response.length,
      });
      if (allowed >= response.length) return response;
      this.#warn("dns.rate_limited", address, "Large UDP responses to untrusted clients are being truncated");
      return writeResponse(query, reply, { ...options, bytesMax: allowed });
    } catch {
      // A node that cannot be encoded must not stop the agent.
      return writeResponse(query, { rcode: "SERVFAIL" }, options);
    }
  }

  close(): void {
    this.#forwarder?.close();
  }

  /** A `Buffer` result is a recursor's response, already encoded. */
  async #reply(
    query: DnsQuery,
    { address, isTcp, kind }: DnsClient & { readonly kind: DnsClientKind },
    bytesMax: number,
  ): Promise<DnsReply | Buffer> {
    const { question, error } = query;
    if (error !== null || question === null) return { rcode: error ?? "FORMERR" };
    const isTransfer = question.type === "AXFR" || question.type === "IXFR";
    if (isTransfer || (question.class !== "IN" && question.class !== "ANY")) return { rcode: "REFUSED" };
    const { datacenter, dnsConsulDomain } = this.#config;
    const domain = domainOf(question.name, dnsConsulDomain);
    if (domain !== null) return replyTo(question, { domain, datacenter }, this.#zone, bytesMax);
    if (this.#forwarder !== null && kind === "trusted")
      return (await this.#forwarder.forward(query, question.bytes, isTcp)) ?? { rcode: "SERVFAIL" };
    if (this.#forwarder === null) this.#logFirstRefusal(address);
    else this.#warn("dns.query_refused", address, "A DNS query from an untrusted client was not forwarded");
    return { rcode: "REFUSED" };
  }

  /** Once only: systemd-resolved sends every name to all its servers, and a refusal does no harm there. */
  #logFirstRefusal(client: string): void {
    if (this.#hasRefused) return;
    this.#hasRefused = true;
    const message = "A DNS query for a name outside .duck was refused";
    const hint =
      "If other lookups on this host fail, set agent.recursors or send only .duck queries to the agent";
    this.#log.warn("no recursors", "dns.query_refused", { client, message, hint });
  }

  /** Throttled by event, not by client, because client addresses can be forged. */
  #warn(event: string, client: string, message: string): void {
    const hint = "If the client is yours, add its network to agent.dns_trusted_clients";
    this.#log.warn(event, event, { client, message, hint });
  }
}
