import { Liquid, LiquidError } from "liquidjs";
import type { Template } from "liquidjs";

import { messageOf } from "../../../common/errors.js";
import { parseAddress } from "../../../common/model/address.js";
import { combinedText } from "../../../common/model/file-texts.js";
import { generationOf } from "../../../common/model/generation.js";
import { nodeKey } from "../../../common/model/node.js";
import type { RenderedFile } from "../../../appliers/applier.js";
import { reachOf } from "../balancer-view.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../balancer-view.js";
import { renderErrorsOf } from "../problems.js";
import type { Rendering } from "../rendering.js";
import { hasControlCharacter } from "../text.js";

/** A template that never ends must not stop who decides. Milliseconds, and about bytes. */
const RENDER_MS_MAX = 500;
const MEMORY_MAX = 64 * 1024 * 1024;

const liquid = new Liquid({
  ownPropertyOnly: true,
  strictVariables: true,
  // But `default:` and `{% if %}` are for what may not be there.
  lenientIf: true,
  strictFilters: true,
  // It could read files of the coordinator's host.
  templates: {},
  // Only dates would need it, and to ask the system for one takes 40 ms of every start.
  locale: "en-US",
  renderLimit: RENDER_MS_MAX,
  parseLimit: 1_000_000,
  memoryLimit: MEMORY_MAX,
  outputEscape: (value: string | number | boolean | object | null) => {
    const text = typeof value === "object" ? JSON.stringify(value) : String(value);
    // An attribute with a newline in it could add a line of its own to the file.
    if (hasControlCharacter(text)) throw new Error(`${JSON.stringify(text)} contains a control character`);
    return text;
  },
});
// `raw` is the way around the escape above; the others give another text at another time or place.
const REFUSED = [
  "raw",
  "sample",
  "date",
  "date_to_xmlschema",
  "date_to_rfc822",
  "date_to_string",
  "date_to_long_string",
];
for (const filter of REFUSED) liquid.unregisterFilter(filter);

/** Renders a user's own text: `cluster` is the first, `clusters` all by name. */
export function renderTemplate(view: BalancerView): Rendering {
  const { balancer, clusters } = view;
  const { name } = balancer;
  const problems = [...renderErrorsOf(view)];
  if (problems.length > 0) return { kind: "refused", balancer: name, problems };
  const warnings: string[] = [];
  const values = clusters.map((cluster) => valueOf(cluster, warnings));
  const scope = {
    balancer: name,
    cluster: values[0],
    clusters: Object.fromEntries(values.map((each) => [each.name, each])),
  };
  const { template } = balancer;
  const isOne = typeof template === "string";
  const files: RenderedFile[] = [];
  for (const [file, source] of isOne ? [["", template] as const] : Object.entries(template)) {
    try {
      const text = String(liquid.renderSync(parsed(source), scope));
      files.push({ role: "config", ...(isOne ? {} : { name: file }), text });
    } catch (thrown) {
      const problem = thrown instanceof LiquidError ? thrown.message : messageOf(thrown);
      problems.push(`error in template${isOne ? "" : ` "${file}"`}: ${problem}`);
    }
  }
  if (problems.length > 0) return { kind: "refused", balancer: name, problems };
  const routable = new Set(
    clusters.flatMap(({ name: cluster, nodes }) =>
      nodes.filter(({ place }) => place === "in").map(({ addr }) => nodeKey({ cluster, addr })),
    ),
  );
  const generation = generationOf(combinedText(files));
  return { kind: "rendered", balancer: name, generation, files, routable, warnings };
}

const PARSED_MAX = 100;
const known = new Map<string, Template[]>();

/** Whoever changes is a node, and seldom the text. */
function parsed(text: string): Template[] {
  const templates = known.get(text) ?? liquid.parse(text);
  if (known.size >= PARSED_MAX) known.clear();
  known.set(text, templates);
  return templates;
}

function valueOf({ name, type, nodes }: ClusterSlice, warnings: string[]) {
  const all = nodes.flatMap((node) => {
    try {
      return [nodeValue(node)];
    } catch (thrown) {
      warnings.push(`cluster "${name}": ${messageOf(thrown)}; the node is omitted`);
      return [];
    }
  });
  return { name, type, nodes: all, active: all.filter(({ active }) => active) };
}

function nodeValue(node: NodeSlice) {
  const { addr, attributes, place } = node;
  const address = parseAddress(addr);
  const reach = reachOf(node, address);
  const where =
    address.kind === "tcp"
      ? { host: address.host, port: address.port, ip: reach.kind === "tcp" ? reach.host : "" }
      : { host: "", port: 0, ip: "", path: address.path };
  return { addr, ...where, attributes, place, active: place === "in" };
}
