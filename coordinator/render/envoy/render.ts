import { protocolOf } from "../../../common/config/proxies/protocol.js";
import { routedClustersOf, routedFrontendsOf } from "../../../common/config/proxies/route-table.js";
import { generationOf } from "../../../common/model/generation.js";
import { frontendOf } from "../balancer-view.js";
import type { BalancerView } from "../balancer-view.js";
import { renderErrorsOf } from "../problems.js";
import type { Rendering } from "../rendering.js";
import { uniqueNames } from "../unique-names.js";
import { renderCluster, clusterPlanOf } from "./clusters.js";
import { toEnvoyAddress, renderEndpoints } from "./endpoints.js";
import { renderApiListener, renderListeners } from "./listeners.js";
import { COORDINATORS_CLUSTER, formatEnvoyJson } from "../../../common/model/envoy-resources.js";
import { compareText } from "../../../common/text/compare-text.js";
import { renderRoutes } from "./routes.js";
import { renderSecret } from "./tls.js";

/** Renders a load balancer's xDS resources as JSON, sorted so that the same state gives the same bytes. */
export function renderEnvoy(view: BalancerView): Rendering {
  const { balancer, clusters } = view;
  const { envoy } = balancer;
  const problems = renderErrorsOf(view);
  if (problems.length > 0 || envoy === undefined)
    return { kind: "refused", balancer: balancer.name, problems };

  const routable = new Set<string>();
  const certificates = new Set<string>();
  const warnings: string[] = [];
  const names = envoyNamesOf(view);
  const routedClusters = routedClustersOf(balancer);
  const parts = [...clusters]
    .sort((a, b) => compareText(a.name, b.name))
    .map((slice) => {
      const cluster = { ...slice, name: names.get(slice.name) ?? slice.name };
      const plan = clusterPlanOf(view, cluster, protocolOf(balancer, cluster.type));
      const context = {
        balancer,
        isHttp2: plan.protocol === "grpc",
        skipping: plan.skipping,
        checkedTls: cluster.checkedTls,
        hasLegacySettings: plan.hasLegacySettings,
      };
      const endpoints = renderEndpoints(cluster, context, certificates, { routable, warnings });
      const hasApiListener = plan.protocol === "grpc" && balancer.deliver === "ads" && !endpoints.hasNames;
      const binds = frontendOf(balancer, slice.name)?.bind ?? [];
      const hasListeners = binds.length > 0 || hasApiListener;
      if (!hasListeners && !routedClusters.includes(slice.name))
        warnings.push(
          `cluster "${slice.name}" has no bind, so only listeners in your own Envoy configuration can route to it`,
        );
      return {
        cluster: renderCluster(plan, endpoints, { balancer, envoy }),
        endpoints: endpoints.hasNames ? [] : [endpoints.assignment],
        listeners: [
          ...renderListeners(plan, binds, envoy, certificates),
          ...(hasApiListener ? [{ ...renderApiListener(plan), name: slice.name }] : []),
        ],
        routes: hasListeners && plan.protocol !== "tcp" ? renderRoutes(plan, binds) : [],
      };
    });
  const routed = routedFrontendsOf(balancer).map(({ name, bind, routes, certificates: files }) => {
    // Cluster names cannot contain "@", and no route can have the host "_".
    const plan = {
      ...clusterPlanOf(view, { name: `${name}@routes`, type: "http", visibleRole: null, nodes: [] }, "http"),
      moreCertificates: files.slice(1).map(({ file }) => file),
      defaultHost: "_",
    };
    const table = routes.map((row) => ({ ...row, cluster: names.get(row.cluster) ?? row.cluster }));
    return {
      listeners: renderListeners(plan, bind, envoy, certificates),
      routes: renderRoutes(plan, bind, table),
    };
  });
  const text = formatEnvoyJson({
    // With ADS, the bootstrap file configures the admin interface.
    ...(balancer.deliver === "ads" || envoy.admin === null
      ? {}
      : { admin: toEnvoyAddress({ kind: "tcp", ...envoy.admin }) }),
    clusters: parts.map(({ cluster }) => cluster),
    endpoints: parts.flatMap(({ endpoints }) => endpoints),
    listeners: [...parts, ...routed].flatMap(({ listeners }) => listeners),
    routes: [...parts, ...routed].flatMap(({ routes }) => routes),
    secrets: [...certificates].sort().map((file) => renderSecret(file)),
  });
  const generation = generationOf(text);
  const files = [{ role: "config", text }] as const;
  return { kind: "rendered", balancer: balancer.name, generation, files, routable, warnings };
}

/**
 * Maps each cluster's name to a unique name in Envoy. With ADS, the bootstrap file reserves one for the coordinators.
 * With files, names must also differ in Envoy's statistics, which write ":" as "_" and drop a final ".".
 */
function envoyNamesOf({ balancer, clusters, hasLegacySettings }: BalancerView): ReadonlyMap<string, string> {
  if (hasLegacySettings) return new Map();
  const wanted = clusters.map(({ name }) => name).sort();
  const names =
    balancer.deliver === "ads"
      ? uniqueNames(wanted, [COORDINATORS_CLUSTER])
      : uniqueNames(wanted, [], (name) => name.replace(/\.$/, "").replaceAll(":", "_"));
  return new Map(wanted.map((name, at) => [name, names[at] ?? name]));
}
