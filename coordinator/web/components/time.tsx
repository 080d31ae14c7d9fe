/** Times that stay current. Only these components render again when the clock advances. */
import { nowMs } from "../live/store.js";
import { clockTime, timeSpan } from "../text/time.js";

/** The local time of day, with the date unless it is today. */
export function ClockTime({ at }: { readonly at: string | null }) {
  if (at === null) return null;
  return (
    <time dateTime={at} title={at}>
      {clockTime(at, nowMs.value)}
    </time>
  );
}

/** The time since `since`, such as "4 min". */
export function Age({ since }: { readonly since: string | null }) {
  if (since === null) return null;
  return (
    <time dateTime={since} title={since}>
      {timeSpan(Math.max(1_000, nowMs.value - Date.parse(since)))}
    </time>
  );
}
