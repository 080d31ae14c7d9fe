import type { Bundle, FencingToken } from "../../appliers/applier.js";
import type { BalancerConfig } from "../../common/config/model.js";
import { frontendOf } from "../render/balancer-view.js";
import type { Rendering } from "../render/rendering.js";

type Rendered = Extract<Rendering, { kind: "rendered" }>;

/** What proxies are told with one set of a balancer's settings. */
export class Edition {
  /** The last rendering that could be delivered, and the order that brings it. */
  rendered: Rendered | null = null;
  bundle: Bundle | null = null;
  /** Why the newest rendering can not; empty: it can. */
  refusals: readonly string[] = [];

  /** Takes the newest rendering; tells whether that is news for proxies, or for people. */
  take(
    rendering: Rendering,
    settings: BalancerConfig,
    fencing: FencingToken,
  ): "same" | "changed" | "refused" {
    if (rendering.kind === "refused") {
      const { problems } = rendering;
      const isNews = problems.join() !== this.refusals.join();
      this.refusals = problems;
      return isNews ? "refused" : "same";
    }
    const before = this.rendered;
    this.refusals = [];
    this.rendered = rendering;
    const { balancer, generation, files } = rendering;
    if (this.bundle?.generation === generation) return "same";
    this.bundle = {
      balancer,
      kind: settings.type,
      generation,
      files,
      fencing,
      ...urgencyOf(before, rendering, settings),
    };
    return "changed";
  }

  /** The same order, at a newer position: of a new leader, or for proxies that had another edition since. */
  renew(fencing: FencingToken): void {
    if (this.bundle !== null) this.bundle = { ...this.bundle, fencing };
  }
}

/** A change does not wait for further ones if traffic must leave a node, or if a backend had no node to send it to. */
function urgencyOf(
  before: Rendered | null,
  after: Rendered,
  settings: BalancerConfig,
): Pick<Bundle, "isUrgent" | "hasNewPrimary"> {
  if (before === null) return { isUrgent: true };
  const gaining = backendsOf(after.routable, (node) => !before.routable.has(node));
  if ([...gaining].some((backend) => frontendOf(settings, backend)?.role === "primary"))
    return { isUrgent: true, hasNewPrimary: true };
  const isLosing = backendsOf(before.routable, (node) => !after.routable.has(node)).size > 0;
  if (isLosing || before.routable.size === 0) return { isUrgent: true };
  const serving = backendsOf(before.routable, () => true);
  return { isUrgent: [...gaining].some((backend) => !serving.has(backend)) };
}

/** @param nodes Keys of the form `backend/address`. */
function backendsOf(nodes: ReadonlySet<string>, isWanted: (node: string) => boolean): ReadonlySet<string> {
  const backends = new Set<string>();
  for (const node of nodes) if (isWanted(node)) backends.add(node.slice(0, node.indexOf("/")));
  return backends;
}
