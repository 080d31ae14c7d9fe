import { STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import type { FastifyReply, FastifyRequest } from "fastify";

import { ClusterduckError } from "../../../common/errors.js";
import { refusalOf, refuse } from "./refusal.js";

const HEADERS_MAX = "The URL and headers together exceed 16 KiB";

/** What is refused before any path of ours is looked up, by the framework or by Node: it reads as all refusals do. */
export const UNREADABLE = {
  frameworkErrors: (error: Error, _request: FastifyRequest, reply: FastifyReply): void => {
    refuse(reply, refusalOf(error));
  },
  clientErrorHandler: (error: NodeJS.ErrnoException, socket: Socket): void => {
    if (error.code !== "ECONNRESET" && socket.writable) socket.write(answerTo(error.code));
    socket.destroy();
  },
};

function answerTo(code = ""): string {
  const [status, words] =
    code === "HPE_HEADER_OVERFLOW"
      ? [431, HEADERS_MAX]
      : code === "ERR_HTTP_REQUEST_TIMEOUT"
        ? [408, "Timed out waiting for the request"]
        : [400, `Malformed HTTP request (${code})`];
  const body = JSON.stringify(refusalOf(new ClusterduckError("INVALID_ARGUMENT", words), status));
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}`,
    "content-type: application/problem+json",
    `content-length: ${Buffer.byteLength(body)}`,
    "connection: close",
  ];
  return `${head.join("\r\n")}\r\n\r\n${body}`;
}
