/** Serves `agent.pre_stop_socket`. It speaks RESP, because redis-cli is the only client in the official Redis image. */
import { once } from "node:events";
import { chmod, lstat, rm } from "node:fs/promises";
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { causedBy, messageOf } from "../../../common/errors.js";
import { limitConnections } from "../../../common/net/connection-limit.js";
import { probeSocket } from "../../../common/net/dead-sockets.js";
import { closeServer, trackSockets } from "../../../common/net/server-lifecycle.js";
import { createRequestReader } from "../sentinel/request-reader.js";
import { OK, encodeResp } from "../sentinel/resp-value.js";
import type { RespValue } from "../sentinel/resp-value.js";
import { PRE_STOP_TIMEOUT, parsePreStopQuery } from "./query.js";

/** `signal` aborts when the client disconnects. */
type StopHandler = (timeoutMs: number, signal: AbortSignal) => Promise<string>;

/** Linux truncates a longer socket path. */
const PATH_BYTES_MAX = 107;
/** A hook sends two short commands. The limit bounds the queued commands and unread replies of a connection. */
const CONNECTION_BYTES_MAX = 64 * 1024;

/** @throws ClusterduckError LISTEN_FAILED */
export async function servePreStopSocket(
  path: string,
  onStop: StopHandler,
): Promise<{ close(): Promise<void> }> {
  const server = createServer((socket) => serveClient(socket, onStop));
  const sockets = trackSockets(server);
  limitConnections(server, { isLoopback: true });
  try {
    if (Buffer.byteLength(path) > PATH_BYTES_MAX) throw new Error(`the path exceeds ${PATH_BYTES_MAX} bytes`);
    // A killed agent leaves its socket behind.
    if ((await probeSocket(path)) === "ECONNREFUSED" && (await lstat(path)).isSocket()) await rm(path);
    await once(server.listen(path), "listening");
    await chmod(path, 0o660);
  } catch (cause) {
    server.close();
    const hint =
      "Set agent.pre_stop_socket to an unused path in an existing directory that the agent can write to";
    throw causedBy(cause, "LISTEN_FAILED", `Cannot listen on "${path}"`, hint);
  }
  return { close: () => closeServer(server, sockets) };
}

function serveClient(socket: Socket, onStop: StopHandler): void {
  const read = createRequestReader();
  const closed = new AbortController();
  let replied = Promise.resolve();
  socket.on("error", () => undefined).once("close", () => closed.abort());
  socket.on("data", (bytes: Buffer) => {
    const { commands, problem } = read(bytes);
    if (problem !== null || socket.bytesRead > CONNECTION_BYTES_MAX) return void socket.destroy();
    for (const command of commands)
      replied = replied.then(async () => {
        if (!closed.signal.aborted)
          socket.write(encodeResp(await execute(command, onStop, closed.signal), 2));
      });
  });
}

async function execute(
  [name = "", timeout = PRE_STOP_TIMEOUT, ...extra]: readonly string[],
  onStop: StopHandler,
  signal: AbortSignal,
): Promise<RespValue> {
  // redis-cli sends the password in REDISCLI_AUTH to every server. The socket's file mode controls access.
  if (name.toUpperCase() === "AUTH") return OK;
  if (name.toUpperCase() !== "PRE-STOP" || extra.length > 0)
    return { error: "ERR This socket accepts only PRE-STOP [timeout], such as PRE-STOP 20s" };
  try {
    return await onStop(parsePreStopQuery(new URLSearchParams({ timeout })).timeoutMs, signal);
  } catch (thrown) {
    return { error: `ERR ${messageOf(thrown)}` };
  }
}
