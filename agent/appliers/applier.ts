import type { Clock } from "../../common/async/clock.js";
import type { ProxyType } from "../../common/config/proxies/proxy-rules.js";
import type { ProxyTargetConfig } from "../../common/config/schema/balancers/proxy-target.js";
import type { ApplyOutcome, Bundle, ProxyHealth } from "../../common/model/delivery.js";

export type {
  ApplyOutcome,
  Bundle,
  FencingToken,
  ProxyHealth,
  RenderedFile,
} from "../../common/model/delivery.js";
import type { Logger } from "../../common/logging/logger.js";

export type ObservedProxy = Pick<ApplyOutcome, "appliedGeneration" | "observedGeneration" | "error">;

/** Manages one proxy on this host: validates, writes, reloads and verifies, and rolls back on failure. */
export interface Applier {
  /** Applies a bundle (the rendered files), one at a time. Failures are reported in the outcome, never thrown. */
  apply(bundle: Bundle, signal: AbortSignal): Promise<ApplyOutcome>;
  /**
   * Returns the generation on disk (applied) and the one that the proxy runs (observed). Changes neither.
   * `warnings` replaces those of the last update, after a retry has changed which servers are omitted.
   */
  observe(): Promise<ObservedProxy & { warnings?: readonly string[] }>;
  /** Checks the health of the proxy itself. Never throws. */
  health(): Promise<ProxyHealth>;
  /** Ends the work that the applier does on its own. The proxy keeps its configuration. */
  close?(): void;
}

/** A proxy on this host. `mode` says whether clusterduck writes the main file, an included file or marker blocks. */
export type ProxyFile = {
  readonly kind: ProxyType;
  readonly balancer: string;
  readonly target: ProxyTargetConfig;
  readonly mode: "file" | "include" | "marker";
};

export type ApplierOptions = Omit<ProxyFile, "kind"> & {
  /** Directory for state that must survive a restart, such as the fencing token and the last good file. */
  readonly stateDir: string;
  readonly clock: Clock;
  /** Receives the output of extension modules at debug level. */
  readonly logger?: Logger | undefined;
};

export type ApplierFactory = (proxy: ProxyFile) => Applier;
