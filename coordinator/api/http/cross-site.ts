import type { IncomingMessage } from "node:http";

import { ClusterduckError } from "../../../common/errors.js";
import { isRebindSafeHost } from "../../../common/net/loopback.js";

/**
 * Protects against CSRF and DNS rebinding. Returns null if the request is allowed. A browser never sends another site's
 * request with our `Origin`, nor with a JSON content type without a CORS preflight. With TLS the Host header needs no
 * check, because our certificate is not valid for a rebound name.
 */
export function crossSiteError(
  { headers, method = "GET" }: Pick<IncomingMessage, "headers" | "method">,
  isTls: boolean,
): ClusterduckError | null {
  const { host = "", origin } = headers;
  if (!isTls && !isRebindSafeHost(host)) {
    return denied(
      `Host header ${JSON.stringify(host)} is not allowed without TLS`,
      "Use the coordinator's IP address or localhost",
    );
  }
  if (method === "GET" || method === "HEAD") return null;
  const ownOrigin = `${isTls ? "https" : "http"}://${host}`;
  if (origin === undefined || origin === ownOrigin) return null;
  return denied(
    `Cross-origin request denied: the origin is ${JSON.stringify(origin)}, expected ${ownOrigin}`,
    `Open ${ownOrigin}/`,
  );
}

export function hasJsonContentType({ headers }: Pick<IncomingMessage, "headers">): boolean {
  return /^application\/json\s*(;|$)/i.test(headers["content-type"] ?? "");
}

function denied(message: string, hint: string): ClusterduckError {
  return new ClusterduckError("PERMISSION_DENIED", message, { hint });
}
