import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { assertNever } from "../../../common/errors.js";
import type { RenderedFile } from "../../../agent/appliers/applier.js";
import { withAlpn } from "../../../common/config/proxies/alpn.js";
import { protocolOf } from "../../../common/config/proxies/protocol.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import { routedFrontendsOf } from "../../../common/config/proxies/route-table.js";
import { generationOf, withMarker } from "../../../common/model/generation.js";
import { MAY_RETURN_COMMENT } from "../../../common/config/proxies/lines/may-return.js";
import { frontendOf, userLinesOf, type BalancerView, type ClusterSlice } from "../balancer-view.js";
import { renderNodes } from "../render-nodes.js";
import type { RenderNotes } from "../render-nodes.js";
import { DO_NOT_EDIT, markerBlock } from "../rendering.js";
import type { Rendering } from "../rendering.js";
import { renderErrorsOf } from "../problems.js";
import { uniqueNames } from "../unique-names.js";
import {
  quietStreamLines,
  MARKER_SECTION,
  backendHeader,
  defaultsSection,
  frontendSection,
  globalSection,
  withHeaderRules,
} from "./sections.js";
import { checkedCopyOf, optionsOfCopy } from "./checked-copy.js";
import type { CheckedCopy } from "./checked-copy.js";
import { inheritedOf } from "./inheritance.js";
import { routedSections, stripRules } from "./routes.js";
import { haproxyServerLine } from "./server-line.js";

/**
 * Renders an HAProxy configuration, sorted so that the same state gives the same bytes. Nodes out of rotation are
 * listed too: an empty backend looks like an outage, and a listed server can return without a reload.
 */
export function renderHaproxy(view: BalancerView): Rendering {
  const { balancer, clusters } = view;
  const problems = renderErrorsOf(view);
  if (problems.length > 0) return { kind: "refused", balancer: balancer.name, problems };

  const routable = new Set<string>();
  const warnings: string[] = [];
  const frontendNames = frontendNamesOf(view);
  const blocks = clusters.map((cluster) => ({
    cluster,
    frontendName: frontendNames.get(cluster.name) ?? "",
    protocol: protocolOf(balancer, cluster.type),
    lines: serverLines(view, cluster, { routable, warnings }),
  }));
  const [file, generation] = assemble(view, blocks);
  return { kind: "rendered", balancer: balancer.name, generation, files: [file], routable, warnings };
}

type Block = {
  readonly cluster: ClusterSlice;
  readonly frontendName: string;
  readonly protocol: Protocol;
  readonly lines: readonly string[];
};

function serverLines(
  view: BalancerView,
  cluster: ClusterSlice,
  notes: RenderNotes,
  { probe, takesBack }: Partial<CheckedCopy> = {},
): readonly string[] {
  const { balancer, hasLegacySettings = false, hasLegacyAttributes } = view;
  const { name, checkedTls, patienceMs } = cluster;
  const protocol = protocolOf(balancer, cluster.type);
  const inherited = inheritedOf(view).filter(([keyword]) => keyword === "default-server");
  const variant = {
    protocol,
    checkedTls,
    hasLegacySettings,
    hasLegacyAttributes,
    patienceMs,
    inherited,
    probe,
    takesBack,
  };
  const context = { cluster: name, balancer, ...variant };
  return renderNodes(
    cluster,
    {
      balancer,
      variant: JSON.stringify(variant),
      make: (node, address, warn) =>
        haproxyServerLine(node, address, context, warn) +
        (takesBack && node.mayReturn ? MAY_RETURN_COMMENT : ""),
    },
    notes,
  );
}

function assemble(view: BalancerView, blocks: readonly Block[]): readonly [RenderedFile, string] {
  const { balancer } = view;
  const routed = routedFrontendsOf(balancer);
  switch (balancer.mode) {
    case "marker": {
      const text = blocks.map(({ cluster, lines }) => markerBlock(cluster.name, lines)).join("");
      return [{ role: "servers", text }, generationOf(text)];
    }
    case "include":
      return toConfigFile([
        `# Backends of clusterduck's balancer "${balancer.name}", for "use_backend" in a file beside this one.`,
        DO_NOT_EDIT,
        ...MARKER_SECTION,
        ...blocks.flatMap((block) => backend(view, block, [])),
      ]);
    case "file":
      return toConfigFile([
        `# HAProxy configuration of clusterduck's balancer "${balancer.name}".`,
        DO_NOT_EDIT,
        ...globalSection(balancer),
        ...defaultsSection(balancer),
        ...blocks.flatMap((block) => frontend(view, block)),
        ...routed.flatMap((each, index) => routedSections(each, index, routedNamesOf(view, each.name), view)),
        ...blocks.flatMap((block) => {
          const rules = stripRules(routed, block.cluster.name);
          return [...backend(view, block, rules), ...checkedBackend(view, block, rules)];
        }),
      ]);
    default:
      return assertNever(balancer.mode);
  }
}

