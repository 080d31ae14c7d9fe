import type { StateView } from "../state/model.js";
import { balancerView } from "./balancer-view.js";
import { renderEnvoy } from "./envoy/render.js";
import { renderHaproxy } from "./haproxy/render.js";
import { renderNginx } from "./nginx/render.js";
import { renderTemplate } from "./template/render.js";
import type { BalancerView } from "./balancer-view.js";
import type { ProxyType } from "../../common/config/proxies/proxy-rules.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { Rendering } from "./rendering.js";

const RENDERERS: Readonly<Record<ProxyType, (view: BalancerView) => Rendering>> = {
  haproxy: renderHaproxy,
  envoy: renderEnvoy,
  nginx: renderNginx,
  template: renderTemplate,
};

/** Renders a load balancer. `settings` may differ from those in the state, for example during a rollout. */
export function renderBalancer(state: StateView, settings: BalancerConfig): Rendering {
  const view = balancerView(state, settings);
  const rendering = RENDERERS[settings.type](view);
  if (rendering.kind === "refused" || rendering.warnings.length === 0) return rendering;
  const used = new Set([...rendering.routable].map((key) => key.slice(key.indexOf("/") + 1)));
  const omitted = view.clusters.flatMap(({ nodes }) =>
    nodes.filter(({ place, addr }) => place === "in" && !used.has(addr)),
  );
  return { ...rendering, omitted: [...new Set(omitted.map(({ addr }) => addr))] };
}
