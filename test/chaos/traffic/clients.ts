/** Sends the same requests to every proxy at a fixed rate, whether or not earlier ones have finished. Half of them are POST. */
import { connect } from "node:net";

import { Dice } from "../dice.js";
import { portOf } from "./configs.js";
import type { ClientRequest } from "./history.js";
import { PROXIES, REQUESTS_PER_SECOND } from "./schedule.js";
import type { Proxy } from "./schedule.js";

/** Longer than the proxies' connect timeout, so that their passive checks see that failure. */
const TIMEOUT_MS = 6_000;
const INTERVAL_MS = 1_000 / REQUESTS_PER_SECOND;
const POISON_SHARE = 0.15;

type Reply = Pick<ClientRequest, "outcome" | "server" | "durationMs">;
export type ClientConditions = {
  readonly isPaused: boolean;
  readonly isPoisoning: boolean;
  readonly hasAgent: boolean;
};

export class TrafficClients {
  /** `sentMs` is wall time. */
  readonly requests: ClientRequest[] = [];
  readonly #timer: NodeJS.Timeout;

  constructor(ip: string, seed: number, conditions: () => ClientConditions) {
    const dice = new Dice(seed);
    const sendRound = (): void => {
      const { isPaused, isPoisoning, hasAgent } = conditions();
      if (isPaused) return;
      const [method, sentMs] = [dice.pick(["GET", "POST"]), Date.now()];
      for (const proxy of PROXIES) {
        const request = { proxy, sentMs, hasAgent, outcome: "unfinished", server: null, durationMs: 0 };
        this.requests.push(request);
        void send(ip, proxy, `${method} /work/${proxy}`).then((reply) => Object.assign(request, reply));
      }
      if (isPoisoning && dice.chance(POISON_SHARE))
        for (const proxy of PROXIES) void send(ip, proxy, "GET /drop");
    };
    let dueMs = performance.now();
    this.#timer = setInterval(() => {
      // Timers drift, so late rounds are made up, but not so many that the burst overloads a server.
      dueMs = Math.max(dueMs, performance.now() - 2 * INTERVAL_MS);
      for (; dueMs <= performance.now(); dueMs += INTERVAL_MS) sendRound();
    }, INTERVAL_MS);
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}

/** Uses a bare socket, which takes less CPU time from the programs under test than Node's HTTP client. */
function send(ip: string, proxy: Proxy, line: string): Promise<Reply> {
  const startedMs = performance.now();
  const rest = line.startsWith("POST") ? "Content-Length: 1\r\n\r\nx" : "\r\n";
  return new Promise((resolve) => {
    let text = "";
    const socket = connect({ host: ip, port: portOf(proxy), timeout: TIMEOUT_MS });
    const finish = (outcome: string): void => {
      resolve({
        outcome,
        server: /^x-server: (\w+)/im.exec(text)?.[1] ?? null,
        durationMs: performance.now() - startedMs,
      });
      socket.destroy();
    };
    socket.on("data", (chunk: Buffer) => {
      text += chunk.toString("latin1");
      if (text.includes("\r\n\r\n")) finish(text.split(" ", 2)[1] ?? "malformed");
    });
    socket.on("timeout", () => finish("timeout"));
    socket.on("end", () => finish("closed"));
    socket.on("error", ({ code }: NodeJS.ErrnoException) => finish(code ?? "error"));
    socket.write(`${line} HTTP/1.1\r\nHost: shop.test\r\nConnection: close\r\n${rest}`);
  });
}
