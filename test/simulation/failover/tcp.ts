import type { FailoverNetwork } from "./network.js";

/** The TCP retransmission timeout. It doubles with every attempt. */
const RETRANSMIT_MS = 200;
const RETRANSMIT_MAX_MS = 5_000;

export type TcpOptions = {
  readonly client: string;
  readonly server: string;
  readonly port: "redis" | "coordinator";
  /** A packet of that side was answered with a reset. A side that sends nothing learns nothing. */
  readonly onClientReset: () => void;
  readonly onServerReset: () => void;
};

type Socket = {
  readonly host: string;
  /** The boot of the host that the socket belongs to. Null until the server has accepted the connection. */
  boot: number | null;
  isClosed: boolean;
  readonly onReset: () => void;
};

/** Both directions of a connection. `up` leads to the server, and its first message opens the connection. */
export function connectTcp(
  network: FailoverNetwork,
  options: TcpOptions,
): { readonly up: Pipe; readonly down: Pipe } {
  const boot = network.bootOf(options.client);
  const client = { host: options.client, boot, isClosed: false, onReset: options.onClientReset };
  const server = { host: options.server, boot: null, isClosed: false, onReset: options.onServerReset };
  return {
    up: new Pipe(network, client, server, options.port === "redis"),
    down: new Pipe(network, server, client, false, options.port === "redis"),
  };
}

/** One direction of a TCP connection. Messages arrive in order, however late, unless the sender loses power. */
export class Pipe {
  readonly #network: FailoverNetwork;
  readonly #from: Socket;
  readonly #to: Socket;
  readonly #isToRedis: boolean;
  readonly #isFromRedis: boolean;
  readonly #queue: (() => void)[] = [];
  #tries = 0;
  /** The next message is the SYN-ACK. If the client's firewall rejects it, the client sends its SYN again. */
  #isAccepting: boolean;

  constructor(network: FailoverNetwork, from: Socket, to: Socket, isToRedis: boolean, isFromRedis = false) {
    this.#isAccepting = isFromRedis;
    this.#isFromRedis = isFromRedis;
    this.#network = network;
    this.#from = from;
    this.#to = to;
    this.#isToRedis = isToRedis;
  }

  send(deliver: () => void): void {
    if (this.#queue.push(deliver) > 1) return;
    this.#network.clock.after(this.#network.delayMs(this.#from.host, this.#to.host), this.#flush);
  }

  /** Discards the sender's socket. Messages in flight are lost. */
  close(): void {
    this.#from.isClosed = true;
  }

  readonly #flush = (): void => {
    const network = this.#network;
    const from = this.#from;
    const to = this.#to;
    if (this.#isGone(from)) return;
    const packet = !this.#isToRedis ? "other" : to.boot === null ? "redisConnect" : "redisData";
    const isReset = this.#isGone(to) || network.rejects(from.host, to.host, packet);
    const isResetLost = isReset && !network.isOpen(to.host, from.host, "other");
    const isRetried = isResetLost || (isReset && this.#isAccepting && !this.#isGone(to));
    // Without the client's acknowledgements, Redis soon stops sending too.
    const isBlocked = this.#isToRedis
      ? network.dropsRedis(from.host, to.host)
      : this.#isFromRedis && network.dropsRedis(to.host, from.host);
    if (
      !network.carries(from.host, to.host) ||
      isBlocked ||
      isRetried ||
      network.losesPacket(from.host, to.host)
    ) {
      network.clock.after(Math.min(RETRANSMIT_MAX_MS, RETRANSMIT_MS * 2 ** this.#tries++), this.#flush);
    } else if (isReset) {
      from.isClosed = true;
      network.clock.after(network.delayMs(to.host, from.host), from.onReset);
    } else {
      to.boot ??= network.bootOf(to.host);
      this.#tries = 0;
      this.#isAccepting = false;
      for (const deliver of this.#queue.splice(0)) deliver();
    }
  };

  #isGone({ isClosed, boot, host }: Socket): boolean {
    return isClosed || (boot !== null && boot !== this.#network.bootOf(host));
  }
}
