/** A Sentinel port's own connection to one Redis server. It needs no credentials or TLS, and is idle between checks. */
import { connect } from "node:net";
import type { Socket } from "node:net";

import type { Clock } from "../../../../common/async/clock.js";
import { raceDeadline } from "../../../../common/async/deadline.js";
import type { HostAndPort } from "../known-clusters.js";

/** A client's query waits at most this long for a connection, and again for a response. */
const WAIT_MS = 200;
const CONNECT_TIMEOUT_MS = 2_000;
/** Node then sends ten probes a second apart, so a partition closes the link within 12 s. */
const KEEP_ALIVE_MS = 2_000;
const PROBE_EVERY_MS = 1_000;
/** After a partition, TCP can take two minutes to retransmit a request. A new connection does not wait for that. */
const RECONNECT_AFTER_MS = 5_000;
const LINKED_REPLICA = /^\*5\r\n\$5\r\nslave\r\n.*\r\nconnected\r\n/s;

/** `answered` resolves after WAIT_MS at the latest. */
type Request = { readonly sentMs: number; readonly answered: Promise<void>; readonly resolve: () => void };

export class ServerLink {
  readonly #address: HostAndPort;
  readonly #clock: Clock;
  #socket: Socket | null = null;
  #attempt: Promise<void> = Promise.resolve();
  /** `exited`: the server refuses connections after it has accepted one. A firewall that rejects never accepts. */
  #state: "accepted" | "exited" | "unreachable" = "unreachable";
  #request: Request | null = null;
  #silentSinceMs: number | null = null;
  #replicaAtMs = -Infinity;

  constructor(address: HostAndPort, clock: Clock) {
    this.#address = address;
    this.#clock = clock;
  }

  /** The result of the last connection attempt. */
  get state(): "accepted" | "exited" | "unreachable" {
    return this.#state;
  }

  /** For how long the server has not responded to `probe`. An error reply or a close is a response too. */
  get silentMs(): number {
    return this.#silentSinceMs === null ? 0 : this.#clock.monotonicMs() - this.#silentSinceMs;
  }

  /** The time of the last response, if that showed a replica with a link. A server with a password never shows it. */
  get replicaAtMs(): number {
    return this.#replicaAtMs;
  }

  /** Connects if necessary. Resolves when `state` is current. */
  open(): Promise<void> {
    if (this.#socket === null) this.#attempt = new Promise((resolve) => this.#connect(resolve));
    return this.#attempt;
  }

  /** Like `open`, but also requests the server's role. */
  async probe(): Promise<void> {
    const clock = this.#clock;
    const ageMs = (): number => clock.monotonicMs() - (this.#request?.sentMs ?? -Infinity);
    if (this.#request !== null && this.#silentSinceMs !== null && ageMs() > RECONNECT_AFTER_MS) {
      this.#socket?.destroy();
      [this.#socket, this.#request] = [null, null];
    }
    await this.open();
    const isDue = this.#request === null || (this.#silentSinceMs === null && ageMs() >= PROBE_EVERY_MS);
    if (isDue && this.#socket?.connecting === false) {
      let resolve = (): void => undefined;
      const answered = raceDeadline(clock, WAIT_MS, new Promise<void>((done) => (resolve = done)), undefined);
      this.#request = { sentMs: clock.monotonicMs(), answered, resolve };
      this.#silentSinceMs ??= this.#request.sentMs;
      this.#socket.write("ROLE\r\n");
    }
    await this.#request?.answered;
  }

  close(): void {
    this.#socket?.destroy();
  }

  #onResponse(text: string): void {
    this.#silentSinceMs = null;
    this.#replicaAtMs = LINKED_REPLICA.test(text) ? this.#clock.monotonicMs() : -Infinity;
    this.#request?.resolve();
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
      this.#onResponse("");
      cancelTimeout();
      settle(this.#state);
    };
    socket.once("error", onFailure).on("error", onEnd).once("end", onEnd).once("close", onEnd);
    socket.on("data", (bytes) => this.#onResponse(String(bytes)));
    socket.once("connect", () => {
      socket.off("error", onFailure);
      cancelTimeout();
      settle("accepted");
    });
  }
}
