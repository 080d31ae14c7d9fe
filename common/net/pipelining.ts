import type { IncomingMessage, ServerResponse } from "node:http";
import type { Socket } from "node:net";

/** On one connection. Node takes any number while the first one waits. */
const UNANSWERED_MAX = 4;

const unanswered = new WeakMap<Socket, number>();

/** Counts a request until it is answered. False: it is one too many, and its connection has been ended. */
export function takeRequest({ socket }: IncomingMessage, response: ServerResponse): boolean {
  const count = (): number => unanswered.get(socket) ?? 0;
  if (count() >= UNANSWERED_MAX) {
    socket.destroy();
    return false;
  }
  unanswered.set(socket, count() + 1);
  response.once("finish", () => unanswered.set(socket, count() - 1));
  return true;
}
