import { CERTIFICATE_PATH } from "../../../common/config/proxies/bind.js";
import { haproxyQuote } from "../../../common/text/haproxy-quote.js";
import { booleanOf, integerOf } from "../attribute-values.js";
import { isPlainToken } from "../text.js";

/** The value type of an HAProxy server parameter. */
type Parameter =
  | { readonly kind: "flag" }
  | { readonly kind: "integer"; readonly min: number; readonly max: number }
  | { readonly kind: "time" }
  | { readonly kind: "word"; readonly allowed: readonly string[] }
  | { readonly kind: "token" };

const FLAG: Parameter = { kind: "flag" };
const TIME: Parameter = { kind: "time" };
const TOKEN: Parameter = { kind: "token" };
const integer = (min: number, max: number): Parameter => ({ kind: "integer", min, max });
const oneOf = (...allowed: readonly string[]): Parameter => ({ kind: "word", allowed });

const TLS_VERSIONS = oneOf("SSLv3", "TLSv1.0", "TLSv1.1", "TLSv1.2", "TLSv1.3");

/**
 * The node attributes that map to HAProxy server parameters, in rendering order. Attributes are free-form, so others
 * are silently ignored. `weight`, `disabled` and `comment` are handled in server-line.ts.
 * Source: HAProxy's configuration manual, section 5.2 (parameters of 2.4 and later).
 */
export const SERVER_PARAMETERS: ReadonlyMap<string, Parameter> = new Map<string, Parameter>([
  ["maxconn", integer(0, 10_000_000)],
  ["minconn", integer(0, 10_000_000)],
  ["maxqueue", integer(0, 10_000_000)],
  ["pool-max-conn", integer(-1, 10_000_000)],
  ["pool-purge-delay", TIME],
  ["cookie", TOKEN],
  ["backup", FLAG],
  ["check", FLAG],
  ["inter", TIME],
  ["fastinter", TIME],
  ["downinter", TIME],
  ["fall", integer(1, 1_000)],
  ["rise", integer(1, 1_000)],
  ["port", integer(1, 65_535)],
  ["addr", TOKEN],
  ["check-ssl", FLAG],
  ["check-sni", TOKEN],
  ["check-alpn", TOKEN],
  ["check-proto", oneOf("h1", "h2")],
  ["check-send-proxy", FLAG],
  ["agent-check", FLAG],
  ["agent-addr", TOKEN],
  ["agent-port", integer(1, 65_535)],
  ["agent-inter", TIME],
  ["observe", oneOf("layer4", "layer7")],
  ["error-limit", integer(1, 1_000_000)],
  ["on-error", oneOf("fastinter", "fail-check", "sudden-death", "mark-down")],
  ["on-marked-down", oneOf("shutdown-sessions")],
  ["on-marked-up", oneOf("shutdown-backup-sessions")],
  ["slowstart", TIME],
  ["track", TOKEN],
  ["ssl", FLAG],
  ["verify", oneOf("none", "required")],
  ["verifyhost", TOKEN],
  ["ca-file", TOKEN],
  ["crl-file", TOKEN],
  ["crt", TOKEN],
  ["sni", TOKEN],
  ["alpn", TOKEN],
  ["ciphers", TOKEN],
  ["ciphersuites", TOKEN],
  ["ssl-min-ver", TLS_VERSIONS],
  ["ssl-max-ver", TLS_VERSIONS],
  ["no-ssl-reuse", FLAG],
  ["allow-0rtt", FLAG],
  ["proto", oneOf("h1", "h2", "fcgi")],
  ["send-proxy", FLAG],
  ["send-proxy-v2", FLAG],
  ["send-proxy-v2-ssl", FLAG],
  ["proxy-v2-options", TOKEN],
  ["source", TOKEN],
  ["tfo", FLAG],
  ["namespace", TOKEN],
  ["init-addr", TOKEN],
  ["resolvers", TOKEN],
  ["resolve-prefer", oneOf("ipv4", "ipv6")],
  ["resolve-opts", TOKEN],
  ["resolve-net", TOKEN],
]);

const FILE_PARAMETERS = new Set(["ca-file", "crl-file", "crt"]);

/** HAProxy's time format: `500`, `2s`, `1500ms`, `1m`. */
const TIME_PATTERN = /^\d{1,9}(us|ms|s|m|h|d)?$/;

export type FormattedParameter =
  | { readonly kind: "written"; readonly text: string }
  | { readonly kind: "absent" }
  | { readonly kind: "refused"; readonly expected: string };

/** Formats one parameter, or returns what was expected if its value is invalid. `mayQuote` needs `quotedPaths`. */
export function formatParameter(
  name: string,
  value: string | number | boolean,
  mayQuote = true,
): FormattedParameter {
  const parameter = SERVER_PARAMETERS.get(name);
  if (parameter === undefined) return { kind: "absent" };
  switch (parameter.kind) {
    case "flag": {
      const isSet = booleanOf(value);
      if (isSet === null) return { kind: "refused", expected: "true or false" };
      return isSet ? { kind: "written", text: name } : { kind: "absent" };
    }
    case "integer": {
      const number = integerOf(value);
      if (number === null || number < parameter.min || number > parameter.max) {
        return { kind: "refused", expected: `an integer from ${parameter.min} to ${parameter.max}` };
      }
      return { kind: "written", text: `${name} ${number}` };
    }
    case "time":
      if (!TIME_PATTERN.test(String(value))) {
        return { kind: "refused", expected: 'a duration such as "500ms" or "2s"' };
      }
      return { kind: "written", text: `${name} ${value}` };
    case "word":
      if (!parameter.allowed.includes(String(value))) {
        return { kind: "refused", expected: `one of ${parameter.allowed.join(", ")}` };
      }
      return { kind: "written", text: `${name} ${value}` };
    case "token":
      // `false` turns the parameter off, as in `cookie: false`. `true` is not a usable value.
      if (value === false) return { kind: "absent" };
      if (mayQuote && FILE_PARAMETERS.has(name) && CERTIFICATE_PATH.test(String(value)))
        return { kind: "written", text: `${name} ${haproxyQuote(String(value))}` };
      if (value === true || !isPlainToken(String(value))) {
        return { kind: "refused", expected: "text without spaces, quotes, # or $" };
      }
      return { kind: "written", text: `${name} ${value}` };
  }
}
