import { attributeEntry, isDistinctive } from "../../../common/config/secrets/variables.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";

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
