import type { ServerResponse } from "node:http";

import type { Caller } from "../../../common/auth/roles.js";
import type { CallerRateLimiter } from "../access/rate-limiter.js";

/** Counts an answer for whoever gets it: while it is under way, and its bytes. @throws ClusterduckError OVERLOADED */
export function countAnswer(
  allowances: Pick<CallerRateLimiter, "answer" | "stream" | "sent">,
  who: Caller,
  response: ServerResponse,
  { isStream = false } = {},
): void {
  const end = isStream ? allowances.stream(who) : allowances.answer(who);
  const { socket } = response;
  const before = socket?.bytesWritten ?? 0;
  response.once("close", () => {
    end();
    allowances.sent(who, (socket?.bytesWritten ?? before) - before);
  });
}
