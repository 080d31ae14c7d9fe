import { parseHaproxyConfig } from "../../agent/appliers/haproxy/config-parser.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import type { Rendered } from "../render/rendering.js";

/** `runtime` affects no connection. `reload` replaces the workers, and the old ones drain or time out. */
export type PredictedMethod = "runtime" | "reload";

/** Predicts, for a preview, how the proxies would apply the change from one rendering to another. */
export function predictApplyMethod(
  { type, mode, target }: BalancerConfig,
  before: Rendered,
  after: Rendered,
): PredictedMethod {
  if (type === "envoy" || (type === "template" && target?.reload.kind === "none")) return "runtime";
  if (type !== "haproxy") return "reload";
  const owned = mode === "marker" ? "markers" : "all";
  const structureOf = ({ files }: Rendered): readonly string[] =>
    files.map(({ text }) => parseHaproxyConfig(text, owned).structure);
  return structureOf(before).join() === structureOf(after).join() ? "runtime" : "reload";
}
