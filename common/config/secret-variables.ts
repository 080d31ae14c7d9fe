/** Tracks the values of variables such as `${DB_PASSWORD}`, which are secret wherever a configuration uses them. */
import { expandVariables } from "./expand.js";
import type { Environment } from "./expand.js";
import type { FileConfig } from "./model.js";
import { isSecretPath } from "./problem.js";

/** A shorter value would match ordinary text. */
const SECRET_LENGTH_MIN = 4;

const SECRET_SUFFIX = /(^|_)(key|pass|pw|dsn|auth)$/i;
/** Such a variable describes a secret, as `TOKEN_FILE` does. */
const HARMLESS_SUFFIX = /_(file|path|dir|addr|host|port|name|ttl)$/i;

export function isSecretVariable(name: string): boolean {
  return (isSecretPath([name]) || SECRET_SUFFIX.test(name)) && !HARMLESS_SUFFIX.test(name);
}

/** Whether a value can be told from ordinary text. */
export function isMaskable(value: string): boolean {
  return value.trim().length >= SECRET_LENGTH_MIN && !/^(true|false|none|null)$/i.test(value);
}

/** The values and the defaults of the secret variables that a configuration text refers to. */
export function secretVariableValues(yaml: string, env: Environment): readonly string[] {
  const values = [...yaml.matchAll(/\$\{(\w{1,200})(?::?-([^{}]{0,4096}))?\}/g)]
    .filter(([, name = ""]) => isSecretVariable(name))
    .flatMap(([, name = "", fallback = ""]) => [expandVariables(`\${${name}-}`, env).text, fallback]);
  return [...new Set(values)].filter(isMaskable);
}

/** Records which of `values` are in the parts of a configuration that leave this host. */
export function withSecretValues(config: FileConfig, values: readonly string[]): FileConfig {
  if (values.length === 0) return config;
  const usedIn = (part: object) => {
    const json = JSON.stringify(part);
    return secretValuesField(values.filter((value) => json.includes(JSON.stringify(value).slice(1, -1))));
  };
  const nodes = config.agent.nodes.map((node) => ({ ...node, ...usedIn(node.attributes) }));
  return { ...config, ...usedIn(config.replicated), agent: { ...config.agent, nodes } };
}

/** For an optional `secretValues` field, which is absent if the list is empty. */
export function secretValuesField(values: readonly string[] = []): {
  readonly secretValues?: readonly string[];
} {
  return values.length === 0 ? {} : { secretValues: values };
}
