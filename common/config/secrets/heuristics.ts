/** Guesses from names and from the shape of values which variables hold credentials. */
import { isSecretPath } from "../problems/problem.js";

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
  return (SECRET_WORD.test(name) && name !== "PWD" && !isAddress) || looksSecret(value);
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

function looksSecret(value: string): boolean {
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
