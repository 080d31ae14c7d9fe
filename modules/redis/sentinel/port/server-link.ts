/** A Sentinel port's own connection to one Redis server. It needs no credentials or TLS, and is idle between checks. */
import { connect } from "node:net";
import type { Socket } from "node:net";

import type { Clock } from "../../../../common/async/clock.js";
import type { HostAndPort } from "../known-clusters.js";

/** A client's query waits at most this long for a connection. */
const WAIT_MS = 200;
const CONNECT_TIMEOUT_MS = 2_000;
/** Node then sends ten probes a second apart, so a partition closes the link within 12 s. */
const KEEP_ALIVE_MS = 2_000;
const PING_EVERY_MS = 1_000;

export class ServerLink {
  readonly #address: HostAndPort;
  readonly #clock: Clock;
  #socket: Socket | null = null;
  #attempt: Promise<void> = Promise.resolve();
  /** `exited`: the server refuses connections after it has accepted one. A firewall that rejects never accepts. */
  #state: "accepted" | "exited" | "unreachable" = "unreachable";
  #ping = { sentMs: -Infinity, isPending: false };

  constructor(address: HostAndPort, clock: Clock) {
    this.#address = address;
    this.#clock = clock;
  }

  /** The result of the last connection attempt. */
  get state(): "accepted" | "exited" | "unreachable" {
    return this.#state;
  }

  /** Connects if necessary. Resolves when `state` is current. */
  open(): Promise<void> {
    if (this.#socket === null) this.#attempt = new Promise((resolve) => this.#connect(resolve));
    return this.#attempt;
  }

  /** Returns for how long the server has not responded. An error reply or a close is a response too. */
  ping(): number {
    const nowMs = this.#clock.monotonicMs();
    if (this.#ping.isPending) return nowMs - this.#ping.sentMs;
    if (this.#socket?.connecting === false && nowMs - this.#ping.sentMs >= PING_EVERY_MS) {
      this.#ping = { sentMs: nowMs, isPending: true };
      this.#socket.write("PING\r\n");
    }
    return 0;
  }

  close(): void {
    this.#socket?.destroy();
  }

  #connect(resolve: () => void): void {
    const { host, port } = this.#address;
    const socket = connect({ host, port, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_MS });
    this.#socket = socket;
    const settle = (state: ServerLink["state"]): void => {
      cancelWait();
      this.#state = state;
      resolve();
    };
    const cancelWait = this.#clock.deadline(WAIT_MS, () => settle("unreachable"));
    const cancelTimeout = this.#clock.deadline(CONNECT_TIMEOUT_MS, () => socket.destroy());
    const onFailure = ({ code }: NodeJS.ErrnoException): void =>
      settle(
        /^ECONN(REFUSED|RESET)$/.test(code ?? "") && this.#state !== "unreachable" ? "exited" : "unreachable",
      );
    const onEnd = (): void => {
      if (this.#socket !== socket) return;
      this.#socket = null;
      this.#ping.isPending = false;
      cancelTimeout();
      settle(this.#state);
    };
    socket.once("error", onFailure).on("error", onEnd).once("end", onEnd).once("close", onEnd);
    socket.on("data", () => (this.#ping.isPending = false));
    socket.once("connect", () => {
      socket.off("error", onFailure);
      cancelTimeout();
      settle("accepted");
    });
  }
}
