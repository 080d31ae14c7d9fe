import { filters, Liquid, LiquidError } from "liquidjs";
import type { Context, Template } from "liquidjs";

import { routedFrontendsOf } from "../../../common/config/proxies/route-table.js";
import { messageOf } from "../../../common/errors.js";
import { parseAddress } from "../../../common/model/address.js";
import { combinedText } from "../../../common/model/file-texts.js";
import { generationOf } from "../../../common/model/generation.js";
import { nodeKey } from "../../../common/model/node.js";
import { TEMPLATE_LIMITS } from "../../../common/template/limits.js";
import { CheckedContext } from "../../../common/template/unknown-properties.js";
import type { RenderedFile } from "../../../agent/appliers/applier.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../balancer-view.js";
import { renderErrorsOf } from "../problems.js";
import type { Rendering } from "../rendering.js";
import { hasControlCharacter } from "../text.js";

const liquid = new Liquid({
  strictVariables: true,
  // Allows undefined variables in `default:` and `{% if %}`.
  lenientIf: true,
  strictFilters: true,
  ...TEMPLATE_LIMITS,
  outputEscape: (value: string | number | boolean | object | null) => {
    const text = typeof value === "object" ? JSON.stringify(value) : String(value);
    // An attribute with a newline could inject a line into the file.
    if (hasControlCharacter(text)) throw new Error(`${JSON.stringify(text)} contains a control character`);
    return text;
  },
});
// `raw` bypasses the check above. The other filters are not deterministic.
const DISABLED_FILTERS = [
  "raw",
  "sample",
  "date",
  "date_to_xmlschema",
  "date_to_rfc822",
  "date_to_string",
  "date_to_long_string",
];
for (const filter of DISABLED_FILTERS) liquid.unregisterFilter(filter);
// Plain Liquid compares the whole list in `where: "tags", "seed"`, and selects nothing. Jekyll's mode searches it.
for (const name of ["where", "reject", "find", "find_index", "has"]) {
  const select = filters[name] as (...values: unknown[]) => unknown;
  liquid.registerFilter(name, function (items: unknown, property: unknown, wanted: unknown) {
    const opts = { ...liquid.options, jekyllWhere: property === "tags" && typeof wanted === "string" };
    const context = Object.create(this.context, { opts: { value: opts } }) as Context;
    return select.call({ ...this, context }, items, property, wanted);
  });
}

/** Renders the user's Liquid templates. They see the first cluster as `cluster`, and all by name as `clusters`. */
export function renderTemplate(view: BalancerView): Rendering {
  const { balancer, clusters } = view;
  const { name } = balancer;
  const problems = [...renderErrorsOf(view)];
  if (problems.length > 0) return { kind: "refused", balancer: name, problems };
  const warnings: string[] = [];
  const values = clusters.map((cluster) => clusterValue(cluster, warnings));
  if (!mayFeedModule(balancer))
    for (const each of values.flatMap((cluster) => [cluster, ...cluster.nodes]))
      unlist(each, ["role", "tags"]);
  const scope = {
    balancer: name,
    cluster: values[0],
    clusters: Object.fromEntries(values.map((each) => [each.name, each])),
    frontends: routedFrontendsOf(balancer).map((frontend) => ({
      ...frontend,
      routes: frontend.routes.map(({ stripPrefix = false, ...row }) =>
        view.hasLegacyProtocols
          ? row
          : unlist({ ...row, strip_prefix: stripPrefix }, stripPrefix ? [] : ["strip_prefix"]),
      ),
    })),
  };
  const { template } = balancer;
  const isSingleFile = typeof template === "string";
  const unknownProperties: string[] = [];
  const files: RenderedFile[] = [];
  for (const [file, source] of isSingleFile ? [["", template] as const] : Object.entries(template)) {
    const subject = isSingleFile ? "template" : `template "${file}"`;
    try {
      const context = new CheckedContext(scope, liquid.options, { sync: true }, { liquid });
      context.watch(values.filter(({ tags }) => tags !== undefined));
      const text = String(liquid.renderSync(parseCached(source), context));
      for (const message of context.unknown.values()) unknownProperties.push(`${subject}: ${message}`);
      files.push({ role: "config", ...(isSingleFile ? {} : { name: file }), text });
    } catch (thrown) {
      const problem = thrown instanceof LiquidError ? thrown.message : messageOf(thrown);
      problems.push(`error in ${subject}: ${problem}`);
    }
  }
  if (problems.length > 0) return { kind: "refused", balancer: name, problems };
  const routable = new Set(
    clusters.flatMap(({ name: cluster, nodes }) =>
      nodes.filter(({ place }) => place === "in").map(({ addr }) => nodeKey({ cluster, addr })),
    ),
  );
  const generation = generationOf(combinedText(files));
  return {
    kind: "rendered",
    balancer: name,
    generation,
    files,
    routable,
    warnings: [...warnings, ...unknownProperties],
    unknownProperties,
  };
}

/** A module reads its input as JSON. The coordinators do not know an agent's module, only the template that it needs. */
function mayFeedModule({ deliver, target, template }: BalancerView["balancer"]): boolean {
  if (deliver !== "agents") return target?.module !== undefined;
  return typeof template === "string" && template.replaceAll(/\s/g, "") === "{{clusters|json}}";
}

/** Leaves properties out of `json` and of loops, so that an upgrade does not change a file that prints whole objects. */
function unlist<Value extends object>(value: Value, names: readonly string[]): Value {
  for (const name of names) if (name in value) Object.defineProperty(value, name, { enumerable: false });
  return value;
}

const PARSE_CACHE_MAX = 100;
const parseCache = new Map<string, Template[]>();

function parseCached(text: string): Template[] {
  const templates = parseCache.get(text) ?? liquid.parse(text);
  if (parseCache.size >= PARSE_CACHE_MAX) parseCache.clear();
  parseCache.set(text, templates);
  return templates;
}

function clusterValue({ name, type, tags, nodes }: ClusterSlice, warnings: string[]) {
  const all = nodes.flatMap((node) => {
    try {
      return [nodeValue(node)];
    } catch (thrown) {
      warnings.push(`cluster "${name}": ${messageOf(thrown)}; the node is omitted`);
      return [];
    }
  });
  return { name, type, nodes: all, active: all.filter(({ active }) => active), ...(tags && { tags }) };
}

function nodeValue(node: NodeSlice) {
  const { addr, attributes, place } = node;
  const address = parseAddress(addr);
  const where =
    address.kind === "tcp"
      ? { host: address.host, port: address.port, ip: node.ip ?? address.host }
      : { host: "", port: 0, ip: "", path: address.path };
  return { addr, ...where, attributes, place, active: place === "in", ...node.published };
}
