import { STATUS_CODES } from "node:http";
import type { FastifyReply } from "fastify";

import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { ErrorCode } from "../../../common/errors.js";

/** What cannot be answered, after RFC 9457. */
export type Refusal = {
  readonly type: "about:blank";
  readonly title: string;
  readonly status: number;
  readonly detail: string;
  /** One of ours, as duckctl knows them. */
  readonly code: string;
  /** What would work; may be empty. */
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

export function refusalOf(thrown: unknown, status = statusOf(thrown)): Refusal {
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

export function refuse(reply: FastifyReply, refusal: Refusal): FastifyReply {
  return reply.code(refusal.status).type("application/problem+json").send(JSON.stringify(refusal));
}

/** fastify's own errors (a body that is no JSON, or too large) say theirs. */
function statusOf(thrown: unknown): number {
  const { statusCode } = thrown as { readonly statusCode?: unknown };
  if (typeof statusCode === "number" && statusCode >= 400) return statusCode;
  return thrown instanceof ClusterduckError ? (STATUSES[thrown.code] ?? 500) : 500;
}
