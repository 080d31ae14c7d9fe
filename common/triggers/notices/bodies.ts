/** The JSON that chats, PagerDuty and plain URLs receive for a notice. Pure. */
import type { IncidentPhase } from "../../model/incident.js";
import { truncate } from "../../text/truncate.js";
import { slackText, teamsElement } from "./chat-text.js";
import { hintOf } from "./notice.js";
import type { Notice } from "./notice.js";

/** PagerDuty rejects a longer summary. Characters. */
const SUMMARY_MAX = 1_024;
/** The length that Slack recommends. It also keeps a Teams card below its limit of 28 KB. Characters. */
const CHAT_MAX = 4_000;
/** Discord rejects a longer message. Characters. */
const DISCORD_MAX = 2_000;
const TITLE_MAX = 300;

/** The request bodies, in sending order. `secret` is the URL, or the routing key for PagerDuty. */
export function bodiesFor(
  via: "slack" | "teams" | "pagerduty" | "url",
  secret: string,
  notice: Notice,
  input: string,
): readonly unknown[] {
  switch (via) {
    case "slack":
      // Discord's Slack-compatible endpoint is the webhook URL with this suffix.
      return [slackBody(notice, new URL(secret).pathname.endsWith("/slack") ? DISCORD_MAX : CHAT_MAX)];
    case "teams":
      return [teamsBody(notice)];
    case "pagerduty":
      return pagerdutyActions(notice).map((each) => pagerdutyBody(secret, each, notice));
    case "url":
      return [{ title: notice.title, text: notice.text, ...(JSON.parse(input) as object) }];
  }
}

function slackBody(notice: Notice, charsMax: number): unknown {
  const title = `*${slackText(truncate(notice.title, TITLE_MAX), notice.addrs)}*`;
  // Truncated before escaping, because a cut through inline code would expose the markup in it.
  for (let textCharsMax = charsMax; ; textCharsMax = Math.floor(textCharsMax * 0.9)) {
    const lines = [title, slackText(truncate(notice.text, textCharsMax), notice.addrs)];
    const text = [...lines, ...hintOf(notice, "`")].join("\n");
    if (text.length > charsMax && textCharsMax > 1) continue;
    // Without `parse`, Slack links the host name in a node address.
    return lines.some((line) => line.includes("`"))
      ? { text, parse: "none", unfurl_links: false, unfurl_media: false }
      : { text };
  }
}

/** An Adaptive Card, as Teams workflows expect it. */
function teamsBody(notice: Notice): unknown {
  const body = [
    teamsElement(truncate(notice.title, TITLE_MAX), notice.addrs, { weight: "bolder", size: "medium" }),
    ...[truncate(notice.text, CHAT_MAX), ...hintOf(notice)].map((text) => teamsElement(text, notice.addrs)),
  ];
  const card = { $schema: "http://adaptivecards.io/schemas/adaptive-card.json", type: "AdaptiveCard" };
  const content = { ...card, version: "1.4", body };
  const contentType = "application/vnd.microsoft.card.adaptive";
  return { type: "message", attachments: [{ contentType, contentUrl: null, content }] };
}

type PagerdutyAction = "trigger" | "acknowledge" | "resolve";

const PAGERDUTY_ACTIONS: Readonly<Record<IncidentPhase, PagerdutyAction>> = {
  opened: "trigger",
  worse: "trigger",
  unacknowledged: "trigger",
  acknowledged: "acknowledge",
  over: "resolve",
};

function pagerdutyActions(notice: Notice): readonly PagerdutyAction[] {
  const { incident, failover, certificate, fence, agents, disk, page, isTest } = notice;
  // Resolving an alert that was never triggered validates the routing key without paging.
  if (isTest || page !== undefined) return ["resolve"];
  const lasting = certificate ?? agents ?? disk;
  if (lasting !== undefined) return [lasting.phase === "resolved" ? "resolve" : "trigger"];
  // PagerDuty alerts do not expire, and no later notice would resolve this one.
  if (failover !== undefined || fence !== undefined) return ["trigger", "resolve"];
  return [PAGERDUTY_ACTIONS[incident?.phase ?? "opened"]];
}

/** Events API v2. */
function pagerdutyBody(routingKey: string, action: PagerdutyAction, notice: Notice): unknown {
  const { title, text, cluster, atMs, incident, thread } = notice;
  return {
    routing_key: routingKey,
    event_action: action,
    dedup_key: thread.slice(0, 255),
    client: "clusterduck",
    payload: {
      summary: truncate(text, SUMMARY_MAX),
      source: (notice.agents ?? notice.disk) === undefined ? cluster : "clusterduck",
      severity: severityOf(notice),
      timestamp: new Date(atMs).toISOString(),
      custom_details: {
        title,
        ...(text.length > SUMMARY_MAX ? { text } : {}),
        ...(incident === null ? {} : { incident: incident.id }),
      },
    },
  };
}

function severityOf({ incident, failover, certificate, agents, disk }: Notice): string {
  if (disk !== undefined) return "critical";
  if (certificate !== undefined || agents !== undefined) return "warning";
  if (failover !== undefined) return (failover.lostBytes ?? 0) > 0 ? "error" : "warning";
  return incident?.clusters.some(({ nodes, lost }) => lost === nodes) === true ? "critical" : "error";
}
