import * as z from "zod";
import { absolutePath, tlsOption } from "../../checks/common-options.js";
import { requestHeaders } from "../../checks/http-options.js";
import { printOptions, printValue, printedAs } from "../codec.js";
import type { ModelOf } from "../codec.js";
import { shownDefaults } from "../hints.js";
import { checkMailTls, mailKeys } from "./mail.js";
import { TIMER, duration, line, name, scalarText, timer } from "../values.js";

/*
 * Notification receivers. Their settings keep their YAML names in the model, as check options do. Their URLs, keys and
 * passwords are secrets, and can be kept in files. These are read for each message, so rotating them needs no restart.
 */

const common = {
  timeout: timer.prefault("10s").describe("Timeout of one attempt"),
  /** Backoff is 1, 2, 4, … seconds, then every minute. The incident itself is often a network outage. */
  retries: z.int().min(0).max(100).default(20).describe("Number of retries after a failed attempt"),
  lost_agents: z
    .boolean()
    .optional()
    .describe("Report agents that disconnect and return")
    .register(shownDefaults, { value: true }),
};

const httpUrl = z.string().refine(isHttpUrl, "is not a valid URL: use https://HOST/PATH");
const url = {
  url: httpUrl.optional().describe("URL to post to. Treated as a secret"),
  url_file: absolutePath.optional().describe("File with the URL, instead of `url`"),
};
const requestOptions = {
  headers: requestHeaders
    .optional()
    .describe("Additional headers, such as `Authorization`. Treated as secrets"),
  headers_file: absolutePath.optional().describe("File with one `Name: value` per line. Overrides `headers`"),
  tls: tlsOption.optional().describe("CA to trust, and client certificate"),
};

function receiverType<Via extends string, Keys extends z.ZodRawShape>(via: Via, title: string, keys: Keys) {
  return z.strictObject({ ...common, via: z.literal(via).describe(title), ...keys });
}

const slack = receiverType("slack", "Slack incoming webhook", url);
const teams = receiverType("teams", "Microsoft Teams workflow webhook", url);
const genericUrl = receiverType("url", "JSON POST to any URL", { ...url, ...requestOptions });
const pagerduty = receiverType("pagerduty", "PagerDuty Events API v2", {
  routing_key: line.min(1).optional().describe("Integration key. Treated as a secret"),
  routing_key_file: absolutePath.optional().describe("File with the key, instead of `routing_key`"),
  url: httpUrl
    .default("https://events.pagerduty.com/v2/enqueue")
    .describe("Events API endpoint. Change it for the EU service region"),
});
const alertmanager = receiverType("alertmanager", "Prometheus Alertmanager, API v2", {
  ...url,
  ...requestOptions,
  labels: z
    .record(
      z.string().regex(/^[A-Za-z_][A-Za-z0-9_]*$/, "is not a valid label name: use letters, digits and _"),
      scalarText,
    )
    .prefault({})
    .describe("Labels to add to every alert"),
});
const mail = receiverType("mail", "SMTP", {
  /** Many servers scan a mail before they acknowledge it. Timing out earlier would send a duplicate. */
  timeout: timer.prefault("1m").describe("Timeout of one attempt"),
  ...mailKeys,
});

const type = z.literal("notify").describe("Send a notification");

const receivers = receiverWith({ type });
const action = receivers.transform(({ timeout, ...action }) => ({ ...action, timeoutMs: timeout }));

export type NotifyAction = ModelOf<typeof action>;
export type AlertmanagerAction = Extract<NotifyAction, { readonly via: "alertmanager" }>;
export type SharedReceiver = NotifyAction & { readonly escalateAfterMs?: number };

export const notifyAction = printedAs(action, (value) => ({ type: value.type, ...printReceiver(value) }));

export function printReceiver(receiver: SharedReceiver) {
  const { type: _, via, timeoutMs, retries, escalateAfterMs, ...keys } = receiver;
  const shape = receivers.options.find((each) => each.shape.via.value === via)?.shape ?? {};
  const form = printOptions(shape, { via, ...keys, timeout: timeoutMs, retries });
  return { ...form, escalate_after: printValue(timer, escalateAfterMs) };
}

/** Minimum and maximum of `escalate_after`. */
export const ESCALATION_LIMITS = { minMs: 1_000, maxMs: TIMER.maxMs };

const EXPECTED_RECEIVERS = "expected receivers by name, such as chat: { via: slack, url_file: PATH }";
const notMappingError = {
  error: ({ code }: { readonly code?: string }) => (code === "invalid_type" ? EXPECTED_RECEIVERS : undefined),
};

const sharedReceiver = receiverWith(
  {
    // Accepted so that an action can be moved here unchanged.
    type: type.default("notify"),
    escalate_after: duration(ESCALATION_LIMITS)
      .optional()
      .describe("Notify only if the incident is still unacknowledged after this time"),
  },
  notMappingError,
).transform(({ escalate_after: escalateAfterMs, timeout, ...receiver }): SharedReceiver => ({
  ...receiver,
  timeoutMs: timeout,
  ...(escalateAfterMs === undefined ? {} : { escalateAfterMs }),
}));

/** The top-level `notifications` section. */
export const sharedReceivers = z.record(name, sharedReceiver, notMappingError);

function receiverWith<Keys extends z.ZodRawShape>(keys: Keys, options?: typeof notMappingError) {
  const types = [
    slack.extend(keys),
    teams.extend(keys),
    pagerduty.extend(keys),
    alertmanager.extend(keys),
    mail.extend(keys),
    genericUrl.extend(keys),
  ] as const;
  return z.discriminatedUnion("via", types, options).superRefine(checkSecret).superRefine(checkMailTls);
}

/** A receiver's secret is either inline or in a file. */
function checkSecret(receiver: Readonly<Record<string, unknown>>, context: z.RefinementCtx): void {
  const { via, username } = receiver;
  const key = via === "mail" ? "password" : via === "pagerduty" ? "routing_key" : "url";
  const count = [key, `${key}_file`].filter((each) => receiver[each] !== undefined).length;
  const isNeeded = via !== "mail" || username !== undefined;
  if (count === (isNeeded ? 1 : 0)) return;
  const message = isNeeded
    ? `needs exactly one of ${key} and ${key}_file`
    : "has a password but no username: set both or neither";
  context.addIssue({ code: "custom", message });
}

function isHttpUrl(text: string): boolean {
  return URL.canParse(text) && /^https?:$/.test(new URL(text).protocol);
}
