import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from "node:http";
import { memoizeByObject } from "../../../common/memoize.js";
import { formatAddress } from "../../../common/model/address.js";
import { REFUSED_WRITE_HINT } from "./refused-writes-warning.js";
import { peerIpOf, unmapped } from "../../../common/net/dual-stack.js";
import { isRebindSafeHost } from "../../../common/net/loopback.js";
import { counted } from "../../../common/text/plural.js";
import type { QueryResults } from "./query-results.js";
import type { RefusedWriteLog } from "./refused-writes.js";
import { OFFERED_READS, parseRead, refuse } from "./request.js";
import type { ConsulRead, ConsulRefusal } from "./request.js";
import { describeSelf } from "./self.js";
import type { TokenCheck } from "./tokens.js";
import type { UnsentBodies } from "./unsent-bodies.js";
import { httpClientName } from "../agent/client-tracker.js";
import type { NoteQuery } from "../agent/client-tracker.js";

type Options = {
  readonly id: string;
  readonly datacenter: string;
  readonly checkToken: TokenCheck | null;
  readonly results: QueryResults;
  readonly unsent: UnsentBodies;
  readonly refusedWrites: RefusedWriteLog;
  readonly noteQuery: NoteQuery;
  readonly waitingMax: number;
  readonly hasData: () => boolean;
  readonly hasLeader: () => boolean;
  readonly onFull: (message: string) => void;
};

type Exchange = {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly parameters: URLSearchParams;
};

const NO_DATA = refuse(
  503,
  "This agent has not received the catalog yet. It needs a connection to a coordinator of its own version or newer: see duck-agent status",
);

const prettify = memoizeByObject((compact: Buffer) =>
  Buffer.from(`${JSON.stringify(JSON.parse(compact.toString()), null, 4)}\n`),
);

/** Answers the requests of Consul clients. */
export class ConsulHandler {
  readonly #options: Options;
  #waiting = 0;

  constructor(options: Options) {
    this.#options = options;
  }

  async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { id, datacenter, hasData } = this.#options;
    const [path = "", ...search] = (request.url ?? "").split("?");
    const exchange = { request, response, parameters: new URLSearchParams(search.join("?")) };
    const denial = await this.#authorize(exchange);
    if (request.socket.destroyed) return;
    const read =
      denial ?? this.#refuseWrite(request, path) ?? parseRead(path, exchange.parameters, datacenter);
    if (read.kind === "refusal") return this.#sendRefusal(exchange, read);
    const { localAddress = "", localPort: port = 0 } = request.socket;
    const host = unmapped(localAddress);
    const send = (value: unknown): void => this.#sendJson(exchange, Buffer.from(JSON.stringify(value)));
    if (read.kind === "self") return send(describeSelf({ id, datacenter, host, port }));
    if (read.kind === "datacenters") return send([datacenter]);
    if (!hasData()) return this.#sendRefusal(exchange, NO_DATA);
    if (read.kind === "catalog") return this.#query(exchange, read);
    // Spring marks its application unhealthy without a leader, although discovery needs none. So the agent names itself.
    send(formatAddress({ kind: "tcp", host, port }));
  }

  async #authorize({ request: { headers }, parameters }: Exchange): Promise<ConsulRefusal | null> {
    const { checkToken } = this.#options;
    // A web page that rebinds its domain to this address does not know the token, so a token allows any name.
    if (checkToken === null)
      return isRebindSafeHost(headers.host ?? "")
        ? null
        : refuse(
            403,
            "Permission denied: use the agent's IP address or localhost, or set a token in consul_api",
          );
    const bearer = /^bearer (.*)$/i.exec(headers.authorization ?? "")?.[1];
    const given = [parameters.get("token"), headers["x-consul-token"], bearer].find(Boolean);
    if (typeof given === "string" && (await checkToken(given.trim()))) return null;
    const problem = typeof given === "string" ? "the token is wrong" : "no token was sent";
    return refuse(
      403,
      `Permission denied: ${problem}. Send the token of agent.consul_api in the X-Consul-Token header`,
    );
  }

  #refuseWrite({ method = "", socket }: IncomingMessage, path: string): ConsulRefusal | null {
    if (method === "GET" || method === "HEAD") return null;
    if (method !== "OPTIONS") this.#options.refusedWrites.record({ method, path, client: peerIpOf(socket) });
    return refuse(405, `${method} is not supported. ${REFUSED_WRITE_HINT}. ${OFFERED_READS}`);
  }

  #query(exchange: Exchange, read: Extract<ConsulRead, { kind: "catalog" }>): void {
    const { results, waitingMax, hasLeader, onFull, noteQuery } = this.#options;
    const { socket } = exchange.request;
    const slots = read.index === 0 ? 0 : 1;
    if (this.#waiting + slots > waitingMax) {
      const message = `The limit of ${counted(waitingMax, "blocking query", "blocking queries")} is reached`;
      onFull(message);
      return this.#sendRefusal(exchange, refuse(429, `${message}: try again later`));
    }
    this.#waiting += slots;
    const release = (): void => {
      this.#waiting -= slots;
      socket.off("close", release);
      cancel();
    };
    // On the socket, because a pipelined response that is queued behind another gets no close event.
    socket.once("close", release);
    const cancel = results.watch(read, ({ index, body }) => {
      release();
      if (read.query.service !== null) noteQuery(read.query.service, httpClientName(exchange.request));
      this.#sendJson(exchange, body, {
        "X-Consul-Index": index,
        "X-Consul-KnownLeader": String(hasLeader()),
        // Above 2 seconds, consul-template would repeat each query without `stale`, and get the same response.
        "X-Consul-LastContact": 0,
        "X-Consul-Effective-Consistency": "stale",
        ...(exchange.parameters.has("cached") ? { "X-Cache": "HIT", Age: 0 } : {}),
      });
    });
  }

  #sendJson(exchange: Exchange, compact: Buffer, headers: OutgoingHttpHeaders = {}): void {
    const body = exchange.parameters.has("pretty") ? prettify(compact) : compact;
    this.#send(exchange, 200, body, { "Content-Type": "application/json", ...headers });
  }

  /** Plain text, as in Consul: clients put the body into their error message. */
  #sendRefusal(exchange: Exchange, { status, message }: ConsulRefusal): void {
    this.#send(exchange, status, Buffer.from(`${message}\n`), {
      "Content-Type": "text/plain; charset=utf-8",
      ...(status === 405 ? { Allow: "GET, HEAD" } : {}),
      // These clients must not keep a connection that another client could use.
      ...(status === 403 || status === 429 ? { Connection: "close" } : {}),
    });
  }

  #send({ request, response }: Exchange, status: number, body: Buffer, headers: OutgoingHttpHeaders): void {
    const { socket } = request;
    if (socket.destroyed) return;
    response.writeHead(status, {
      ...headers,
      "Content-Length": body.length,
      "Cache-Control": "no-store",
      "X-Content-Type-Options": "nosniff",
    });
    const release = this.#options.unsent.add(body, socket);
    socket.once("close", release);
    response.end(body, () => {
      socket.off("close", release);
      release();
    });
  }
}
