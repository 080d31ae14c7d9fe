/** Serves HAProxy's agent checks. Source: HAProxy's configuration manual, "agent-check". */
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { systemClock } from "../../common/async/clock.js";
import type { ListenConfig } from "../../common/config/schema/values.js";
import { causedBy } from "../../common/errors.js";
import { closeServer, listenOnPort } from "../../common/net/server-lifecycle.js";
import type { LocalVerdict } from "./local-verdict.js";

/** Longer than any node key. */
const REQUEST_BYTES_MAX = 512;
const REQUEST_TIMEOUT_MS = 2_000;
/** At this limit the oldest connection is closed, so idle clients cannot lock out HAProxy, which never idles. */
const CONNECTIONS_MAX = 256;

/**
 * Responds to a line `CLUSTER/ADDRESS` with the node's local verdict. Clients are not authenticated.
 * @throws ClusterduckError LISTEN_FAILED
 */
export async function serveAgentCheck(
  { host, port }: ListenConfig,
  verdictOf: (nodeKey: string) => LocalVerdict,
): Promise<{ readonly port: number; close(): Promise<void> }> {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    const [oldest] = sockets;
    if (sockets.size >= CONNECTIONS_MAX) oldest?.destroy();
    sockets.add(socket);
    const cancel = systemClock.deadline(REQUEST_TIMEOUT_MS, () => socket.destroy());
    socket.once("close", () => {
      cancel();
      sockets.delete(socket);
    });
    socket.on("error", () => socket.destroy());
    let request = "";
    socket.on("data", (chunk) => {
      request += chunk.toString("latin1");
      const end = request.indexOf("\n");
      if (end >= 0) socket.end(formatResponse(verdictOf(request.slice(0, end).trim())));
      else if (request.length > REQUEST_BYTES_MAX) socket.destroy();
    });
  });
  try {
    return { port: await listenOnPort(server, { host, port }), close: () => closeServer(server, sockets) };
  } catch (cause) {
    const action = `Cannot listen on ${host}:${port} for HAProxy's agent checks`;
    const hint = "Set another address with `agent: {agent_check: HOST:PORT}`";
    throw causedBy(cause, "LISTEN_FAILED", action, hint);
  }
}

/** Sends only up or down. "ready", "drain", "maint" or a weight would undo what coordinators or operators set. */
function formatResponse(verdict: LocalVerdict): string {
  switch (verdict.kind) {
    case "up":
      return "up\n";
    case "down":
      return `down # ${verdict.reason}\n`;
    case "hold":
      return "\n";
  }
}
