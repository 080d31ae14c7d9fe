import type { ServerResponse } from "node:http";

import type { Caller } from "../../../common/auth/roles.js";
import type { CallerRateLimiter } from "../access/rate-limiter.js";

/** Counts a response as open until it closes, then charges its bytes. @throws ClusterduckError OVERLOADED */
export function meterResponse(
  rateLimiter: Pick<CallerRateLimiter, "openResponse" | "openStream" | "chargeBytes">,
  who: Caller,
  response: ServerResponse,
  { isStream = false } = {},
): void {
  const release = isStream ? rateLimiter.openStream(who) : rateLimiter.openResponse(who);
  const { socket } = response;
  const before = socket?.bytesWritten ?? 0;
  response.once("close", () => {
    release();
    rateLimiter.chargeBytes(who, (socket?.bytesWritten ?? before) - before);
  });
}
