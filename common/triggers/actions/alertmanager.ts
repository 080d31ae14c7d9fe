import type { AlertmanagerAction } from "../../config/schema/triggers/notify.js";
import { truncate } from "../../text/truncate.js";
import { postableAlert } from "../notices/alerts.js";
import type { Alert } from "../notices/alerts.js";
import type { ActionContext, ActionOutcome } from "./action.js";
import { loadRequest, readReceiverSecret } from "./receiver.js";
import { postWithResponse } from "./send.js";

const ALERTS_PATH = "/api/v2/alerts";
/** Keeps a request below the body limits of reverse proxies. */
const ALERTS_PER_REQUEST = 64;
const REASON_MAX = 200;

/**
 * Posts alerts to one Alertmanager. An empty first request reads Alertmanager's clock from the response.
 * @throws ClusterduckError if a secret file is unusable.
 */
export async function postAlerts(
  action: AlertmanagerAction,
  alerts: readonly Alert[],
  context: Pick<ActionContext, "clock" | "signal">,
): Promise<ActionOutcome> {
  const request = await loadRequest(action, await readReceiverSecret(action));
  const post = (body: readonly object[]): ReturnType<typeof postWithResponse> =>
    postWithResponse({ ...request, url: alertsUrl(request.url), body: JSON.stringify(body) }, context);
  const probe = await post([]);
  // A compatible server may reject an empty list, and still accept alerts.
  if (!probe.outcome.isSuccess && probe.response?.status !== 400) return probe.outcome;
  const oursMs = context.clock.wallMs();
  const clocks = { oursMs, theirsMs: probe.response?.dateMs ?? oursMs };
  const postable = alerts.map((alert) => postableAlert(alert, clocks));
  let rejected: ActionOutcome | null = null;
  let last = probe.outcome;
  for (let at = 0; at < postable.length; at += ALERTS_PER_REQUEST) {
    const { outcome, response } = await post(postable.slice(at, at + ALERTS_PER_REQUEST));
    last = outcome;
    // Alertmanager has stored the valid alerts of this request, and the response says what is wrong with the others.
    if (response?.status === 400) {
      const reason = truncate(response.text.replaceAll(/[\s\p{Cc}]+/gu, " ").trim(), REASON_MAX);
      rejected = reason === "" ? outcome : { ...outcome, error: `${outcome.error}: ${reason}` };
    } else if (!outcome.isSuccess) return outcome;
  }
  return rejected ?? last;
}

/** Appends the alerts path to the base URL, unless it is there already. Keeps a path prefix and a query. */
function alertsUrl(base: string): string {
  const url = new URL(base);
  const path = url.pathname.replace(/(?<!\/)\/+$/, "");
  url.pathname = path.endsWith(ALERTS_PATH) ? path : `${path}${ALERTS_PATH}`;
  return url.href;
}
