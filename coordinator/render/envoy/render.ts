import { protocolOf } from "../../../common/config/protocol.js";
import { generationOf } from "../../../common/model/generation.js";
import { frontendOf } from "../balancer-view.js";
import type { BalancerView } from "../balancer-view.js";
import { problemsOf } from "../problems.js";
import type { Rendering } from "../rendering.js";
import { clusterOf, planOf } from "./clusters.js";
import { addressOf, endpointsOf } from "./endpoints.js";
import { clientListenerOf, listenersOf } from "./listeners.js";
import { envoyNamesOf } from "./names.js";
import { formatEnvoyJson } from "../../../common/model/envoy-resources.js";
import { routesOf } from "./routes.js";
import { secretOf } from "./tls.js";

/** Renders what a balancer's Envoys are given: sorted, so that equal state gives equal bytes. */
export function renderEnvoy(view: BalancerView): Rendering {
  const { balancer, clusters } = view;
  const { envoy } = balancer;
  const problems = problemsOf(view);
  if (problems.length > 0 || envoy === undefined)
    return { kind: "refused", balancer: balancer.name, problems };

  const routable = new Set<string>();
  const certificates = new Set<string>();
  const warnings: string[] = [];
  const names = envoyNamesOf(view);
  const parts = [...clusters]
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((slice) => {
      const cluster = { ...slice, name: names.get(slice.name) ?? slice.name };
      const plan = planOf(view, cluster, protocolOf(balancer, cluster.type));
      const how = {
        balancer,
        isHttp2: plan.protocol === "grpc",
        checkedTls: cluster.checkedTls,
        hasLegacySettings: plan.hasLegacySettings,
      };
      const endpoints = endpointsOf(cluster, how, certificates, { routable, warnings });
      const hasClients = plan.protocol === "grpc" && balancer.deliver === "ads" && !endpoints.hasNames;
      const binds = frontendOf(balancer, slice.name)?.bind ?? [];
      if (binds.length === 0 && !hasClients)
        warnings.push(
          `cluster "${slice.name}" has no bind, so only listeners in your own Envoy configuration can route to it`,
        );
      return {
        cluster: clusterOf(plan, endpoints, { balancer, envoy }),
        endpoints: endpoints.hasNames ? [] : [endpoints.assignment],
        listeners: [
          ...listenersOf(plan, binds, envoy, certificates),
          ...(hasClients ? [{ ...clientListenerOf(plan), name: slice.name }] : []),
        ],
        routes: (binds.length === 0 && !hasClients) || plan.protocol === "tcp" ? [] : routesOf(plan, binds),
      };
    });
  const text = formatEnvoyJson({
    // Who asks a coordinator has been told so by the file that it was started with.
    ...(balancer.deliver === "ads" || envoy.admin === null
      ? {}
      : { admin: addressOf({ kind: "tcp", ...envoy.admin }) }),
    clusters: parts.map(({ cluster }) => cluster),
    endpoints: parts.flatMap(({ endpoints }) => endpoints),
    listeners: parts.flatMap(({ listeners }) => listeners),
    routes: parts.flatMap(({ routes }) => routes),
    secrets: [...certificates].sort().map((file) => secretOf(file)),
  });
  const generation = generationOf(text);
  const files = [{ role: "config", text }] as const;
  return { kind: "rendered", balancer: balancer.name, generation, files, routable, warnings };
}
