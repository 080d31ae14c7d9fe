/**
 * The rules that recognise a secret. They differ by what a false match costs: an error message may hide too much, but
 * `config show` must stay readable, and a tag that matches is refused. `patterns.test.ts` compares them in one table.
 */
import type { JsonValue, KeyPath } from "../json.js";

/* Secrets within a text. */

/** Each pattern ends where its secret begins. A `$VAR` reference is not a secret. */
const SECRET_PREFIXES = [
  /:\/\/(?=[^/\s:@]*:[^/\s@$]+@)/,
  /authorization["']?\s*:\s*(?!(?:\w+\s+)?\$)(?=[^\s"'])/,
  /(?:passw(?:or)?d|secret|token|api[_-]?key)(?:=["']?|"\s*:\s*")(?=[^\s"'$&])/,
  // HAProxy directives. A password hash also starts with "$".
  /\b(?:stats[ \t]+auth|insecure-password|user[ \t]+\S+[ \t]+(?:groups[ \t]+\S+[ \t]+)?password|tcp-check[ \t]+send[ \t]+["']?auth\\?)[ \t]+(?=\S)(?!(?:[^\s:]+:)?\$\{\w+\}["']?(?:\s|$))/,
  // A header that HAProxy or nginx sets, unless its value is a variable or a sample expression.
  /(?:(?:set|add)[-_]header|\bhdr)[ \t]+["']?[\w-]{0,40}(?:auth|token|secret|key|passw|cookie)[\w-]{0,40}["']?[ \t]+(?=\S)(?!["']?(?:\w+\\? )?(?:%\[|\$\w|\$\{\w+\})|""|'')/,
  // Traefik labels.
  /\.(?:(?:basic|digest)auth\.users|authorization)=(?=\S)/,
];

/** A secret embedded in a URL, request body, shell command or load balancer directive. */
export const EMBEDDED_SECRET = new RegExp(SECRET_PREFIXES.map(({ source }) => source).join("|"), "i");

/** A scheme and a user name, which are not secret, and then the credential. */
const CREDENTIAL = /(["']?(?:(?:bearer|basic)\\? )?(?:[\w.-]{0,64}:)?)((?:\\[^rn"]|[^\s"'\\;@&])+)/.source;
export const EMBEDDED_CREDENTIAL = new RegExp(`(${EMBEDDED_SECRET.source})${CREDENTIAL}`, "gi");
/** These precede a credential in commands and templates, but ordinary words in messages. */
const ARGUMENT_PREFIX =
  /(?:^auth(?: \S+(?= \S))?|\b(?:requirepass|masterauth)|--(?:pass\w{0,6}|token)|(?:redis|valkey)-cli.{0,200}? -a|\bcurl.{0,200}? (?:-u|--user)) (?!["']?(?:[\w.-]{0,64}:)?[${])/;
export const ARGUMENT_CREDENTIAL = new RegExp(`(${ARGUMENT_PREFIX.source})${CREDENTIAL}`, "gim");

export const COMMENT_SECRET =
  /((?:pass(?:word|wd|phrase)?|secret|token|credential|authorization|api_?key|key)\w{0,100}["']?\s*[:=]\s*|https:\/\/(?:hooks\.slack|[\w.-]+\.(?:logic\.azure|webhook\.office|powerplatform))\.com[:\d]*\/)\S.*/i;

/** `user:password@` or `//user@` in an address. */
const USER_INFO = /(:(?!\/\/)|\/\/)[^\s*]\S{0,200}@/;
/** Only this many characters are searched, because no message shows more of a value. */
const SEARCHED_LENGTH = 10_000;
/** A Redis or HAProxy `auth`, a private key, or the URL of a chat's webhook. */
const CREDENTIALS =
  /\b(auth|requirepass|masterauth|bearer|--pass\w{0,6})["', ]{1,4}[^\s"',]|(redis|valkey)-cli.{0,200} -a |PRIVATE KEY|hooks?[./]\S/i;
/** Keys whose values can be secrets, with common misspellings of "password". */
const SECRET_KEY =
  /\b(env|environment|headers?|metadata|cookie|auth|pw|pwd|pas{1,3}(w\w{0,4})?|url|key)\b["']?\s{0,20}[:=]|\burl\W{1,20}http|[_-]key["']?:|pas{1,3}w|sswo|secret|token|credential|passphrase/i;

/** Whether a text contains a secret, wherever it is written. */
export function containsSecret(text: string): boolean {
  const start = text.slice(0, SEARCHED_LENGTH);
  return (
    (start.includes("@") && USER_INFO.test(start)) || CREDENTIALS.test(start) || EMBEDDED_SECRET.test(start)
  );
}

/** Whether a line of the file may contain a secret, regardless of its context. */
export function looksSecret(line: string): boolean {
  const rest = line.replaceAll(/\burl["']?: {1,20}["']?\//g, "");
  return SECRET_KEY.test(rest) || containsSecret(rest) || isSecretPath([rest]);
}

/** Whether a tag has a password, a password hash, a token or a private key. A flag such as `sendToken=true` has none. */
export function isSecretTag(tag: string): boolean {
  // Variables are already expanded, so a "$" is part of the value. `${1}` is a group in a Traefik replacement.
  const text = tag.replace(/=(true|false)$/i, "").replaceAll(/\$(?!\{)/g, "x");
  return EMBEDDED_SECRET.test(text) || text.includes("PRIVATE KEY");
}

/* Secrets by their key. */

/** Whether the value at `path` must never be shown. A `*_file` key holds a path, which is not secret. */
export function isSecretPath(path: KeyPath): boolean {
  if (path.at(-2) === "tls" && path.at(-1) === "key") return true;
  // A chat webhook's URL is a credential: it is enough to post messages.
  const actionIndex = path.findLastIndex((segment) =>
    ["do", "actions", "notifications"].includes(String(segment)),
  );
  // The URL may be under a wrong key, or under none. Callers can append the source line and the value to the path.
  if (
    actionIndex >= 0 &&
    path.slice(actionIndex).some((segment) => /\burl\b|https?:\/\//.test(String(segment)))
  )
    return true;
  // An environment variable, or a URL with a user name and password.
  if (path.includes("env") || /:\/\/[^/\s:]*:[^/\s]*@/.test(String(path.at(-1)) + String(path.at(-2))))
    return true;
  return path.some(
    (segment) =>
      typeof segment === "string" &&
      /password|passwd|passphrase|secret|token|credential|authorization|(api|routing)_?key|_pass\b|_pwd\b/i.test(
        segment,
      ) &&
      !/(_f|F)ile$/.test(segment),
  );
}

/** Every value under these keys counts as a secret, because the harmless ones cannot be identified. */
const SECRET_CONTAINERS = ["env", "headers", "metadata"];

/** Looks only at the last two keys, because a cluster may be named "tokens". */
export function isSecretKey(path: KeyPath): boolean {
  const [name = "", parent = ""] = path.filter((segment) => typeof segment === "string").reverse();
  // The length excludes the health checks of a top-level cluster named "notifications".
  if (path[0] === "notifications" && path.length <= 3 && name === "url") return true;
  return (
    isSecretPath([["tls", "do", "actions"].includes(parent) ? parent : "", name]) ||
    (SECRET_CONTAINERS.includes(parent) && !name.endsWith("_file"))
  );
}

/** Whether a message must not show the value at `path`. */
export function isHiddenValue(path: KeyPath, value: JsonValue | undefined): boolean {
  if (isSecretPath(path) || path.slice(2).some((segment) => SECRET_CONTAINERS.includes(String(segment))))
    return true;
  return typeof value === "string" && containsSecret(value);
}

/** Besides the names that are secret everywhere. A `cookie` value lets a client choose its server. */
const SECRET_NAME = /(^|[_.-])(cookie|auth|key|pass|pw|pwd|dsn)($|[_.-])/i;

export function isSecretAttribute(name: string, value: string | number | boolean): boolean {
  const words = name.replaceAll(/(?<=[a-z\d])(?=[A-Z])/g, "_");
  // The label `clusterduck.NAME=VALUE` must not publish what the tag `NAME=VALUE` may not.
  return SECRET_NAME.test(words) || isHiddenValue([name], value) || isSecretTag(`.${name}=${value}`);
}

/* Secret variables, by their name or the shape of their value. */

const SECRET_SUFFIX = /(^|_)(key|pass|pw|dsn|auth)$/i;
/** Such a name describes a secret, as `TOKEN_FILE` does, or is another kind of key. */
const HARMLESS_SUFFIX = /_(file|path|dir|addr|host|port|name|ttl)$|(public|shard|partition|sort)_key$/i;
/** These count anywhere in a variable's name, as in `DB_PW_OLD`, unless it ends like `PUBLIC_NAME`. */
const SECRET_WORD =
  /(^|_)([a-z]{0,12}(key|pass|pw|pwd|auth)|dsn|login|sk|psk|pat|pin|jwt|hmac|salt|pepper|bearer|creds?|cookie|webhook)\d*($|_)/i;
/** Identifiers, which may look random. */
const PUBLIC_NAME =
  /(^|[_.-])(host(name)?|fqdn|domain|addr(ess)?|ip|name|node|pod|instance|cluster|service|rack|zone|region|dc|version|release|build|commit|sha|rev(ision)?|ref|branch|digest|checksum|image|tag|(u|uu|gu)?id|serial|type|mode|weight)\d*$/i;

export function isSecretName(name: string): boolean {
  return (isSecretPath([name]) || SECRET_SUFFIX.test(name)) && !HARMLESS_SUFFIX.test(name);
}

/** @param key The YAML key that is set from the variable. Empty if it is not known. */
export function isSecretVariable(name: string, value: string, key: string): boolean {
  if (/^(true|false|none|null|)$/i.test(value)) return false;
  if (isSecretName(name)) return true;
  if (HARMLESS_SUFFIX.test(name) || PUBLIC_NAME.test(name) || PUBLIC_NAME.test(key)) return false;
  // `AUTH_URL` and `LOGIN_SERVER` are addresses.
  const isAddress = /_(url|uri|server|endpoint)$/i.test(name) && !/webhook/i.test(name);
  return (SECRET_WORD.test(name) && name !== "PWD" && !isAddress) || hasSecretShape(value);
}

const PUBLIC_SHAPES = [
  // A host name, an address or an image.
  /^[a-z\d-]+(\.[a-z\d-]+)+\.?([:/][a-z\d./:@_-]*)?$/,
  // A version, or a time.
  /^v?\d+\.\d[\w.+~-]*$|^\d{4}-?\d\d-?\d\dT[\d:.+Z-]+$/,
  // A commit, a digest, or a cloud resource.
  /^([\da-f]{40}|\S*sha256:[\da-f]{64}|[a-z]+-[\da-f]{17})$/,
  // A path.
  /^(unix:)?\/[^+=]*$/,
];

function hasSecretShape(value: string): boolean {
  if (PUBLIC_SHAPES.some((shape) => shape.test(value))) return false;
  const text = value.replace(/^\w+:\/\/[^/@]*(\/|$)/, "");
  const isUuid = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(text);
  const hasPasswordSymbols =
    text === value && [/^\S{8,}$/, /[a-z]/i, /\d/, /[!#$%&*^]/].every((each) => each.test(text));
  const namesItself =
    text === value && /(?<![a-z])(s[e3]cr[e3]t|p[a@4]ssw[o0]rd|PRIVATE KEY)(?![a-z])/i.test(text);
  return isUuid || hasPasswordSymbols || namesItself || text.split(/[^A-Za-z\d]/).some(looksRandom);
}

/** Random text changes between digits, lower case and upper case more often than words do. */
function looksRandom(run: string): boolean {
  const pieces = run.match(/[A-Z]?[a-z]+|[A-Z]+|\d+/g)?.length ?? 0;
  const isMixedCase = /[a-z]/.test(run) && /[A-Z]/.test(run);
  if (isMixedCase) return pieces >= 4 && run.length >= 8 && run.length / pieces < (run.length < 16 ? 3 : 4.5);
  // Short commit and container IDs have up to 12 characters.
  return run.length >= 24 || (pieces >= 4 && run.length > 12);
}
