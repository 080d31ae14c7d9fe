import type { IncomingMessage } from "node:http";

import { ClusterduckError } from "../../../common/errors.js";
import { isRebindSafeHost } from "../../../common/net/dns-rebinding.js";

/**
 * Whether a request comes from a page of somebody else that a browser of ours has open; null: no. Browsers send no
 * foreign page's request with our `Origin`, nor, without asking first, one of type JSON. With TLS our certificate is for
 * none of the names that their owners let point to us.
 */
export function complaintOfForeign(
  { headers, method = "GET" }: Pick<IncomingMessage, "headers" | "method">,
  isTls: boolean,
): ClusterduckError | null {
  const { host = "", origin } = headers;
  if (!isTls && !isRebindSafeHost(host)) {
    return foreign(
      `Host header ${JSON.stringify(host)} is not allowed without TLS`,
      "Use the coordinator's IP address or localhost",
    );
  }
  if (method === "GET" || method === "HEAD") return null;
  const own = `${isTls ? "https" : "http"}://${host}`;
  if (origin === undefined || origin === own) return null;
  return foreign(
    `Cross-origin request denied: the origin is ${JSON.stringify(origin)}, expected ${own}`,
    `Open ${own}/`,
  );
}

export function isJson({ headers }: Pick<IncomingMessage, "headers">): boolean {
  return /^application\/json\s*(;|$)/i.test(headers["content-type"] ?? "");
}

function foreign(message: string, hint: string): ClusterduckError {
  return new ClusterduckError("PERMISSION_DENIED", message, { hint });
}
