import type { Clock } from "../common/async/clock.js";
import type { ProxyKind, ProxyTargetConfig } from "../common/config/model.js";
import type { ApplyOutcome, Bundle, ProxyHealth } from "../common/model/delivery.js";

export type { ApplyOutcome, Bundle, Fencing, ProxyHealth, RenderedFile } from "../common/model/delivery.js";

/** One proxy on this host. Validates, writes, reloads, reads back and, when that fails, puts the last good one back. */
export interface Applier {
  /** Never throws for what the proxy or the disk does: that is an outcome with an error. One at a time per proxy. */
  apply(bundle: Bundle, signal: AbortSignal): Promise<ApplyOutcome>;
  /** What is on disk and what the proxy runs, without changing anything. */
  observe(): Promise<{ appliedGeneration: string; observedGeneration: string; error: string }>;
  /** How the proxy itself is doing. Never throws. */
  health(): Promise<ProxyHealth>;
}

/** A proxy on this host, and what our file holds of its configuration. */
export type ProxyFile = {
  readonly kind: ProxyKind;
  readonly balancer: string;
  readonly target: ProxyTargetConfig;
  readonly mode: "file" | "include" | "marker";
};

/** What the applier of one kind works with. */
export type ApplierOptions = Omit<ProxyFile, "kind"> & {
  /** Directory for what must survive a restart: fencing, the last good file. */
  readonly stateDir: string;
  readonly clock: Clock;
};

export type ApplierFactory = (proxy: ProxyFile) => Applier;
