/** Builders for the input of the load balancer renderers. */
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { ProxyTargetConfig } from "../../common/config/schema/balancers/proxy-target.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../../coordinator/render/balancer-view.js";

/** An HAProxy load balancer for the cluster "web", with the schema's defaults. */
export function haproxyConfig(changes: Partial<BalancerConfig> = {}): BalancerConfig {
  return {
    type: "haproxy",
    name: "front",
    clusters: ["web"],
    mode: "file",
    deliver: "local",
    target: null,
    frontends: {},
    algorithm: "roundrobin",
    protocol: null,
    globalOptions: [],
    defaultsOptions: [],
    backendOptions: [],
    isCheckedByProxy: false,
    template: "",
    mayBeEmpty: false,
    slowStartMs: 0,
    ...changes,
  };
}

export function proxyTarget(
  changes: Partial<ProxyTargetConfig> & { readonly path: string },
): ProxyTargetConfig {
  return {
    program: "haproxy",
    check: "",
    health: "",
    extraFiles: [],
    reload: { kind: "none" },
    quietMs: 0,
    quietMaxMs: 0,
    reloadEveryMs: 0,
    statsSocket: null,
    ...changes,
  };
}

export function nodeSlice(addr: string, changes: Partial<NodeSlice> = {}): NodeSlice {
  return { addr, attributes: {}, place: "in", ...changes };
}

export function clusterSlice(nodes: readonly NodeSlice[], changes: Partial<ClusterSlice> = {}): ClusterSlice {
  return { name: "web", type: "http", visibleRole: null, nodes, ...changes };
}

export function viewOf(balancer: BalancerConfig, clusters: readonly ClusterSlice[]): BalancerView {
  return { balancer, clusters, missing: [] };
}

/** The algorithms that all proxy types support, except round robin and least connections, by golden file name. */
const ALGORITHMS = {
  random: "random",
  source: "source",
  uri: "uri",
  header: "hdr(X-User)",
  parameter: "url_param user",
};

/** A golden view for each algorithm. */
export function algorithmViews(
  configOf: (changes: Partial<BalancerConfig>) => BalancerConfig,
): Readonly<Record<string, BalancerView>> {
  const nodes = [nodeSlice("10.0.0.1:80"), nodeSlice("10.0.0.2:80")];
  return Object.fromEntries(
    Object.entries(ALGORITHMS).map(([name, algorithm]) => [
      `algorithm-${name}`,
      viewOf(configOf({ algorithm }), [clusterSlice(nodes)]),
    ]),
  );
}
