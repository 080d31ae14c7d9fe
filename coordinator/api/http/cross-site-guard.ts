import type { IncomingMessage } from "node:http";
import type { FastifyInstance } from "fastify";

import { messageOf } from "../../../common/errors.js";
import { truncate } from "../../../common/text/truncate.js";
import type { HttpAuth } from "../access/http-auth.js";
import { crossSiteError } from "./cross-site.js";
import { toProblemDetails, sendProblem } from "./problem-details.js";

const AUDITED_URL_CHARS_MAX = 200;
/** A wrong method or content type may be a cross-site request that avoids the CORS preflight. */
const SUSPICIOUS_STATUSES = new Set([405, 415]);

/** Rejects cross-site requests on all routes, and records them in the audit log. */
export function rejectCrossSiteRequests(
  server: FastifyInstance,
  auth: Pick<HttpAuth, "auditDenial">,
  isTls: boolean,
): void {
  const audit = (who: string, { method = "", url = "", socket }: IncomingMessage, why: string): void =>
    auth.auditDenial({
      who,
      from: `${socket.remoteAddress ?? ""}:${socket.remotePort ?? 0}`,
      what: `${method} ${truncate(url, AUDITED_URL_CHARS_MAX)}`,
      why,
    });
  server.setErrorHandler((thrown, { raw }, reply) => {
    const problem = toProblemDetails(thrown);
    if (SUSPICIOUS_STATUSES.has(problem.status)) audit("unknown client", raw, messageOf(thrown));
    return sendProblem(reply, problem);
  });
  server.addHook("onRequest", async ({ raw }) => {
    const error = crossSiteError(raw, isTls);
    if (error === null) return;
    audit("another website", raw, error.message);
    throw error;
  });
}
