import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { createGrpcClient } from "../../../common/grpc/client.js";

/** A coordinator event. `atMs` is its arrival time on this process's `performance.now()` clock. */
export type TimedEvent = {
  readonly type: string;
  readonly cluster: string;
  readonly addr: string;
  /** The new state in a `state` event; otherwise empty. */
  readonly to: string;
  readonly message: string;
  readonly atMs: number;
};

/** Subscribes to a coordinator's events and records them with their arrival times. */
export class EventLog {
  readonly events: TimedEvent[] = [];
  readonly #closing = new AbortController();

  constructor(address: string) {
    void this.#subscribe(address);
  }

  /** The first matching event that arrived at or after `sinceMs`, or null if there is none yet. */
  first(sinceMs: number, matches: (event: TimedEvent) => boolean): TimedEvent | null {
    return this.events.find((event) => event.atMs >= sinceMs && matches(event)) ?? null;
  }

  close(): void {
    this.#closing.abort();
  }

  async #subscribe(address: string): Promise<void> {
    const client = createGrpcClient(ControlService, address);
    try {
      const { signal } = this.#closing;
      for await (const { event } of client.call.watchEvents({ follow: true }, { signal })) {
        const atMs = performance.now();
        if (event === undefined) continue;
        const { type, cluster, addr, message } = event;
        const to = event.data?.["to"];
        this.events.push({ type, cluster, addr, message, to: typeof to === "string" ? to : "", atMs });
      }
    } catch (thrown) {
      if (!this.#closing.signal.aborted) throw thrown;
    } finally {
      client.close();
    }
  }
}
