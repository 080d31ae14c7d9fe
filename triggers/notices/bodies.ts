/** A notice in the words of each receiver that takes JSON over HTTP. Pure. */
import type { NotifyAction } from "../../common/config/model.js";
import type { IncidentPhase } from "../../common/model/incident.js";
import { hintOf } from "./notice.js";
import type { Notice } from "./notice.js";

/** Alertmanager forgets what nobody repeats, unless it is told until when to remember. Milliseconds. */
const ALERT_MAX_MS = 30 * 86_400_000;
/** What happened in a moment and has no end. Milliseconds. */
const ALERT_SHORT_MS = 300_000;
/** PagerDuty cuts nothing off, but refuses what is longer. Characters. */
const SUMMARY_MAX = 1_024;

export type Posting = { readonly url: string; readonly body: unknown };

/** @param secret The URL, or with PagerDuty the routing key. */
export function postingFor(
  action: Exclude<NotifyAction, { readonly via: "mail" }>,
  secret: string,
  notice: Notice,
  input: string,
): Posting {
  switch (action.via) {
    case "slack":
      return { url: secret, body: slackBody(notice) };
    case "teams":
      return { url: secret, body: teamsBody(notice) };
    case "pagerduty":
      return { url: action.url, body: pagerdutyBody(secret, notice) };
    case "alertmanager":
      return {
        url: `${secret.replace(/(?<!\/)\/+$/, "")}/api/v2/alerts`,
        body: [alertOf(notice, action.labels)],
      };
    case "url":
      return {
        url: secret,
        body: { title: notice.title, text: notice.text, ...(JSON.parse(input) as object) },
      };
  }
}

function slackBody(notice: Notice): unknown {
  // All that Slack's text knows (https://docs.slack.dev/messaging/formatting-message-text).
  const plain = (text: string): string =>
    text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
  return { text: [`*${plain(notice.title)}*`, plain(notice.text), ...hintOf(notice, "`")].join("\n") };
}

/** An adaptive card, as workflows take it. */
function teamsBody(notice: Notice): unknown {
  const block = (text: string, more: object = {}): object => ({
    type: "TextBlock",
    text,
    wrap: true,
    ...more,
  });
  const body = [
    block(notice.title, { weight: "bolder", size: "medium" }),
    ...[notice.text, ...hintOf(notice)].map((text) => block(text)),
  ];
  const card = { $schema: "http://adaptivecards.io/schemas/adaptive-card.json", type: "AdaptiveCard" };
  const content = { ...card, version: "1.4", body };
  const contentType = "application/vnd.microsoft.card.adaptive";
  return { type: "message", attachments: [{ contentType, contentUrl: null, content }] };
}

const PAGERDUTY_ACTIONS: Readonly<Record<IncidentPhase, "trigger" | "acknowledge" | "resolve">> = {
  opened: "trigger",
  worse: "trigger",
  unacknowledged: "trigger",
  acknowledged: "acknowledge",
  over: "resolve",
};

/** Events API v2. */
function pagerdutyBody(routingKey: string, notice: Notice): unknown {
  const { title, text, cluster, atMs, incident, isTest, thread } = notice;
  // The end of what never began says whether the key is right, and wakes nobody.
  const action = isTest ? "resolve" : PAGERDUTY_ACTIONS[incident?.phase ?? "opened"];
  return {
    routing_key: routingKey,
    event_action: action,
    dedup_key: thread.slice(0, 255),
    client: "clusterduck",
    payload: {
      summary: text.slice(0, SUMMARY_MAX),
      source: cluster,
      severity: incident?.clusters.some(({ nodes, lost }) => lost === nodes) === true ? "critical" : "error",
      timestamp: new Date(atMs).toISOString(),
      custom_details: { title, ...(incident === null ? {} : { incident: incident.id }) },
    },
  };
}

/** API v2: the labels say which alert it is, and stay as they are until it is over. */
function alertOf(notice: Notice, labels: Readonly<Record<string, string>>): unknown {
  const { title, text, cluster, atMs, incident } = notice;
  const lastsMs = incident === null ? ALERT_SHORT_MS : incident.phase === "over" ? 0 : ALERT_MAX_MS;
  return {
    labels: {
      ...labels,
      alertname: "ClusterduckIncident",
      cluster,
      ...(incident === null ? {} : { incident: incident.id }),
    },
    annotations: { summary: title, description: text },
    startsAt: new Date(incident?.sinceMs ?? atMs).toISOString(),
    endsAt: new Date(atMs + lastsMs).toISOString(),
  };
}
