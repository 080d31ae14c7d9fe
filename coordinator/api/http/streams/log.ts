import type { FastifyInstance } from "fastify";

import { openEventStream, wantsStream } from "./server-sent-events.js";
import { maskLogLine } from "../../access/mask-text.js";
import { assertKnownParameters } from "./events.js";
import type { EventRoutesOptions } from "./events.js";

/** A client with more unsent bytes than this, not counting the initial lines, is disconnected. */
const BACKLOG_BYTES_MAX = 1_000_000;

/** Adds `/log`: the recent lines of this coordinator's process log, then new ones. They cover all clusters. */
export function addLogRoute(
  server: FastifyInstance,
  { context, credentialWatcher, authorize }: Omit<EventRoutesOptions, "status">,
): void {
  const tail = context.logTail;
  server.get("/log", { exposeHeadRoute: false }, async (request, reply) => {
    assertKnownParameters(request.query as Readonly<Record<string, string>>, []);
    const caller = authorize(request, reply);
    const mask = (line: string): string =>
      caller.role === "admin" ? line : maskLogLine(line, context.secrets);
    if (!wantsStream(request))
      return reply
        .header("cache-control", "no-store")
        .type("application/json")
        .send(`[${tail.lines.map(mask).join(",")}]`);
    const raw = openEventStream(reply, caller, credentialWatcher);
    const initial = Buffer.from(`retry: 1000\n\n${tail.lines.map(mask).map(toSseMessage).join("")}`);
    raw.write(initial);
    const unsubscribe = tail.follow((line) => {
      if (raw.writableLength > initial.length + BACKLOG_BYTES_MAX) raw.destroy();
      else raw.write(toSseMessage(mask(line)));
    });
    raw.once("close", unsubscribe);
    return reply;
  });
}

function toSseMessage(line: string): string {
  return `data: ${line}\n\n`;
}
