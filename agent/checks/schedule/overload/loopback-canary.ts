import { connect, createServer, type AddressInfo, type Server, type Socket } from "node:net";
import { afterPendingInput } from "../../../../common/async/deadline.js";

/** Without an echo for this long, the byte counts as lost and the connection is replaced. */
const LOST_MS = 2_000;

export type LoopbackCanary = {
  /** Sends the next byte and returns the last round trip in ms: Infinity if lost, null if not yet known. */
  sample(nowMs: number): number | null;
  close(): void;
};

/**
 * Detects observer overload with an echo server and one connection on loopback: if even that is slow, the timeouts of
 * other checks are unreliable. It serves only its own client and does not keep the process alive.
 */
export function openLoopbackCanary(now: () => number): LoopbackCanary {
  let client: Socket | null = null;
  let sentAtMs: number | null = null;
  let roundTripMs: number | null = null;
  const server: Server = createServer((peer) => {
    peer.unref().setNoDelay(true);
    peer.on("error", () => peer.destroy());
    peer.on("data", (bytes) => (peer.remotePort === client?.localPort ? peer.write(bytes) : peer.destroy()));
  });
  // Failing to listen only disables the canary. It does not indicate overload.
  server.on("error", () => server.close());
  server.listen({ host: "127.0.0.1", port: 0 }).unref();

  function dial(nowMs: number): void {
    const address = server.address() as AddressInfo | null;
    if (address === null) return;
    const socket = connect({ host: "127.0.0.1", port: address.port, noDelay: true }).unref();
    client = socket;
    send(nowMs);
    socket.on("data", () => {
      if (sentAtMs !== null) roundTripMs = now() - sentAtMs;
      sentAtMs = null;
    });
    socket.on("error", () => socket.destroy());
    socket.on("close", () => {
      if (client === socket) client = null;
    });
  }

  function send(nowMs: number): void {
    sentAtMs = nowMs;
    client?.write(".");
  }

  /** Reads pending input first: after a stall the echo is only unread, and a loss makes this observer abstain. */
  function expire(lateSentAtMs: number): void {
    afterPendingInput(() => {
      if (sentAtMs !== lateSentAtMs) return;
      client?.destroy();
      client = null;
      roundTripMs = Infinity;
    });
  }

  return {
    sample(nowMs) {
      if (sentAtMs !== null && nowMs - sentAtMs > LOST_MS) expire(sentAtMs);
      const waitedMs = client !== null && sentAtMs !== null ? nowMs - sentAtMs : 0;
      if (client === null) dial(nowMs);
      else if (sentAtMs === null) send(nowMs);
      return roundTripMs === null ? null : Math.max(roundTripMs, waitedMs);
    },
    close() {
      client?.destroy();
      server.close();
    },
  };
}
