import * as z from "zod";
import { durationMs, regexText, connectionOptions } from "./common-options.js";
import {
  basicAuth,
  bearerTokenFile,
  byteCount,
  certificateExpiryDays,
  checkConnection,
  jsonMatches,
  requestHeaders,
  targetUrl,
} from "./http-options.js";

const skipForward = z.boolean().default(false).describe("Skip messages until one matches");

const textExpectation = z.union([
  z.string().min(1),
  z
    .strictObject({
      contains: z.string().min(1).optional().describe("Text that the message must contain"),
      equals: z.string().optional().describe("The whole message"),
      regex: regexText.optional().describe("RE2 pattern that the message must match"),
      skip_forward: skipForward,
    })
    .refine((step) => (step.contains ?? step.equals ?? step.regex) !== undefined, {
      message: "is empty: set contains, equals or regex",
    }),
]);

const step = z.union(
  [
    z.strictObject({ send: z.string().describe("Send this text") }),
    z.strictObject({ send_json: z.json().describe("Send this value as JSON") }),
    z.strictObject({
      expect: textExpectation.describe("Text that the next message must contain, or conditions"),
    }),
    z.strictObject({
      expect_json: z
        .strictObject({
          match: jsonMatches.describe("`[path, operator, value]`, or a list of them that must all hold"),
          skip_forward: skipForward,
        })
        .describe("The next message must be JSON that satisfies `match`"),
    }),
    z.strictObject({ ping: z.literal(true).describe("Send a ping and wait for the pong") }),
  ],
  "is not a valid step: use send, send_json, expect, expect_json or ping",
);

/** A subprotocol is a token (RFC 6455, section 4.1). */
const subprotocol = z
  .string()
  .regex(/^[A-Za-z0-9!#$%&'*+.^_`|~-]+$/, "is not a valid subprotocol: use a single word");

/** Options of the check `websocket`. The default flow is one ping after the handshake. */
export const websocketOptions = z
  .strictObject({
    url: targetUrl(["ws", "wss", "http", "https"])
      .default("/")
      .describe(
        "Path to request. A full URL, such as `wss://HOST/PATH`, sets `Host`, TLS, SNI and optionally the port",
      ),
    flow: z
      .array(step)
      .min(1)
      .max(64)
      .default([{ ping: true }])
      .describe("Up to 64 steps to run after the handshake"),
    headers: requestHeaders.default({}).describe("Headers of the handshake, such as `Origin`"),
    subprotocol: z
      .union([subprotocol, z.array(subprotocol).min(1).max(16)])
      .transform((value) => (Array.isArray(value) ? value : [value]))
      .optional()
      .describe("Offered in this order. The server must choose one"),
    ...connectionOptions,
    certificate_expiry_days: certificateExpiryDays,
    basic_auth: basicAuth,
    bearer_token_file: bearerTokenFile,
    max_payload: byteCount.default(1_048_576).describe("A larger message fails the check"),
    persistent: z
      .boolean()
      .default(false)
      .describe(
        "Repeat the flow on one connection. Only for services whose responses do not depend on earlier ones",
      ),
    slow: durationMs.optional().describe("A slower flow degrades the node. Keep it below `timeout`"),
  })
  .superRefine(checkConnection("ws"));
export type WebsocketOptions = z.infer<typeof websocketOptions>;
