import type { BalancerConfig, ProxyTargetConfig } from "../../common/config/model.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../../coordinator/render/balancer-view.js";

/** A balancer of one cluster "web", as the schema would fill it in. */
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

/** Of those that all proxies have, the ones that look at something; by what they are called in golden files. */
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
