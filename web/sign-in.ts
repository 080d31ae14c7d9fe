import { tell } from "./live/ask.js";
import { signInProblem } from "./live/store.js";
import { messageOf } from "./words/message.js";

/**
 * `duckctl dashboard` opens the page with a code that works once. It stands after `#`, which browsers send to nobody, and
 * is gone from the address before anything else happens.
 */
export async function signInByAddress(): Promise<void> {
  const code = /^#code=(.+)$/.exec(location.hash)?.[1];
  if (code === undefined) return;
  history.replaceState(null, "", location.pathname + location.search);
  try {
    await tell("session", { code: decodeURIComponent(code) });
  } catch (thrown) {
    signInProblem.value = `Sign-in failed: ${messageOf(thrown)}`;
  }
}
