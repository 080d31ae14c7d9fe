import type { IncomingMessage } from "node:http";

import type { Caller } from "../../../common/auth/roles.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import type { HttpAuth } from "../access/http-auth.js";
import { METHOD_TABLE } from "../method-table.js";

/** Who may do what over HTTP. */
export interface Doorkeeper {
  /** @throws ClusterduckError UNAUTHENTICATED */
  callerOf(request: IncomingMessage): Caller;
  /**
   * As far as that can be said before a request's body is read. Who is refused stands in the audit trail.
   * @param subject What the request names; may be empty.
   * @param cluster The only one that it asks for; empty: whatever the caller may see.
   * @throws ClusterduckError UNAUTHENTICATED, PERMISSION_DENIED
   */
  assertMay(request: IncomingMessage, method: ControlMethod, subject: string, cluster?: string): Caller;
}

export function doorkeeper(access: Pick<HttpAuth, "callerOf" | "refusalOf" | "noteRefusal">): Doorkeeper {
  return {
    callerOf: (request) => access.callerOf(request),
    assertMay: (request, method, subject, cluster = "") => {
      const who = access.callerOf(request);
      const about = METHOD_TABLE[method].scope === "tier" || cluster !== "" ? cluster : null;
      const refusal = access.refusalOf(who, method, about);
      if (refusal === null) return who;
      const what = subject === "" ? method : `${method} ${subject}`;
      access.noteRefusal({ who: who.name, from: who.from, what, why: refusal.message });
      throw refusal;
    },
  };
}
