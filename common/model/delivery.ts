import type { ProxyType } from "../config/proxies/proxy-rules.js";
import type { RequestCounters } from "./requests.js";

/** A rendered configuration to be applied to one proxy. */
export type Bundle = {
  readonly balancer: string;
  readonly kind: ProxyType;
  /** The content hash of the files. */
  readonly generation: string;
  readonly files: readonly RenderedFile[];
  /** The fencing token. A bundle with an older one is refused. */
  readonly fencing: FencingToken;
  /** A node was removed or failed over, so the bundle is applied without debouncing. */
  readonly isUrgent: boolean;
  /** A frontend with `role: primary` has a new server. Writes fail until it is applied, so `reload_every` does not delay it. */
  readonly hasNewPrimary?: boolean;
  /** Reload the proxy even if nothing has changed. */
  readonly mustReload?: boolean;
};

export type RenderedFile = {
  /** `config`: a whole file or include file. `servers`: the lines for the marker block in the operator's own file. */
  readonly role: "config" | "servers";
  /** The file's name, if several files are replaced together. */
  readonly name?: string;
  readonly text: string;
};

/** A fencing token: the position of the log entry that caused a bundle or command. */
export type FencingToken = { readonly term: number; readonly index: number };

export function isOlderToken(fencing: FencingToken, than: FencingToken): boolean {
  return fencing.term < than.term || (fencing.term === than.term && fencing.index < than.index);
}

/** The result of applying a bundle to one proxy. */
export type ApplyOutcome = {
  readonly balancer: string;
  readonly wantedGeneration: string;
  /** The generation on disk. */
  readonly appliedGeneration: string;
  /** The generation that the running proxy reports. Empty if it cannot be queried. */
  readonly observedGeneration: string;
  /** Why applying failed. Empty on success. */
  readonly error: string;
  readonly warnings: readonly string[];
  readonly method: "reload" | "runtime" | "unchanged" | "restored" | "refused";
  readonly durationMs: number;
  readonly fencing: FencingToken;
  /** The outcome of a bundle that replaced the caller's. Reporting it too would count one update twice. */
  readonly isDuplicate?: boolean;
};

/** The health of a running proxy, independent of its generation. */
export type ProxyHealth = {
  /** What is wrong with the proxy. Empty if no problem is known. */
  readonly problem: string;
  /** The servers in use that do not respond to the proxy, by its own names for them. */
  readonly unanswered: readonly string[];
  /** What the proxy has refused or does not use, although it runs the wanted generation. These cause no rollback. */
  readonly faults?: readonly string[];
  /** When an unresponsive proxy last responded, in monotonic time. Null if it responds or cannot be queried. */
  readonly silentSinceMs: number | null;
  /** Request counters since the proxy's workers started. Null if unknown. */
  readonly traffic: ProxyTraffic | null;
  /** The HTTP requests per server. Absent if unknown. */
  readonly requests?: RequestCounters;
  /** Open client connections. Null if unknown. */
  readonly connections: number | null;
  /** The open connections to servers that are out of rotation or draining. Absent if unknown. */
  readonly leaving?: LeavingServers;
  /** After a reload, old workers close their connections after this time. Absent if they never do or it is unknown. */
  readonly shutdownTimeoutMs?: number;
};

/** The servers that get no new traffic. */
export type LeavingServers = {
  /** Open connections by the proxy's server name. Servers without any are omitted. */
  readonly connections: Readonly<Record<string, number>>;
  /** When the proxy was queried, in monotonic time. A proxy with many servers is queried rarely. */
  readonly askedMs: number;
};

export type ProxyTraffic = {
  readonly requests: number;
  /** Requests that got a 5xx response from the proxy or a node, or never reached a node. */
  readonly errors: number;
};

/** How long delivery waits if no node has a verdict. Proxies then use all nodes, as they would without clusterduck. */
export const NO_VERDICT_GRACE_MS = 20_000;