function toConfigFile(lines: readonly string[]): readonly [RenderedFile, string] {
  const text = lines.join("\n");
  const generation = generationOf(text);
  return [{ role: "config", text: withMarker(text, generation) }, generation];
}

function frontend(view: BalancerView, { cluster, frontendName, protocol }: Block): readonly string[] {
  const { balancer, hasLegacySettings, hasLegacyProtocols } = view;
  const isTcp = protocol === "tcp";
  const config = frontendOf(balancer, cluster.name);
  if (config === undefined) return [];
  const options = isTcp || hasLegacySettings ? config.options : withHeaderRules(config, balancer);
  return frontendSection(view, { name: frontendName, cluster: cluster.name }, isTcp, {
    bind: hasLegacyProtocols ? config.bind : config.bind.map((text) => withAlpn(text, cluster.type)),
    options: [...quietStreamLines(view, "client", protocol, options), ...options],
  });
}

function backend(
  view: BalancerView,
  { cluster, protocol, lines }: Block,
  routeRules: readonly string[],
): readonly string[] {
  const { balancer } = view;
  const rules = [...quietStreamLines(view, "server", protocol, balancer.backendOptions), ...routeRules];
  return [
    ...backendHeader(cluster, protocol === "tcp", view, rules),
    ...lines.map((line) => `  ${line}`),
    "",
  ];
}

function checkedBackend(view: BalancerView, block: Block, routeRules: readonly string[]): readonly string[] {
  const { cluster } = block;
  const copy = checkedCopyOf(view, cluster);
  if (copy === null) return [];
  const { balancer } = view;
  // The original backend has reported the same notes.
  const lines = serverLines(view, cluster, { routable: new Set(), warnings: [] }, copy);
  const backendOptions = [...optionsOfCopy(balancer.backendOptions, cluster.name), ...copy.lines];
  return [
    `# Gets the traffic of "${cluster.name}" while only some of its servers pass HAProxy's own check.`,
    ...backend(
      { ...view, balancer: { ...balancer, backendOptions } },
      { ...block, cluster: { ...cluster, name: copy.name }, lines },
      routeRules,
    ),
  ];
}

const SECTION = /^\s*(?:frontend|backend|listen|defaults|log-forward)\s+([\w.:-]+)/;

/**
 * The name of each cluster's frontend: `CLUSTER-in`, unless a cluster or a section in the user's lines has that name.
 * From 3.3 on, HAProxy refuses a frontend and a backend with the same name.
 */
function frontendNamesOf({
  balancer,
  clusters,
  hasLegacySettings,
}: BalancerView): ReadonlyMap<string, string> {
  const backends = clusters.map(({ name }) => name);
  const served = backends.filter((name) => frontendOf(balancer, name) !== undefined);
  const reserved = [...backends, ...userSectionsOf(balancer)];
  const names = uniqueNames(
    served.map((name) => `${name}-in`),
    hasLegacySettings ? [] : reserved,
  );
  return new Map(served.map((name, at) => [name, names[at] ?? name]));
}

/** The section names of a frontend with routes. Their suffixes keep them apart from those of other such frontends. */
function routedNamesOf(
  view: BalancerView,
  name: string,
): { readonly frontend: string; readonly notFound: string } {
  const reserved = [
    ...view.clusters.map((each) => each.name),
    ...frontendNamesOf(view).values(),
    ...userSectionsOf(view.balancer),
  ];
  const [frontend = "", notFound = ""] = uniqueNames([`${name}-in`, `${name}-not-found`], reserved);
  return { frontend, notFound };
}

function userSectionsOf(balancer: BalancerConfig): readonly string[] {
  return userLinesOf(balancer).flatMap((line) => SECTION.exec(line)?.[1] ?? []);
}
