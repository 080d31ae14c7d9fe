/** The key tables of configuration.md and checks.md. */
import { CHECK_SCHEMAS } from "../../common/config/checks/index.js";
import { code, table } from "./markdown.js";
import { isRequiredIn, mappingsAt, rowsOf } from "./schema-rows.js";
import type { KeyRow, RowContext, SchemaPart } from "./schema-rows.js";

type Section = {
  readonly page: string;
  readonly heading: string;
  /** See `mappingsAt`. */
  readonly path: string;
  /** For checks: only the keys of this type or, with null, only those that all types share. */
  readonly type?: string | null;
};

const CHECKS = "clusters.health_checks";

/**
 * The mappings with a table of their own. Any other is listed in the table of its parent. A key that an earlier table
 * of the page has in the same form becomes a link to that table.
 */
const SECTIONS: readonly Section[] = [
  ...Object.entries({
    "Top level": "",
    Clusters: "clusters",
    Nodes: "clusters.nodes",
    Policy: "clusters.policy",
    "Failover policy": "clusters.failover_policy",
    Pool: "clusters.pool",
    Notifications: "notifications",
    Triggers: "clusters.triggers",
    Actions: "clusters.triggers.do",
    Balancers: "balancers",
    Frontends: "balancers.frontends",
    Reload: "balancers.reload",
    Coordinator: "coordinator",
    Kubernetes: "coordinator.kubernetes",
    Store: "coordinator.store",
    TLS: "coordinator.tls",
    Sentinel: "coordinator.sentinel",
    Transports: "transports",
    Agent: "agent",
    Sources: "agent.sources",
    Proxies: "agent.proxies",
    exec_checks: "agent.exec_checks",
    Commands: "agent.commands",
  }).map(([heading, path]) => ({ page: "configuration.md", heading, path })),
  { page: "checks.md", heading: "Settings for all checks", path: CHECKS, type: null },
  { page: "checks.md", heading: "TLS", path: `${CHECKS}.tls` },
  ...Object.keys(CHECK_SCHEMAS).map((type) => ({ page: "checks.md", heading: type, path: CHECKS, type })),
];

export const KEY_TABLES = Object.fromEntries(
  SECTIONS.map((section) => [`keys.${section.type ?? (section.path || "top")}`, () => keyTable(section)]),
);

/** A key with its nested keys. */
type Entry = {
  readonly key: string;
  readonly rows: readonly KeyRow[];
  /** The values of `type` or `via` with which the key exists in this form. Empty if it does with all. */
  readonly variants: readonly string[];
};

function keyTable(section: Section): string {
  const earlier = SECTIONS.slice(0, SECTIONS.indexOf(section)).filter(({ page }) => page === section.page);
  const selector = section.type ? undefined : selectorOf(mappingsAt(section.path));
  const rows = selector === undefined ? [] : [selectorRow(section, selector)];
  const repeated = new Map<string, { subject: string; owner: Section; keys: Set<string> }>();
  for (const [identity, { key, rows: own, variants }] of entriesOf(section)) {
    if (key === selector || (section.type && key === "type")) continue;
    const label = section.type ? "" : variants.map(code).join(", ");
    const owner = earlier.find((each) => entriesOf(each).has(identity));
    if (owner === undefined) {
      rows.push(...own.map((row) => (label === "" ? row : labelled(row, label))));
      continue;
    }
    const group = repeated.get(label + owner.heading) ?? { subject: label, owner, keys: new Set() };
    repeated.set(label + owner.heading, group);
    group.keys.add(code(key));
  }
  const links = [...repeated.values()].map(
    ({ subject, owner, keys }) =>
      `More keys${subject && ` for ${subject}`}, as in [${owner.heading}](${linkTo(owner, section)}): ${[...keys].join(", ")}.`,
  );
  return `${table(["Key", "Type", "Default", "Description"], rows)}\n\n${links.join("\n")}`;
}

function labelled([key, type, defaultText, description]: KeyRow, label: string): KeyRow {
  return [key, type, defaultText, `${label}: ${description}`];
}

const entriesBySection = new Map<Section, ReadonlyMap<string, Entry>>();

/** By the text of their rows. */
function entriesOf(section: Section): ReadonlyMap<string, Entry> {
  const entries = entriesBySection.get(section) ?? collectEntries(section);
  entriesBySection.set(section, entries);
  return entries;
}

function collectEntries(section: Section): ReadonlyMap<string, Entry> {
  const mappings = mappingsAt(section.path);
  const selector = selectorOf(mappings);
  const linked = SECTIONS.filter(({ type }) => !type).flatMap((each) =>
    mappingsAt(each.path).map((mapping) => ({ mapping, link: linkTo(each, section) })),
  );
  const found = new Map<string, { key: string; rows: readonly KeyRow[]; variants: Set<string> }>();
  for (const mapping of mappings) {
    const context: RowContext = { linked, listed: new Set() };
    for (const [key, part] of Object.entries(mapping.properties ?? {})) {
      const rows = rowsOf(
        key,
        part,
        isRequiredIn(selector === undefined ? mappings : [mapping], key),
        context,
      );
      const identity = JSON.stringify(rows);
      const entry = found.get(identity) ?? { key, rows, variants: new Set() };
      found.set(identity, entry);
      entry.variants.add(variantOf(mapping, selector));
    }
  }
  const variantCount = new Set(mappings.map((mapping) => variantOf(mapping, selector))).size;
  const entries = [...found].map(([identity, { key, rows, variants }]): [string, Entry] => [
    identity,
    { key, rows, variants: variants.size === variantCount ? [] : [...variants] },
  ]);
  const { type } = section;
  if (type === undefined) return new Map(entries);
  return new Map(
    entries.filter(([, { variants }]) => (type === null ? variants.length === 0 : variants.includes(type))),
  );
}

/** The key whose value selects one of the mappings. */
function selectorOf(mappings: readonly SchemaPart[]): string | undefined {
  return ["type", "via"].find((key) => new Set(mappings.map((mapping) => variantOf(mapping, key))).size > 1);
}

function variantOf({ properties }: SchemaPart, selector = ""): string {
  return String(properties?.[selector]?.const);
}

function selectorRow(section: Section, selector: string): KeyRow {
  const meanings = mappingsAt(section.path).map((mapping) => {
    const value = variantOf(mapping, selector);
    const name = section.type === null ? `[${code(value)}](#${value})` : code(value);
    return `${name}: ${mapping.properties?.[selector]?.description}`;
  });
  return [code(selector), "text", "required", [...new Set(meanings)].join(". ")];
}

function linkTo({ page, heading }: Section, from: Section): string {
  return `${page === from.page ? "" : page}#${heading.toLowerCase().replaceAll(" ", "-")}`;
}
