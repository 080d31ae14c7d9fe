import { Liquid } from "liquidjs";

import type { ReplicatedConfig } from "../config/model.js";
import type { ClusterConfig } from "../config/schema/cluster.js";
import { routedFrontendsOf } from "../config/proxies/route-table.js";
import { tryOr } from "../errors.js";
import type { Clusters, ProxiedNode } from "../extension/api.js";
import { effectiveTags, ownTags } from "../model/tags.js";
import { TEMPLATE_LIMITS } from "./limits.js";
import { CheckedContext } from "./unknown-properties.js";

/** Finds unknown properties without a coordinator, by rendering each template with sample nodes. */
export function templateWarnings(config: ReplicatedConfig): readonly string[] {
  const liquid = new Liquid(TEMPLATE_LIMITS);
  return Object.values(config.balancers).flatMap((balancer) => {
    const { name, type, template, frontends } = balancer;
    if (type !== "template") return [];
    const samples = [...new Set([...balancer.clusters, ...Object.keys(frontends)])].flatMap((each) => {
      const cluster = config.clusters[frontends[each]?.cluster ?? each];
      return cluster === undefined ? [] : [sampleCluster(each, cluster)];
    });
    const scope = {
      balancer: name,
      cluster: samples[0],
      clusters: Object.fromEntries(samples.map((each) => [each.name, each])),
      frontends: routedFrontendsOf(balancer),
    };
    const context = new CheckedContext(scope, liquid.options, { sync: true }, { liquid });
    context.watch(samples);
    // An error may be due to the samples. The coordinators report real ones.
    for (const source of typeof template === "string" ? [template] : Object.values(template))
      tryOr(() => String(liquid.parseAndRenderSync(source, context)), "");
    return [...context.unknown.values()].map((message) => `balancer "${name}": template: ${message}`);
  });
}

function sampleCluster(name: string, cluster: ClusterConfig): Required<Clusters[string]> {
  const nodes = (["primary", "replica", null] as const).map(
    (role, at): Required<Omit<ProxiedNode, "path">> => {
      const node = cluster.nodes[at] ?? { attributes: {} };
      const ip = `192.0.2.${at + 1}`;
      const active = role !== null;
      const tags = effectiveTags(cluster, { tags: ownTags(node), role });
      return {
        addr: `${ip}:80`,
        host: ip,
        port: 80,
        ip,
        attributes: node.attributes,
        place: active ? "in" : "out",
        active,
        role,
        tags,
      };
    },
  );
  return {
    name,
    type: cluster.type,
    nodes,
    active: nodes.filter(({ active }) => active),
    tags: cluster.tags ?? [],
  };
}
