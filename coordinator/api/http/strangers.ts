import type { IncomingMessage } from "node:http";
import type { FastifyInstance } from "fastify";

import { messageOf } from "../../../common/errors.js";
import { truncate } from "../../../common/text/truncate.js";
import type { HttpAuth } from "../access/http-auth.js";
import { crossSiteError } from "./cross-site.js";
import { refusalOf, refuse } from "./refusal.js";

/** Of an address in the audit trail, characters. */
const URL_SHOWN = 200;
/** Another method, and another content type: what pages of others can send without asking first. */
const STRANGE = new Set([405, 415]);

/** Refuses on the whole port what comes from pages of others, and has it in the audit trail. */
export function refuseStrangers(
  server: FastifyInstance,
  access: Pick<HttpAuth, "auditDenial">,
  isTls: boolean,
): void {
  const note = (who: string, { method = "", url = "", socket }: IncomingMessage, why: string): void =>
    access.auditDenial({
      who,
      from: `${socket.remoteAddress ?? ""}:${socket.remotePort ?? 0}`,
      what: `${method} ${truncate(url, URL_SHOWN)}`,
      why,
    });
  server.setErrorHandler((thrown, { raw }, reply) => {
    const refusal = refusalOf(thrown);
    if (STRANGE.has(refusal.status)) note("unknown client", raw, messageOf(thrown));
    return refuse(reply, refusal);
  });
  server.addHook("onRequest", async ({ raw }) => {
    const complaint = crossSiteError(raw, isTls);
    if (complaint === null) return;
    note("another website", raw, complaint.message);
    throw complaint;
  });
}
