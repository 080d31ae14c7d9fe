import { connect } from "node:net";

/** One request over a fresh connection. Times are this process's `performance.now()`. */
type Sample = {
  readonly startedMs: number;
  /** The port of the server that responded, or null if the request failed or timed out. */
  readonly server: number | null;
};

export type TrafficOptions = {
  /** The proxy's port. */
  readonly port: number;
  readonly kind: "http" | "redis";
  readonly everyMs: number;
};

const REQUEST_TIMEOUT_MS = 300;
/** Allows for the timeout of a hanging request firing late. */
const SETTLE_SLACK_MS = 200;
const REQUESTS = {
  http: "GET / HTTP/1.0\r\n\r\n",
  redis: "*2\r\n$3\r\nGET\r\n$6\r\nwhoami\r\n",
} as const;

/** A steady stream of requests through a proxy. Each response identifies the server that handled it. */
export class Traffic {
  readonly #options: TrafficOptions;
  readonly #samples: Sample[] = [];
  readonly #timer: NodeJS.Timeout;

  constructor(options: TrafficOptions) {
    this.#options = options;
    this.#timer = setInterval(() => void this.#takeSample(), options.everyMs);
  }

  close(): void {
    clearInterval(this.#timer);
  }

  forget(): void {
    this.#samples.length = 0;
  }

  /** The start of the latest run of requests that neither failed nor reached `faulty`. Null until it spans `goodMs`. */
  avoidsSince(faulty: number, sinceMs: number, goodMs: number): number | null {
    // A hanging request is recorded only at its timeout, so more recent requests cannot be evaluated yet.
    const settledMs = performance.now() - REQUEST_TIMEOUT_MS - SETTLE_SLACK_MS;
    const samples = this.#since(sinceMs).filter(({ startedMs }) => startedMs < settledMs);
    const lastBad = samples.findLastIndex(({ server }) => server === null || server === faulty);
    const firstGood = samples[lastBad + 1];
    const newest = samples.at(-1);
    if (firstGood === undefined || newest === undefined) return null;
    return newest.startedMs - firstGood.startedMs >= goodMs ? firstGood.startedMs : null;
  }

  /** The start of the first request since `sinceMs` that `server` handled, or null if there is none yet. */
  reachesSince(server: number, sinceMs: number): number | null {
    return this.#since(sinceMs).find((sample) => sample.server === server)?.startedMs ?? null;
  }

  #since(sinceMs: number): readonly Sample[] {
    return this.#samples
      .filter(({ startedMs }) => startedMs >= sinceMs)
      .sort((one, other) => one.startedMs - other.startedMs);
  }

  async #takeSample(): Promise<void> {
    const startedMs = performance.now();
    this.#samples.push({ startedMs, server: await this.#request() });
  }

  #request(): Promise<number | null> {
    const { port, kind } = this.#options;
    return new Promise((resolve) => {
      const socket = connect({ host: "127.0.0.1", port, noDelay: true });
      let text = "";
      const settle = (server: number | null): void => {
        clearTimeout(timer);
        socket.destroy();
        resolve(server);
      };
      const timer = setTimeout(() => settle(null), REQUEST_TIMEOUT_MS);
      socket.on("connect", () => socket.write(REQUESTS[kind]));
      socket.on("data", (chunk) => {
        text += chunk.toString("latin1");
        const server = serverIn(text, kind);
        if (server !== null) settle(server);
      });
      socket.on("error", () => settle(null));
      socket.on("close", () => settle(null));
    });
  }
}

function serverIn(text: string, kind: TrafficOptions["kind"]): number | null {
  const pattern = kind === "http" ? /^HTTP\/1\.[01] 200 [^]*\r\n\r\n(\d{4,5})$/ : /^\$\d+\r\n(\d{4,5})\r\n$/;
  const match = pattern.exec(text);
  return match === null ? null : Number(match[1]);
}
