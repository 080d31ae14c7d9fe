import * as z from "zod";
import {
  EXPIRY_DESCRIPTION,
  expiryWarningDays,
  fieldText,
  regexText,
  connectionOptions,
} from "./common-options.js";
import { refuseValue } from "../schema/issues.js";

const hexText = z
  .string()
  .regex(/^([0-9A-Fa-f]{2}[ :]?)+$/, 'is not hexadecimal: use pairs of digits, such as "0d0a" or "0d 0a"');

/** Text with the escapes \r \n \t \0 \xNN and \\ . */
const escapedText = z
  .string()
  .min(1)
  .regex(
    /^([^\\]|\\[rnt0\\]|\\x[0-9A-Fa-f]{2})*$/,
    "has an unknown escape sequence: use \\r \\n \\t \\0 \\xNN or \\\\",
  );

const payload = z.union([
  escapedText,
  z.strictObject({ hex: hexText.describe('Binary data, such as `"0d 0a"`') }),
]);
const expectation = z.union([
  ...payload.options,
  z.strictObject({ regex: regexText.min(1).describe("RE2 pattern that the response must match") }),
]);

/** Options of the check `tcp`, which connects and can exchange bytes. */
export const tcpOptions = z
  .strictObject({
    send: payload
      .optional()
      .describe("Data to send after connecting. Escapes: `\\r`, `\\n`, `\\t`, `\\0`, `\\xNN` and `\\\\`"),
    expect: expectation
      .optional()
      .describe("Text, `hex` or `regex` that must occur in the first 64 KiB of the response"),
    flow: z
      .array(
        z.union([
          z.strictObject({ send: payload.describe("Data to send") }),
          z.strictObject({ expect: expectation.describe("Data to wait for") }),
        ]),
      )
      .min(1)
      .max(32)
      .optional()
      .describe("Up to 32 steps, instead of one `send` and `expect`"),
    ...connectionOptions,
    certificate_expiry_days: expiryWarningDays.default(14).describe(EXPIRY_DESCRIPTION),
    mysql_user: fieldText
      .min(1)
      .max(128)
      .optional()
      .describe("Account without a password, for the login to a MySQL server. Default: anonymous"),
    persistent: z
      .boolean()
      .default(false)
      .describe(
        "Reuse the connection, if the protocol allows several requests on it. Needs `send` and `expect`",
      ),
  })
  .superRefine(({ send, expect, flow, persistent }, context) => {
    const refuse = (message: string): void => refuseValue(context, message);
    if (flow !== undefined && (send ?? expect) !== undefined)
      refuse("flow cannot be combined with send or expect: use one of the two forms");
    if (!persistent) return;
    if ((expect ?? flow) === undefined)
      refuse("persistent requires expect: an open connection alone does not show that the service responds");
    const startsWithExpect = flow?.[0] ? "expect" in flow[0] : expect !== undefined && send === undefined;
    if (startsWithExpect)
      refuse(
        "persistent requires send before expect, because a service sends its greeting only once per connection: start with send, or remove persistent",
      );
  });

export type TcpOptions = z.infer<typeof tcpOptions>;
export type TcpPayload = z.infer<typeof payload>;
export type TcpExpectation = z.infer<typeof expectation>;
