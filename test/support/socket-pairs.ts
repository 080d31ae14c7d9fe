import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { HealthCheck } from "../../agent/checks/check.js";
import type { Observation } from "../../common/model/observation.js";

/** Both ends of a Unix socket connection in this process. The check reads `near`, and the test writes to `far`. */
export type SocketPair = { readonly near: Socket; readonly far: Socket };

/**
 * Opens connections on which the test itself acts as the service: data written to `far` is in the buffer of `near` when
 * the write returns. A service in another process would respond late on a busy machine, and really fail its check.
 */
export async function openSocketPairs(
  count: number,
): Promise<{ lines: readonly SocketPair[]; close: () => void }> {
  const server = createServer({ allowHalfOpen: true });
  server.listen(join(tmpdir(), `clusterduck-lines-${process.pid}.sock`));
  await once(server, "listening");
  const lines: SocketPair[] = [];
  const close = (): void => {
    for (const { near, far } of lines) for (const end of [near, far]) end.destroy();
    server.close();
  };
  for (let index = 0; index < count; index++) {
    const accepted = once(server, "connection");
    const near = connect(server.address() as string);
    const [far] = (await accepted) as [Socket];
    lines.push({ near: near.resume(), far: far.resume() });
  }
  return { lines, close };
}

/** Observes the check runs on a set of socket pairs. */
export type SocketCheckSpy = {
  /** Called when a check starts waiting for a reply. */
  readonly onAsked: (pair: SocketPair) => void;
  /** The number of runs that were aborted before their reply was read. */
  aborted: number;
};

/**
 * A check that waits for data or end-of-stream on its socket. A second run while the reply is overdue is inconclusive,
 * because its success would hide a false timeout of the first.
 */
export function socketPairCheck(
  pair: SocketPair,
  replyEvent: "data" | "end",
  spy: SocketCheckSpy,
): HealthCheck {
  let isWaiting = false;
  return {
    run: (signal) => {
      if (isWaiting) return Promise.resolve(BUSY);
      isWaiting = true;
      return new Promise<Observation>((resolve) => {
        const startedMs = performance.now();
        const finish = (observation: Observation): void => {
          isWaiting = false;
          pair.near.off(replyEvent, onReply);
          signal.removeEventListener("abort", onAbort);
          resolve(observation);
        };
        const onReply = (): void => finish({ outcome: "passed", latencyMs: performance.now() - startedMs });
        const onAbort = (): void => {
          spy.aborted += 1;
          finish({ outcome: "failed", reason: "closed", detail: "given up", latencyMs: 0 });
        };
        pair.near.once(replyEvent, onReply);
        signal.addEventListener("abort", onAbort);
        spy.onAsked(pair);
      });
    },
    close: () => void pair.near.destroy(),
  };
}

const BUSY: Observation = {
  outcome: "inconclusive",
  reason: "slow",
  detail: "the line is in use",
  latencyMs: 0,
};
