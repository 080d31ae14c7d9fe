import * as z from "zod";
import { compileJsonMatcher } from "../../text/json-match.js";
import { byteSize } from "../schema/byte-size.js";
import { EXPIRY_DESCRIPTION, absolutePath, expiryWarningDays } from "./common-options.js";
import { checkedText, refuseKey, tryParse } from "../schema/issues.js";

/* Options shared by the `http` and `websocket` checks. Their output is valid input for the same schema. */

export const byteCount = byteSize({
  minBytes: 1,
  maxBytes: 64 * 2 ** 20,
  advice: "use a value such as 64KiB, from 1 byte to 64MiB",
});

/** A path or a full URL. The check always connects to the node; a URL's host sets Host and SNI. */
export function targetUrl(schemes: readonly string[]) {
  const advice = `use a path such as /health, or ${schemes.map((scheme) => `${scheme}://`).join(" or ")} with host and path`;
  return checkedText((text) => {
    if (text !== text.trim() || /[\s\u0000-\u001f\u007f]/.test(text))
      return `contains spaces or control characters: ${advice}`;
    if (!URL.canParse(text, "http://node/")) return `is not a valid URL: ${advice}`;
    if (text.startsWith("/") && !text.startsWith("//")) return null;
    if (!URL.canParse(text)) return `is neither a path nor a URL: ${advice}`;
    const url = new URL(text);
    if (!schemes.includes(url.protocol.slice(0, -1)) || url.hostname === "")
      return `has an unsupported scheme or no host: ${advice}`;
    if (url.username !== "" || url.password !== "") return "must not contain credentials: use basic_auth";
    return null;
  });
}

const HEADER_NAME = /^[A-Za-z0-9!#$%&'*+.^_`|~-]+$/;
const RESERVED_HEADERS =
  /^(content-length|transfer-encoding|connection|upgrade|keep-alive|te|trailer|expect|sec-websocket-.*)$/i;
/** Node and undici write headers as latin1. */
const HEADER_VALUE = /^[\t\u0020-\u007e\u0080-\u00ff]*$/;

/** Names are tokens (RFC 9110, section 5.6.2). Headers that control message framing are reserved. */
export const requestHeaders = z
  .record(z.string(), z.union([z.string(), z.number(), z.boolean()]).transform(String))
  .superRefine((headers, context) => {
    for (const [name, value] of Object.entries(headers)) {
      const refuse = (message: string) => refuseKey(context, name, message);
      if (!HEADER_NAME.test(name)) refuse("is not a valid header name: use letters, digits and -");
      else if (RESERVED_HEADERS.test(name))
        refuse("is a reserved header that clusterduck controls: remove it");
      else if (!HEADER_VALUE.test(value))
        refuse("contains characters that are not allowed in a header: use printable Latin-1 text");
    }
  });

export const basicAuth = z
  .strictObject({
    username: z
      .string()
      .regex(/^[^:\u0000-\u001f]*$/, "must not contain a colon or control characters")
      .describe("User name to send"),
    password: z.string().optional().describe("Password to send"),
    password_file: absolutePath
      .optional()
      .describe("File with the password, instead of `password`. Changes need no reload"),
  })
  .refine((auth) => (auth.password === undefined) !== (auth.password_file === undefined), {
    message: "needs exactly one of password and password_file",
  })
  .optional()
  .describe("Credentials for HTTP basic authentication");

export const bearerTokenFile = absolutePath
  .optional()
  .describe("File with a bearer token to send. Changes need no reload");

export const certificateExpiryDays = z
  .union([
    expiryWarningDays,
    z.strictObject({
      warn: expiryWarningDays.default(14).describe("Warn this many days before expiry. 0 is off"),
      degrade: expiryWarningDays
        .default(0)
        .describe("Degrade the node this many days before expiry. 0 is off"),
    }),
  ])
  .default(14)
  .describe(EXPIRY_DESCRIPTION);

const jsonMatcher = z
  .array(z.json())
  .min(2)
  .max(3)
  .superRefine((parts, context) => {
    tryParse(context, () => compileJsonMatcher(parts));
  });

/** `[path, operator, value]`, or a list of such matchers that must all hold. Produces a list. */
export const jsonMatches = z
  .union([z.array(z.array(z.json())), z.array(z.json())])
  .transform((value) => (Array.isArray(value[0]) ? value : [value]))
  .pipe(z.array(jsonMatcher).min(1).max(32));

type Connection = { readonly url: string } & Partial<
  Record<"tls" | "basic_auth" | "bearer_token_file", unknown>
>;

/** Refuses a `tls` that contradicts the URL, and two kinds of credentials. */
export function checkConnection(scheme: "http" | "ws") {
  const [article, schemes] = scheme === "http" ? ["an", ["http"]] : ["a", ["ws", "http"]];
  return ({ url, tls, basic_auth, bearer_token_file }: Connection, context: z.RefinementCtx): void => {
    const report = (key: string, message: string) => refuseKey(context, key, message);
    if (tls !== undefined && tls !== false && schemes.some((each) => url.startsWith(`${each}:`)))
      report("tls", `cannot be used with ${article} ${scheme}:// URL: use ${scheme}s:// or a path`);
    if (tls === false && schemes.some((each) => url.startsWith(`${each}s:`)))
      report("tls", `cannot be false with ${article} ${scheme}s:// URL: use ${scheme}:// or remove tls`);
    if (basic_auth !== undefined && bearer_token_file !== undefined)
      report("bearer_token_file", "cannot be combined with basic_auth: remove one of them");
  };
}
