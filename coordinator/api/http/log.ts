import type { FastifyInstance, FastifyReply, FastifyRequest } from "fastify";

import type { Caller } from "../../../common/auth/roles.js";
import type { LogTail } from "../../../common/logging/log-tail.js";
import type { CredentialWatcher } from "../access/stays.js";
import { openEventStream, wantsStream } from "./event-stream.js";
import { assertKnown } from "./events.js";

export type LogOptions = {
  readonly stays: Pick<CredentialWatcher, "begin">;
  readonly tail: LogTail;
  /** @throws ClusterduckError when somebody may not read. */
  readonly readerOf: (request: FastifyRequest, reply: FastifyReply) => Caller;
};

/** Bytes that a slow reader may leave lying, beside the lines that it begins with. */
const WAITING_MAX = 1_000_000;

/** What this coordinator writes in its log: the newest lines, then each new one. It tells of all clusters. */
export function addLog(server: FastifyInstance, { stays, tail, readerOf }: LogOptions): void {
  server.get("/log", { exposeHeadRoute: false }, async (request, reply) => {
    assertKnown(request.query as Readonly<Record<string, string>>, []);
    const who = readerOf(request, reply);
    if (!wantsStream(request))
      return reply
        .header("cache-control", "no-store")
        .type("application/json")
        .send(`[${tail.lines.join(",")}]`);
    const raw = openEventStream(request, reply, { who, stays });
    const begin = Buffer.from(`retry: 1000\n\n${tail.lines.map(messageOf).join("")}`);
    raw.write(begin);
    const end = tail.follow((line) => {
      if (raw.writableLength > begin.length + WAITING_MAX) raw.destroy();
      else raw.write(messageOf(line));
    });
    raw.once("close", end);
    return reply;
  });
}

function messageOf(line: string): string {
  return `data: ${line}\n\n`;
}
