import type { IncomingMessage } from "node:http";
import type { FastifyInstance } from "fastify";

import { ClusterduckError } from "../../../common/errors.js";

/**
 * Part of the CSRF protection: a browser sends JSON to another site only after a CORS preflight.
 * @throws ClusterduckError INVALID_ARGUMENT, with status 415.
 */
export function assertJsonContentType({ headers }: IncomingMessage): void {
  const type = headers["content-type"] ?? "none";
  if (/^application\/json\s*(;|$)/i.test(type)) return;
  const message = `Invalid content-type ${type}: expected application/json`;
  throw Object.assign(new ClusterduckError("INVALID_ARGUMENT", message), { statusCode: 415 });
}

/**
 * Limits the part of a JSON body that is outside its strings. A configuration is one long string, which is cheap to
 * parse. The same number of bytes in brackets takes seconds and a gigabyte.
 */
export function limitJsonStructure(server: FastifyInstance, lengthMax: number): void {
  const parse = server.getDefaultJsonParser("error", "error");
  server.addContentTypeParser<string>("application/json", { parseAs: "string" }, (request, body, done) => {
    if (body.length <= lengthMax || structureLength(body) <= lengthMax)
      return void parse(request, body, done);
    const message = `The request body has more than ${lengthMax} characters outside of strings: send the configuration as text, in the field "yaml"`;
    done(new ClusterduckError("INVALID_ARGUMENT", message));
  });
}

function structureLength(json: string): number {
  let length = 0;
  let isInString = false;
  for (let at = 0; at < json.length; at += 1) {
    const character = json[at];
    if (!isInString) length += 1;
    if (character === '"') isInString = !isInString;
    else if (isInString && character === "\\") at += 1;
  }
  return length;
}
