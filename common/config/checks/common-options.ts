import * as z from "zod";
import { EXPIRY_WARNING_DAYS } from "../../model/node-certificate.js";
import { formatDuration, LONGEST_DURATION_MS, parseDuration } from "../../text/duration.js";
import { Pattern } from "../../text/pattern.js";
import { formats, hints, shownDefaults } from "../schema/hints.js";
import { tryParse } from "../schema/issues.js";

/*
 * Options shared by several check types. Their output must be plain JSON and valid input for the same schema, because
 * options are validated at load time, replicated, and parsed again by the check.
 */

const LIMITS = { minMs: 1, maxMs: LONGEST_DURATION_MS };

/** `500ms`, `10s`, `1m30s`; a bare number is milliseconds. Produces milliseconds. */
export const durationMs = z
  .union([z.string(), z.number()])
  .register(z.globalRegistry, { title: "duration" })
  .register(hints, { hint: "duration" })
  .transform((value, context) => tryParse(context, () => parseDuration(value, LIMITS)))
  .register(formats, { format: formatDuration });

/** A regular expression as text, in RE2's syntax and without slashes. */
export const regexText = z.string().superRefine((source, context) => {
  tryParse(context, () => new Pattern(source));
});

/** An absolute path on the host that runs the check. */
export const absolutePath = z
  .string()
  .regex(/^\/[^\0]*$/, "must be an absolute path (starting with /) on the host that uses it")
  .register(z.globalRegistry, { title: "absolute path" });

/** Text for a header or a protocol field, which must not contain control characters. */
export const fieldText = z.string().regex(/^[^\u0000-\u001f\u007f]*$/, "must not contain control characters");

/** TLS for an outgoing connection. `true` verifies the host name against the system CAs. */
export const tlsOption = z.union([
  z.boolean(),
  z
    .strictObject({
      ca_file: absolutePath.optional().describe("PEM file with the CAs to trust. Default: the system CAs"),
      cert_file: absolutePath.optional().describe("PEM file with the client certificate, for mTLS"),
      key_file: absolutePath.optional().describe("Private key of `cert_file`. Set both or neither"),
      server_name: fieldText
        .min(1)
        .optional()
        .describe("Name for SNI and verification. Default: the host in the address or URL"),
      skip_verify: z
        .boolean()
        .optional()
        .describe("Accept any certificate. This allows man-in-the-middle attacks"),
    })
    .refine((tls) => (tls.cert_file === undefined) === (tls.key_file === undefined), {
      message: "has only one of cert_file and key_file: set both or neither",
    }),
]);
export type TlsOption = z.infer<typeof tlsOption>;

const proxyProtocol = z
  .union([z.enum(["v1", "v2"]), z.literal(false)], {
    error: "is not a PROXY protocol version: use v1, v2 or false",
  })
  .optional();

export const EXPIRY_DESCRIPTION = "Warn this many days before the node's certificate expires. 0 is off";
export const expiryWarningDays = z.int().min(0).max(3650);

/** Options of every check that opens a connection. */
export const connectionOptions = {
  tls: tlsOption.optional().describe("Connect with TLS. `true` trusts the system CAs"),
  proxy_protocol: proxyProtocol.describe(
    "Start each connection with a PROXY protocol header. Default: as the node's traffic",
  ),
  certificate_expiry_days: expiryWarningDays
    .optional()
    .describe(EXPIRY_DESCRIPTION)
    .register(shownDefaults, { value: EXPIRY_WARNING_DAYS }),
} as const;

/** Connection options of the Redis checks. */
export const redisConnectionShape = {
  username: fieldText.min(1).optional().describe("ACL user. Without it, `AUTH` sends only the password"),
  password: z
    .union([z.string().min(1), z.array(z.string().min(1)).min(1).max(8)], {
      error: "expected a password, or a list of passwords with the newest first",
    })
    .optional()
    .describe("The server's password. During a rotation, a list with the newest first"),
  password_file: absolutePath
    .optional()
    .describe("One password per line, newest first. Changes need no reload. Overrides `password`"),
  ...connectionOptions,
  proxy_protocol: proxyProtocol.describe(
    "Send a PROXY protocol header. Redis itself rejects it, so set this only for a proxy in front of Redis",
  ),
  database: z
    .int()
    .min(0)
    .max(65_535)
    .optional()
    .describe("Database to `SELECT` after connecting")
    .register(shownDefaults, { value: 0 }),
} as const;
