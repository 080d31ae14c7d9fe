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

export type Posting = {
  readonly url: string;
  /** Sent in order. */
  readonly bodies: readonly unknown[];
};

/** @param secret The URL, or with PagerDuty the routing key. */
export function postingFor(
  action: Exclude<NotifyAction, { readonly via: "mail" }>,
  secret: string,
  notice: Notice,
  input: string,
): Posting {
  switch (action.via) {
    case "slack":
      return { url: secret, bodies: [slackBody(notice)] };
    case "teams":
      return { url: secret, bodies: [teamsBody(notice)] };
    case "pagerduty":
      return {
        url: action.url,
        bodies: pagerdutyActions(notice).map((each) => pagerdutyBody(secret, each, notice)),
      };
    case "alertmanager":
      return {
        url: `${secret.replace(/(?<!\/)\/+$/, "")}/api/v2/alerts`,
        bodies: [[alertOf(notice, action.labels)]],
      };
    case "url":
      return {
        url: secret,
        bodies: [{ title: notice.title, text: notice.text, ...(JSON.parse(input) as object) }],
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

type PagerdutyAction = "trigger" | "acknowledge" | "resolve";

const PAGERDUTY_ACTIONS: Readonly<Record<IncidentPhase, PagerdutyAction>> = {
  opened: "trigger",
  worse: "trigger",
  unacknowledged: "trigger",
  acknowledged: "acknowledge",
  over: "resolve",
};

function pagerdutyActions({ incident, failover, isTest }: Notice): readonly PagerdutyAction[] {
  // Resolving an alert that was never triggered validates the routing key without paging.
  if (isTest) return ["resolve"];
  // PagerDuty alerts do not expire, and no later notice would resolve this one.
  if (failover !== undefined) return ["trigger", "resolve"];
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
      summary: text.slice(0, SUMMARY_MAX),
      source: cluster,
      severity: severityOf(notice),
      timestamp: new Date(atMs).toISOString(),
      custom_details: { title, ...(incident === null ? {} : { incident: incident.id }) },
    },
  };
}

function severityOf({ incident, failover }: Notice): string {
  if (failover !== undefined) return (failover.lostBytes ?? 0) > 0 ? "error" : "warning";
  return incident?.clusters.some(({ nodes, lost }) => lost === nodes) === true ? "critical" : "error";
}

/** API v2: the labels say which alert it is, and stay as they are until it is over. */
function alertOf(notice: Notice, labels: Readonly<Record<string, string>>): unknown {
  const { title, text, cluster, atMs, incident, failover } = notice;
  const lastsMs = incident === null ? ALERT_SHORT_MS : incident.phase === "over" ? 0 : ALERT_MAX_MS;
  return {
    labels: {
      ...labels,
      alertname: "ClusterduckIncident",
      cluster,
      ...(incident === null ? {} : { incident: incident.id }),
      // Alertmanager does not notify again for changed annotations, so a later report must differ in a label.
      ...(failover === undefined ? {} : { failover: failover.id, reported: new Date(atMs).toISOString() }),
    },
    annotations: { summary: title, description: text },
    startsAt: new Date(incident?.sinceMs ?? atMs).toISOString(),
    endsAt: new Date(atMs + lastsMs).toISOString(),
  };
}
