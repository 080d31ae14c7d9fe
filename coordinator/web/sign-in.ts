import { apiErrorText, apiSend } from "./live/api.js";
import { signInProblem } from "./live/store.js";

/**
 * Signs in with the one-time code from `duckctl dashboard`. The code is in the URL fragment, which browsers never send
 * to a server, and is removed from the address bar first.
 */
export async function signInFromUrl(): Promise<void> {
  // A link that is pasted into an open tab changes only the fragment, which does not load the page.
  addEventListener("hashchange", () => location.hash.startsWith("#code=") && location.reload());
  const code = /^#code=(.+)$/.exec(location.hash)?.[1];
  if (code === undefined) return;
  history.replaceState(null, "", location.pathname + location.search);
  try {
    await apiSend("session", { code: decodeURIComponent(code) });
  } catch (thrown) {
    signInProblem.value = `Sign-in failed: ${apiErrorText(thrown)}`;
  }
}
