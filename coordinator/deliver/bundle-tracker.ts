import type { Bundle, FencingToken } from "../../agent/appliers/applier.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { frontendOf } from "../render/balancer-view.js";
import type { Rendered, Rendering } from "../render/rendering.js";

/** Holds the latest bundle (rendered files and fencing token) for one version of a load balancer's settings. */
export class BundleTracker {
  /** The last successful rendering, and its bundle. */
  rendered: Rendered | null = null;
  bundle: Bundle | null = null;
  /** The clusters of the settings from which `rendered` was made. */
  clusters: readonly string[] = [];
  /** The errors of the latest rendering. Empty if it succeeded. */
  refusals: readonly string[] = [];

  /** Stores a rendering. Returns "changed" for a new generation, and "refused" only if the errors are new. */
  update(
    rendering: Rendering,
    settings: BalancerConfig,
    fencing: FencingToken,
  ): "same" | "changed" | "refused" {
    if (rendering.kind === "refused") {
      const { problems } = rendering;
      const hasNewErrors = problems.join() !== this.refusals.join();
      this.refusals = problems;
      return hasNewErrors ? "refused" : "same";
    }
    const before = this.rendered;
    this.refusals = [];
    this.rendered = rendering;
    this.clusters = settings.clusters;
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

  /** Replaces the bundle's fencing token, for a new leader or for proxies that switch between old and new settings. */
  updateFencing(fencing: FencingToken): void {
    if (this.bundle !== null) this.bundle = { ...this.bundle, fencing };
  }
}

/** A change skips the debounce if traffic must leave a node, or if an empty backend gets a node. */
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

/** The backends of the nodes that match `isWanted`. @param nodes Keys of the form `backend/address`. */
function backendsOf(nodes: ReadonlySet<string>, isWanted: (node: string) => boolean): ReadonlySet<string> {
  const backends = new Set<string>();
  for (const node of nodes) if (isWanted(node)) backends.add(node.slice(0, node.indexOf("/")));
  return backends;
}
