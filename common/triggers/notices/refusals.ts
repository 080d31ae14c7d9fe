/** Detects 2xx responses whose body says that the notification was not delivered. Pure. */
import type { NotifyAction } from "../../config/schema/triggers/notify.js";

export type ReceiverRefusal = {
  /** Completes "returned 200 OK, but …". */
  readonly reason: string;
  /** The status that the receiver should have returned. It decides whether there is a retry. */
  readonly status: number;
};

/** Finds a receiver's error in a 2xx response body. Returns null if the notification was accepted. */
export function refusalIn(via: NotifyAction["via"], body: string): ReceiverRefusal | null {
  // The response format of an arbitrary URL is unknown.
  if (via === "url") return null;
  if (/<\/?html[\s>]/i.test(body))
    return {
      reason: "with a web page, such as a login page: check the URL and the credentials",
      status: 400,
    };
  // Office 365 connectors report rate limits and oversized cards this way.
  const status = via === "teams" ? /endpoint returned HTTP error (\d{3})/.exec(body)?.[1] : undefined;
  if (status !== undefined) return { reason: `Teams reported error ${status}`, status: Number(status) };
  if (via === "teams" && body.startsWith("Webhook message delivery failed"))
    return { reason: "Teams did not deliver the message", status: 400 };
  // Slack's Web API and Rocket.Chat.
  if (via === "slack" && /^\s*\{\s*"(?:ok|success)"\s*:\s*false/.test(body))
    return { reason: "the response reports an error", status: 400 };
  return null;
}
