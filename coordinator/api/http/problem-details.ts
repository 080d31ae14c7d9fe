import { STATUS_CODES } from "node:http";
import type { FastifyReply } from "fastify";

import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { ErrorCode } from "../../../common/errors.js";

/** The body of an error response (RFC 9457). */
export type HttpProblem = {
  readonly type: "about:blank";
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  /** A clusterduck `ErrorCode`. */
  readonly code: string;
  /** A suggested fix. May be empty. */
  readonly hint: string;
};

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
  NOT_LEADER: 503,
  UNREACHABLE: 503,
  STOPPING: 503,
  OUTCOME_UNKNOWN: 504,
  TIMED_OUT: 504,
  DISK_FULL: 507,
};

export function toProblemDetails(thrown: unknown, status = statusOf(thrown)): HttpProblem {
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

export function sendProblem(reply: FastifyReply, problem: HttpProblem): FastifyReply {
  return reply.code(problem.status).type("application/problem+json").send(JSON.stringify(problem));
}

/** The HTTP status for an error. Fastify's own errors, such as an oversized body, carry their status code. */
function statusOf(thrown: unknown): number {
  const { statusCode } = thrown as { readonly statusCode?: unknown };
  if (typeof statusCode === "number" && statusCode >= 400) return statusCode;
  return thrown instanceof ClusterduckError ? (STATUSES[thrown.code] ?? 500) : 500;
}
