/** Tracks the values of variables such as `${DB_PASSWORD}`, which are secret wherever a configuration uses them. */
import type { NodeAttributes } from "../../model/node.js";
import { expandVariables } from "../yaml/expand.js";
import type { Environment } from "../yaml/expand.js";
import type { FileConfig } from "../model.js";
import { isSecretVariable } from "./patterns.js";

/** A shorter value would match ordinary text. */
const SECRET_LENGTH_MIN = 4;

/** Whether a value can be told from ordinary text. */
export function isMaskable(value: string): boolean {
  return value.trim().length >= SECRET_LENGTH_MIN && !/^(true|false|none|null)$/i.test(value);
}

/** Whether a text that contains this secret must have got it from there. A password such as "postgres" proves nothing. */
export function isDistinctive(secret: string): boolean {
  return secret.length >= 8 && !/^[A-Za-z][a-z]{0,11}$/.test(secret);
}

/** The entry of `secretValues` that marks one attribute as secret, for a secret that is not distinctive. */
export function attributeEntry(name: string, value: NodeAttributes[string]): string {
  return `${name}=${value}`;
}

/** A variable and its default, with the key that directly precedes it, if any. */
const REFERENCE = /\$(?<=(?:([\w.-]{1,64})["']?: {1,8}["']?)?\$)\{(\w{1,200})(?::?-([^{}]{0,4096}))?\}/g;

/** The secret values and defaults of the variables in a text. @param ownKey The key, if the text is one YAML value. */
export function secretsUsedIn(text: string, env: Environment, ownKey = "") {
  const references = new Map([...text.matchAll(REFERENCE)].map((match) => [match.join(), match]));
  return [...references.values()].flatMap(([, key = ownKey, name = "", fallback = ""]) =>
    [expandVariables(`\${${name}-}`, env).text, fallback]
      .filter((value) => isSecretVariable(name, value, key))
      .map((value) => ({ key, value })),
  );
}

/** The candidates for `secretValues` that can be found without parsing the configuration. */
export function secretVariableValues(yaml: string, env: Environment): readonly string[] {
  const values = secretsUsedIn(yaml, env).flatMap(({ key, value }) =>
    key === "" || isDistinctive(value) ? [value] : [value, attributeEntry(key, value)],
  );
  return [...new Set(values)].filter(isMaskable);
}

/** Records which of `values` are in the parts of a configuration that leave this host. */
export function withSecretValues(config: FileConfig, values: ReadonlySet<string>): FileConfig {
  if (values.size === 0) return config;
  const usedIn = (part: object, nodes: readonly { readonly attributes: NodeAttributes }[]) => {
    const json = JSON.stringify(part);
    const entries = new Set(
      nodes.flatMap(({ attributes }) => Object.entries(attributes).map((each) => attributeEntry(...each))),
    );
    return secretValuesField(
      [...values].filter((value) => entries.has(value) || json.includes(JSON.stringify(value).slice(1, -1))),
    );
  };
  const nodes = config.agent.nodes.map((node) => ({ ...node, ...usedIn(node.attributes, [node]) }));
  const configured = Object.values(config.replicated.clusters).flatMap((cluster) => cluster.nodes);
  return { ...config, ...usedIn(config.replicated, configured), agent: { ...config.agent, nodes } };
}

/** For an optional `secretValues` field, which is absent if the list is empty. */
export function secretValuesField(values: readonly string[] = []): Pick<FileConfig, "secretValues"> {
  return values.length === 0 ? {} : { secretValues: values };
}

type AppliedConfig = { readonly yaml: string; readonly secretValues?: readonly string[] };

const valuesOfConfig = new WeakMap<AppliedConfig, readonly string[]>();

/**
 * The values of a configuration's secret variables.
 * @param env This coordinator's environment. It is the only source for a configuration that an older version applied.
 */
export function secretValuesOf(config: AppliedConfig, env: Environment): readonly string[] {
  const values = valuesOfConfig.get(config) ?? [
    ...(config.secretValues ?? []),
    ...secretVariableValues(config.yaml, env),
  ];
  valuesOfConfig.set(config, values);
  return values;
}
