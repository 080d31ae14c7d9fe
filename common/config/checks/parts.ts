import * as z from "zod";
import { LONGEST_DURATION_MS, parseDuration } from "../../text/duration.js";
import { messageOf } from "../../errors.js";
import { Pattern } from "../../text/pattern.js";
import { hints } from "../schema/hints.js";

/*
 * Pieces that several check types share. Whatever they produce is plain JSON and passes the same schema
 * again: options are checked when the file is read, replicated, and read again by the check itself.
 */

const LIMITS = { minMs: 1, maxMs: LONGEST_DURATION_MS };

/** `500ms`, `10s`, `1m30s`; a bare number is milliseconds. Produces milliseconds. */
export const durationMs = z
  .union([z.string(), z.number()])
  .register(hints, { hint: "duration" })
  .transform((value, context) => {
    try {
      return parseDuration(value, LIMITS);
    } catch (thrown) {
      context.addIssue({ code: "custom", message: messageOf(thrown) });
      return z.NEVER;
    }
  });

/** A regular expression as text, in RE2's syntax and without slashes. */
export const regexText = z.string().superRefine((source, context) => {
  try {
    new Pattern(source);
  } catch (thrown) {
    context.addIssue({ code: "custom", message: messageOf(thrown) });
  }
});

/** An absolute path on the host that runs the check. */
export const absolutePath = z
  .string()
  .regex(/^\/[^\0]*$/, "must be an absolute path (starting with /) on the host that uses it");

/** Text that becomes a header or a protocol word: no control characters. */
export const wordText = z.string().regex(/^[^\u0000-\u001f\u007f]*$/, "must not contain control characters");

/** TLS towards the node. `true`: the system's authorities, verified against the node's host name. */
export const tlsOption = z.union([
  z.boolean(),
  z
    .strictObject({
      /** PEM file with the authorities to trust instead of the system's. */
      ca_file: absolutePath.optional(),
      /** PEM files of our own certificate and its key; both or neither. */
      cert_file: absolutePath.optional(),
      key_file: absolutePath.optional(),
      /** The name to ask for (SNI) and to verify, when the address does not tell. */
      server_name: wordText.min(1).optional(),
      /** Accept any certificate. The connection is then open to whoever stands between. */
      skip_verify: z.boolean().optional(),
    })
    .refine((tls) => (tls.cert_file === undefined) === (tls.key_file === undefined), {
      message: "has only one of cert_file and key_file: set both or neither",
    }),
]);
export type TlsOption = z.infer<typeof tlsOption>;

/** Warn this many days before the node's certificate expires. 0: never. */
export const expiryWarningDays = z.int().min(0).max(3650);

/** How a Redis check connects. */
export const redisConnectionShape = {
  /** ACL user; without it, AUTH names no user. */
  username: wordText.min(1).optional(),
  /** The newest first: while it is rotated, servers may know any of them. */
  password: z
    .union([z.string().min(1), z.array(z.string().min(1)).min(1).max(8)], {
      error: "expected a password, or a list of passwords with the newest first",
    })
    .optional(),
  /**
   * One on a line, the newest first. Read again for each connection, so a rotated password needs no restart. Wins over
   * `password`.
   */
  password_file: absolutePath.optional(),
  tls: tlsOption.optional(),
  certificate_expiry_days: expiryWarningDays.optional(),
  database: z.int().min(0).max(65_535).optional(),
} as const;
