import assert from "node:assert/strict";
import { test } from "node:test";
import { credentialsIn } from "./credentials.js";
import { describeWithoutSecrets } from "./masks.js";
import {
  COMMENT_SECRET,
  isHiddenValue,
  isSecretAttribute,
  isSecretTag,
  isSecretVariable,
  looksSecret,
} from "./patterns.js";

/** Whether each use treats a key with its value as a secret. */
const RULES: Readonly<Record<string, (key: string, value: string) => boolean>> = {
  diff: (key, value) => describeWithoutSecrets(value, [key]) !== value,
  error: (key, value) => isHiddenValue([key], value),
  line: (key, value) => looksSecret(`${key}: ${value}`),
  comment: (key, value) => COMMENT_SECRET.test(`# ${key}: ${value}`),
  attribute: isSecretAttribute,
  tag: (key, value) => isSecretTag(`${key}=${value}`),
  variable: (key, value) => isSecretVariable(key.toUpperCase(), value, ""),
  log: (key, value) => credentialsIn(value, key).length > 0,
};

/** A key, its value, and the rules that must match. No other rule may match. */
const CASES = [
  ["password", "duck", "diff error line comment attribute tag variable log"],
  ["api_key", "duck", "diff error line comment attribute tag variable log"],
  ["routing_key", "duck", "diff error line comment attribute variable log"],
  ["password_file", "/etc/duck", "line comment"],
  ["pasword", "duck", "line"],
  ["cookie", "duck", "line attribute variable"],
  ["dsn", "duck", "attribute variable log"],
  ["db_pw_old", "duck", "attribute variable"],
  ["shard_key", "duck", "line comment attribute"],
  ["note", "redis://app:duck@db", "diff error line attribute tag log"],
  ["note", "app:duck@db", "error line attribute"],
  ["note", "Authorization: Bearer duck", "diff error line comment attribute tag log"],
  ["note", "stats auth admin:duck", "diff error line attribute tag log"],
  ["note", "proxy_set_header X-Key duck;", "diff error line attribute tag log"],
  ["note", "web.basicauth.users=admin:duck", "diff error line attribute tag log"],
  ["note", "redis-cli -a duck", "error line attribute log"],
  ["note", "https://hooks.slack.com/duck", "error line comment attribute"],
  ["note", "-----BEGIN PRIVATE KEY-----", "error line attribute tag variable"],
  ["note", "xK9fQ2mZ7pLw", "variable"],
  ["build_id", "xK9fQ2mZ7pLw", ""],
  ["note", "db1.example.com:6379", ""],
  ["url", "/health", ""],
] as const;

test("each rule recognises the secrets of its use, and nothing else", () => {
  const matches = CASES.map(([key, value]) => {
    const names = Object.keys(RULES).filter((name) => RULES[name](key, value));
    return [key, value, names.join(" ")];
  });

  assert.deepEqual(matches, CASES);
});
