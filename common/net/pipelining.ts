import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";

/** The limit of pipelined HTTP requests per connection. Node.js has none. */
const UNANSWERED_MAX = 4;

const unanswered = new WeakMap<Socket, number>();

/** Counts a request until its response is sent. Above the limit, closes the connection and returns false. */
export function admitPipelined({ socket }: IncomingMessage, response: ServerResponse): boolean {
  const count = (): number => unanswered.get(socket) ?? 0;
  if (count() >= UNANSWERED_MAX) {
    socket.destroy();
    return false;
  }
  unanswered.set(socket, count() + 1);
  response.once("finish", () => unanswered.set(socket, count() - 1));
  return true;
}
