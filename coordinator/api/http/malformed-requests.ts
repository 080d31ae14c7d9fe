import { STATUS_CODES } from "node:http";
import type { Socket } from "node:net";
import type { FastifyReply } from "fastify";

import { ClusterduckError } from "../../../common/errors.js";
import { toProblemDetails, sendProblem } from "./problem-details.js";

const HEADERS_TOO_LARGE = "The URL and headers together exceed 16 KiB";

/** Fastify options that format errors from before routing, Node's included, as problem details. */
export const MALFORMED_REQUEST_HANDLERS = {
  frameworkErrors: (error: Error, _request: unknown, reply: FastifyReply) => void sendProblem(reply, error),
  clientErrorHandler: (error: NodeJS.ErrnoException, socket: Socket): void => {
    if (error.code !== "ECONNRESET" && socket.writable) socket.write(rawErrorResponse(error.code));
    socket.destroy();
  },
};

function rawErrorResponse(code = ""): string {
  const [status, message] =
    code === "HPE_HEADER_OVERFLOW"
      ? [431, HEADERS_TOO_LARGE]
      : code === "ERR_HTTP_REQUEST_TIMEOUT"
        ? [408, "Timed out waiting for the request"]
        : [400, `Malformed HTTP request (${code})`];
  const body = JSON.stringify(toProblemDetails(new ClusterduckError("INVALID_ARGUMENT", message), status));
  const head = [
    `HTTP/1.1 ${status} ${STATUS_CODES[status] ?? ""}`,
    "content-type: application/problem+json",
    `content-length: ${Buffer.byteLength(body)}`,
    "connection: close",
  ];
  return `${head.join("\r\n")}\r\n\r\n${body}`;
}
