import * as z from "zod";
import { requestHeaders } from "../checks/http-options.js";
import { absolutePath, tlsOption } from "../checks/common-options.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import { checkMailTls, mailKeys } from "./mail.js";
import { TIMER, duration, durationOr, line, name, scalarText } from "./values.js";
import type { TlsOption } from "../checks/common-options.js";
import type { MailSettings } from "./mail.js";

export type SharedReceiver = NotifyAction & { readonly escalateAfterMs?: number };

/** Sends a notification. Secret files are read for each message, so rotating them needs no restart. */
export type NotifyAction = {
  readonly type: "notify";
  /** Timeout of one attempt. */
  readonly timeoutMs: number;
  readonly retries: number;
  /** Whether lost agents are reported. Default: true. */
  readonly lost_agents?: boolean | undefined;
} & Receiver;

/** Receiver settings keep their YAML key names, as check options do. */
type Receiver =
  | ({ readonly via: "slack" | "teams" } & SecretUrl)
  | ({ readonly via: "url" } & SecretUrl & RequestOptions)
  | ({
      readonly via: "alertmanager";
      readonly labels: Readonly<Record<string, string>>;
    } & SecretUrl &
      RequestOptions)
  | {
      readonly via: "pagerduty";
      readonly url: string;
      readonly routing_key?: string | undefined;
      readonly routing_key_file?: string | undefined;
    }
  | ({ readonly via: "mail" } & MailSettings);

type SecretUrl = { readonly url?: string | undefined; readonly url_file?: string | undefined };
type RequestOptions = {
  readonly headers?: Readonly<Record<string, string>> | undefined;
  readonly headers_file?: string | undefined;
  readonly tls?: TlsOption | undefined;
};

export type AlertmanagerAction = Extract<NotifyAction, { readonly via: "alertmanager" }>;

/* Notification receivers. Their URLs, keys and passwords are secrets, and can be kept in separate files. */

const DEFAULTS = CONFIG_DEFAULTS.notify;

const common = {
  timeout: durationOr(DEFAULTS.timeoutMs, TIMER).describe("Timeout of one attempt"),
  retries: z
    .int()
    .min(0)
    .max(100)
    .default(DEFAULTS.retries)
    .describe("Number of retries after a failed attempt"),
  lost_agents: z.boolean().optional().describe("Report agents that disconnect and return. Default: true"),
};

const httpUrl = z.string().refine(isHttpUrl, { message: "is not a valid URL: use https://HOST/PATH" });
const url = {
  url: httpUrl.optional().describe("URL to post to. Treated as a secret"),
  url_file: absolutePath.optional().describe("File that contains the URL. Must exist on every coordinator"),
};
const requestOptions = {
  headers: requestHeaders
    .optional()
    .describe("Additional headers, such as Authorization. Treated as secrets"),
  headers_file: absolutePath
    .optional()
    .describe("File with more headers, one Name: value per line. Must exist on every coordinator"),
  tls: tlsOption.optional().describe("CA to trust, and client certificate"),
};

const slack = z.strictObject({
  ...common,
  via: z.literal("slack").describe("Slack incoming webhook"),
  ...url,
});
const teams = z.strictObject({
  ...common,
  via: z.literal("teams").describe("Microsoft Teams workflow webhook"),
  ...url,
});
const genericUrl = z.strictObject({
  ...common,
  via: z.literal("url").describe("JSON POST to any URL"),
  ...url,
  ...requestOptions,
});
const pagerduty = z.strictObject({
  ...common,
  via: z.literal("pagerduty").describe("PagerDuty Events API v2"),
  routing_key: line.min(1).optional().describe("Integration key. Treated as a secret"),
  routing_key_file: absolutePath.optional().describe("File that contains the integration key"),
  url: httpUrl
    .default(DEFAULTS.pagerdutyUrl)
    .describe("Events API endpoint. Change it for the EU service region"),
});
const alertmanager = z.strictObject({
  ...common,
  via: z.literal("alertmanager").describe("Prometheus Alertmanager, API v2"),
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
const mail = z.strictObject({
  ...common,
  via: z.literal("mail").describe("SMTP"),
  timeout: durationOr(DEFAULTS.mailTimeoutMs, TIMER).describe("Timeout of one attempt"),
  ...mailKeys,
});

const type = z.literal("notify").describe("Send a notification");

export const notifyAction = receiverWith({ type })
  .superRefine(checkSecret)
  .superRefine(checkMailTls)
  .transform(({ timeout, ...action }): NotifyAction => ({ ...action, timeoutMs: timeout }));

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
)
  .superRefine(checkSecret)
  .superRefine(checkMailTls)
  .transform(({ escalate_after: escalateAfterMs, timeout, ...receiver }): SharedReceiver => ({
    ...receiver,
    timeoutMs: timeout,
    ...(escalateAfterMs === undefined ? {} : { escalateAfterMs }),
  }));

/** The top-level `notifications` section. */
export const sharedReceivers = z.record(name, sharedReceiver, notMappingError);

function receiverWith<Keys extends z.ZodRawShape>(keys: Keys, options?: typeof notMappingError) {
  return z.discriminatedUnion(
    "via",
    [
      slack.extend(keys),
      teams.extend(keys),
      pagerduty.extend(keys),
      alertmanager.extend(keys),
      mail.extend(keys),
      genericUrl.extend(keys),
    ],
    options,
  );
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
