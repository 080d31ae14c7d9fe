import { once } from "node:events";
import { Agent, get } from "node:http";
import type { IncomingMessage } from "node:http";
import { text } from "node:stream/consumers";

export type QueryResponse = {
  readonly body: string;
  /** When the body was complete, on the `performance.now()` clock. */
  readonly atMs: number;
};

/** A client that keeps one blocking query of Consul's API waiting, and repeats it after each response. */
export class BlockingQuery {
  /** Null before the first response. */
  latest: QueryResponse | null = null;
  readonly #agent = new Agent({ keepAlive: true });
  #isClosed = false;

  /** A failed request is an unhandled rejection, which ends the benchmark. @param url Must have a query string. */
  constructor(url: string) {
    this.#repeat(url).catch((thrown: unknown) => {
      if (!this.#isClosed) throw thrown;
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#agent.destroy();
  }

  async #repeat(url: string): Promise<void> {
    let index = "0";
    while (!this.#isClosed) {
      const request = get(`${url}&index=${index}`, { agent: this.#agent });
      const [response] = (await once(request, "response")) as [IncomingMessage];
      const body = await text(response);
      if (response.statusCode !== 200) throw new Error(`${url} returned ${response.statusCode}: ${body}`);
      // Consul may also respond when nothing has changed.
      if (body !== this.latest?.body) this.latest = { body, atMs: performance.now() };
      index = String(response.headers["x-consul-index"]);
    }
  }
}
