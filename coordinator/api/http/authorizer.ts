import type { IncomingMessage } from "node:http";

import type { Caller } from "../../../common/auth/roles.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import type { HttpAuth } from "../access/http-auth.js";
import { METHOD_TABLE } from "../method-table.js";

export interface HttpAuthorizer {
  /** @throws ClusterduckError UNAUTHENTICATED */
  authenticate(request: IncomingMessage): Caller;
  /**
   * Authorizes a request as far as possible before its body is read. Denials are recorded in the audit log.
   * @param subject What the request refers to, for the audit log. May be empty.
   * @param cluster The requested cluster. Empty means all that the caller may see.
   * @throws ClusterduckError UNAUTHENTICATED, PERMISSION_DENIED
   */
  authorize(request: IncomingMessage, method: ControlMethod, subject: string, cluster?: string): Caller;
}

export function httpAuthorizer(
  auth: Pick<HttpAuth, "authenticate" | "authorizationError" | "auditDenial">,
): HttpAuthorizer {
  return {
    authenticate: (request) => auth.authenticate(request),
    authorize: (request, method, subject, cluster = "") => {
      const who = auth.authenticate(request);
      const scope = METHOD_TABLE[method].scope === "tier" || cluster !== "" ? cluster : null;
      const denial = auth.authorizationError(who, method, scope);
      if (denial === null) return who;
      const what = subject === "" ? method : `${method} ${subject}`;
      auth.auditDenial({ who: who.name, from: who.from, what, why: denial.message });
      throw denial;
    },
  };
}
