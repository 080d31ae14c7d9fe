import * as z from "zod";
import { ATTRIBUTE_NAME, INVALID_ATTRIBUTE_NAME } from "../schema/node.js";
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
import { refuseKey } from "../schema/issues.js";

const code = z.int().min(100).max(599);
const range = z
  .string()
  .regex(/^[1-5](\d\d(-[1-5]\d\d)?|xx)$/, "is not an HTTP status: use 200, 200-299 or 2xx")
  .refine((text) => Number(text.slice(0, 3)) <= Number(text.slice(4) || "599") || text.endsWith("xx"), {
    message: "is an empty range: put the lower status first",
  });
const STATUS_ADVICE = { error: "is not an HTTP status: use 200, 200-299, 2xx or a list of them" };
const statuses = z
  .union([code, range, z.array(z.union([code, range], STATUS_ADVICE)).min(1)], STATUS_ADVICE)
  .transform((value) => (Array.isArray(value) ? value : [value]));

/** Conditions on the response body, all of which must hold. Plain text is shorthand for `contains`. */
const bodyExpectation = z.union(
  [
    z.string().min(1),
    z
      .strictObject({
        contains: z.string().min(1).optional().describe("Text that the body must contain"),
        not_contains: z.string().min(1).optional().describe("Text that the body must not contain"),
        equals: z.string().optional().describe("The whole body, ignoring surrounding whitespace"),
        regex: regexText.optional().describe("RE2 pattern that the body must match"),
        json: jsonMatches
          .optional()
          .describe('`[path, operator, value]`, such as `["queue.length", "lt", 100]`, or a list of them'),
      })
      .refine((expectation) => Object.values(expectation).some((value) => value !== undefined), {
        message: "is empty: set contains, not_contains, equals, regex or json",
      }),
  ],
  "expected text, or a mapping with contains, not_contains, equals, regex or json",
);

/** YAML reads `1.1` and `2` as numbers. */
const version = z
  .union([z.literal(1.1), z.literal(2), z.literal("1.1"), z.literal("2"), z.literal("auto")], {
    error: "is not a supported HTTP version: use 1.1, 2 or auto",
  })
  .transform((value) => String(value) as "1.1" | "2" | "auto");

const ROLES_ADVICE = "expected a path for each role, such as { primary: /primary, replica: /replica }";
const rolePath = z
  .string()
  .regex(/^\/(?!\/)[\u0021-\u007e]*$/, "is not a path: use one such as /primary, and set the port with port");

/** Options of the check `http`, which sends a request and tests the status and the body. */
export const httpOptions = z
  .strictObject({
    url: targetUrl(["http", "https"])
      .default("/")
      .describe(
        "Path to request. A full URL sets `Host`, TLS, SNI and optionally the port; the check still connects to the node",
      ),
    port: z
      .int()
      .min(1)
      .max(65_535)
      .optional()
      .describe("A separate health port. Overrides the port in `url`. Default: the node's"),
    port_attribute: z
      .string()
      .regex(ATTRIBUTE_NAME, INVALID_ATTRIBUTE_NAME)
      .optional()
      .describe("Node attribute that holds the health port, if it differs between nodes. Overrides `port`"),
    roles: z
      .strictObject(
        {
          primary: rolePath.describe("Path that returns a passing status only on the primary"),
          replica: rolePath.describe(
            "Path that returns a passing status only on a replica that may get reads",
          ),
        },
        { error: ({ code }) => (code === "invalid_type" ? ROLES_ADVICE : undefined) },
      )
      .refine(({ primary, replica }) => primary !== replica, {
        message: "has the same path for both roles: use one path for each",
      })
      .optional()
      .describe("Paths that tell the node's role, instead of `url`"),
    method: z
      .string()
      .regex(/^[A-Za-z]{1,20}$/, "is not an HTTP method: use one such as GET, HEAD or POST")
      .transform((text) => text.toUpperCase())
      .refine((text) => text !== "CONNECT", "CONNECT is not supported: use GET or HEAD")
      .default("GET")
      .describe("Request method; any except `CONNECT`"),
    headers: requestHeaders.default({}).describe("Request headers, such as `Host` or `Accept`"),
    body: z.string().optional().describe("Request body. Needs a method such as `POST`"),
    // The default is that of Consul, so a redirect to a login page fails.
    status: statuses.default(["200-299"]).describe("Statuses that pass, such as `200`, `200-299` or `2xx`"),
    degraded_status: statuses
      .optional()
      .describe("Statuses that degrade the node instead of failing it, such as `429`"),
    expect_body: bodyExpectation
      .optional()
      .describe("Text that the body must contain, or conditions that must all hold"),
    max_body: byteCount
      .default(1_048_576)
      .describe("Read at most this much of the body. Raise it if `expect_body` needs more"),
    redirects: z
      .int()
      .min(0)
      .max(10)
      .default(0)
      .describe("Redirects to follow, on the same node. The last status counts"),
    ...connectionOptions,
    certificate_expiry_days: certificateExpiryDays,
    http_version: version
      .default("1.1")
      .describe(
        "`auto` negotiates over TLS and uses 1.1 otherwise. `2` without TLS is h2c with prior knowledge",
      ),
    basic_auth: basicAuth,
    bearer_token_file: bearerTokenFile,
    slow: durationMs.optional().describe("A slower response degrades the node. Keep it below `timeout`"),
    fresh_every: z
      .int()
      .min(0)
      .max(1_000_000)
      .default(30)
      .describe(
        "Open a new connection every N checks, to detect full backlogs and client limits. 0 is never",
      ),
  })
  .superRefine(checkConnection("http"))
  .superRefine(({ method, body, expect_body, roles, url, degraded_status }, context) => {
    const report = (key: string, message: string) => refuseKey(context, key, message);
    if (body !== undefined && ["GET", "HEAD"].includes(method))
      report("body", "cannot be sent with GET or HEAD: use method: POST");
    if (roles !== undefined && url !== "/")
      report(
        "url",
        "cannot be combined with roles, which has the paths: remove it, and use port, tls or headers",
      );
    if (roles !== undefined && degraded_status !== undefined)
      report(
        "degraded_status",
        "cannot be combined with roles, because the status determines the role: remove it",
      );
    if (method === "HEAD" && expect_body !== undefined)
      report("expect_body", "cannot be used with HEAD, because the response has no body: use method: GET");
  });
export type HttpOptions = z.infer<typeof httpOptions>;
