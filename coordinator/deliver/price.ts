import { parseHaproxyConfig } from "../../appliers/haproxy/config-parser.js";
import type { BalancerConfig } from "../../common/config/model.js";
import type { Rendering } from "../render/rendering.js";

/**
 * What it costs proxies to take a rendering after another one: `runtime` ends no connection, `reload` starts new
 * workers, and the old ones end when their connections do, or their time is over.
 */
export type Price = "runtime" | "reload";

type Rendered = Extract<Rendering, { kind: "rendered" }>;

export function priceOf({ type, mode, target }: BalancerConfig, before: Rendered, after: Rendered): Price {
  if (type === "envoy" || (type === "template" && target?.reload.kind === "none")) return "runtime";
  if (type !== "haproxy") return "reload";
  const owned = mode === "marker" ? "markers" : "all";
  const structureOf = ({ files }: Rendered): readonly string[] =>
    files.map(({ text }) => parseHaproxyConfig(text, owned).structure);
  return structureOf(before).join() === structureOf(after).join() ? "runtime" : "reload";
}
