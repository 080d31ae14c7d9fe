import type { Environment } from "../../../common/config/yaml/expand.js";
import {
  attributeEntry,
  isDistinctive,
  secretVariableValues,
} from "../../../common/config/secrets/variables.js";
import type { FormerConfig } from "../../state/config/model.js";
import type { NodeRecord } from "../../state/model.js";

const cache = new WeakMap<FormerConfig, readonly string[]>();

/**
 * The values of a configuration's secret variables.
 * @param env This coordinator's environment. It is the only source for a configuration that an older version applied.
 */
export function secretValuesOf(config: FormerConfig, env: Environment): readonly string[] {
  const values = cache.get(config) ?? [
    ...(config.secretValues ?? []),
    ...secretVariableValues(config.yaml, env),
  ];
  cache.set(config, values);
  return values;
}

/** A node without the attributes that are secret according to `values`, or to its own secret values. */
export function withoutSecretValues(node: NodeRecord, values: readonly string[] = []): NodeRecord {
  if (values.length === 0 && node.secretValues === undefined) return node;
  const secrets = values.concat(node.secretValues ?? []);
  const all = Object.entries(node.attributes);
  const kept = all.filter(
    ([name, value]) =>
      !secrets.includes(attributeEntry(name, value)) &&
      !secrets.some((secret) => String(value).includes(secret) && isDistinctive(secret)),
  );
  return kept.length === all.length ? node : { ...node, attributes: Object.fromEntries(kept) };
}
