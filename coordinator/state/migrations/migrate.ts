/**
 * The migration step for stored values: it gives fields that were added later their defaults.
 * Log entries (`codec.ts`) and snapshots (`snapshot.ts`) pass through it, whether they come from a data directory, a
 * backup, etcd or the leader. The rules are in docs/decisions/mixed-versions.md.
 */
import type { ReplicatedConfig } from "../../../common/config/model.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import type { NodeRecord, RequestRecord } from "../model.js";
import type { RolloutRecord } from "../proxies/model.js";
import { firstRotation, placeOfOverlay } from "../nodes/rotation.js";
import { stableJson } from "../state.js";

type Part = Readonly<Record<string, unknown>>;

type AddedFields = {
  /** The first feature level at which every coordinator applies these defaults. */
  readonly level: number;
  /** Where the fields are. `*` stands for every entry of a list or mapping. */
  readonly path: readonly string[];
  /** What the configuration parser produces for a file that does not use the fields. */
  readonly defaults: Part;
};

/** Required fields that an older stored configuration may lack. Append only, in order of level. */
const ADDED_CONFIG_FIELDS: readonly AddedFields[] = [
  { level: 15, path: ["balancers", "*"], defaults: { template: "" } satisfies Partial<BalancerConfig> },
  {
    level: 15,
    path: ["balancers", "*", "target"],
    defaults: { check: "", health: "" } satisfies Partial<ProxyTargetConfig>,
  },
];

/** Maps a migrated value to the value that was stored. */
const storedForms = new WeakMap<object, object>();

export function migrateConfig(stored: ReplicatedConfig): ReplicatedConfig {
  return configAtLevel(stored, Infinity);
}

/** Migrates one snapshot record. `collection` names its map or list in the state, such as "nodes". */
export function migrateRecord(collection: string, stored: unknown): unknown {
  switch (collection) {
    case "nodes":
      return migrateNode(stored as NodeRecord);
    case "requests": {
      const request = stored as RequestRecord;
      return request.node === undefined ? request : { ...request, node: migrateNode(request.node) };
    }
    case "rollouts": {
      const rollout = stored as RolloutRecord;
      return { ...rollout, before: balancerAtLevel(rollout.before, Infinity) };
    }
    default:
      return stored;
  }
}

/** Level 1 stored no rotation: a node received traffic if it was healthy and had no override. */
function migrateNode(node: NodeRecord): NodeRecord {
  if (Object.hasOwn(node, "rotation")) return node;
  const rotation =
    node.overlay === null ? firstRotation(node, 0) : { ...placeOfOverlay(node.overlay), sinceMs: 0 };
  return { ...node, role: null, standby: "", zone: "", rotation };
}

/**
 * A configuration, or a load balancer in it, without the defaults that migration added. Snapshots hold this form,
 * because an older coordinator that installs one must get the state that it would have computed from the log.
 */
export function asStored<Value extends ReplicatedConfig | BalancerConfig>(value: Value): Value {
  return (storedForms.get(value) as Value | undefined) ?? value;
}

/**
 * A configuration with only the defaults that every coordinator of a feature level applies. The state machine compares
 * this form: otherwise an older coordinator would see a change where a newer one sees none.
 */
export function configAtLevel(config: ReplicatedConfig, level: number): ReplicatedConfig {
  return ADDED_CONFIG_FIELDS.filter((added) => added.level <= level).reduce(
    (value, { path, defaults }) => updateAt(value, path, (part) => withDefaults(part, defaults)),
    asStored(config),
  );
}

/** `configAtLevel` for one load balancer. */
export function balancerAtLevel(balancer: BalancerConfig, level: number): BalancerConfig {
  const config = { clusters: {}, balancers: { only: asStored(balancer) } };
  return configAtLevel(config, level).balancers["only"] ?? balancer;
}

/**
 * The forms in which older programs represent a freshly parsed configuration, newest first. A hash that an older program
 * stored is the hash of one of them.
 */
export function olderForms(config: ReplicatedConfig): readonly ReplicatedConfig[] {
  let form = config;
  return ADDED_CONFIG_FIELDS.toReversed().map(({ path, defaults }) => {
    form = updateAt(form, path, (part) => withoutDefaults(part, defaults));
    return form;
  });
}

function withDefaults(part: Part, defaults: Part): Part {
  const missing = Object.entries(defaults).filter(([key]) => !Object.hasOwn(part, key));
  return missing.length === 0 ? part : { ...part, ...Object.fromEntries(missing) };
}

function withoutDefaults(part: Part, defaults: Part): Part {
  const isDefault = (key: string): boolean =>
    Object.hasOwn(defaults, key) && stableJson(part[key]) === stableJson(defaults[key]);
  return Object.fromEntries(Object.entries(part).filter(([key]) => !isDefault(key)));
}

/** Copies only the objects that change, and remembers the stored form of each. Absent and null parts are skipped. */
function updateAt<Value>(value: Value, path: readonly string[], update: (part: Part) => Part): Value {
  if (typeof value !== "object" || value === null) return value;
  const updated = path.length === 0 ? update(value as Part) : updateChildren(value as Part, path, update);
  if (updated !== value) storedForms.set(updated, storedForms.get(value) ?? value);
  return updated as Value;
}

function updateChildren(
  parent: Part,
  [step, ...rest]: readonly string[],
  update: (part: Part) => Part,
): object {
  const entries = Object.entries(parent).map(
    ([key, child]) => [key, step === "*" || step === key ? updateAt(child, rest, update) : child] as const,
  );
  if (entries.every(([key, child]) => child === parent[key])) return parent;
  return Array.isArray(parent) ? entries.map(([, child]) => child) : Object.fromEntries(entries);
}
