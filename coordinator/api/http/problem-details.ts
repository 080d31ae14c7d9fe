import { STATUS_CODES } from "node:http";
import type { FastifyReply } from "fastify";

import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { ErrorCode } from "../../../common/errors.js";

const STATUSES: Partial<Readonly<Record<ErrorCode, number>>> = {
  INVALID_ARGUMENT: 400,
  CONFIG_INVALID: 400,
  UNAUTHENTICATED: 401,
  PERMISSION_DENIED: 403,
  NOT_ADMITTED: 403,
  NOT_FOUND: 404,
  CONFLICT: 409,
  VERSION_UNSUPPORTED: 409,
  OVERLOADED: 429,
  UNIMPLEMENTED: 501,
  NOT_LEADER: 503,
  UNREACHABLE: 503,
  STOPPING: 503,
  OUTCOME_UNKNOWN: 504,
  TIMED_OUT: 504,
  DISK_FULL: 507,
};

/** The body of an error response (RFC 9457), with an `ErrorCode` and a hint, which may be empty. */
export function toProblemDetails(thrown: unknown, status: number) {
  const isOurs = thrown instanceof ClusterduckError;
  return {
    type: "about:blank",
    title: STATUS_CODES[status] ?? "Error",
    status,
    detail: messageOf(thrown),
    code: isOurs ? thrown.code : status < 500 ? "INVALID_ARGUMENT" : "COMMAND_FAILED",
    hint: (isOurs ? thrown.hint : undefined) ?? "",
  };
}

export function sendProblem(
  reply: FastifyReply,
  thrown: unknown,
  status = httpStatusOf(thrown),
): FastifyReply {
  const body = JSON.stringify(toProblemDetails(thrown, status));
  return reply.code(status).type("application/problem+json").send(body);
}

/** The HTTP status for an error. Fastify's own errors, such as an oversized body, carry their status code. */
export function httpStatusOf(thrown: unknown): number {
  const { statusCode } = thrown as { readonly statusCode?: unknown };
  if (typeof statusCode === "number" && statusCode >= 400) return statusCode;
  return thrown instanceof ClusterduckError ? (STATUSES[thrown.code] ?? 500) : 500;
}
