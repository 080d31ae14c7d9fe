import type { ProxyKind } from "../config/model.js";

/** A rendered configuration on its way to one proxy. */
export type Bundle = {
  readonly balancer: string;
  readonly kind: ProxyKind;
  /** Content hash of the files: what the proxy should run. */
  readonly generation: string;
  readonly files: readonly RenderedFile[];
  /** The log position that ordered it; older ones are refused. */
  readonly fencing: Fencing;
  /** A node was removed or failed over: do not wait for further changes. */
  readonly isUrgent: boolean;
  /** A frontend with `role: primary` has a new server. Writes fail until it is applied, so `reload_every` does not delay it. */
  readonly hasNewPrimary?: boolean;
  /** Somebody wants the proxy to read its file anew, also where nothing has changed. */
  readonly mustReload?: boolean;
};

export type RenderedFile = {
  /** `config`: the whole file or include file. `servers`: the lines for the seed's marker block. */
  readonly role: "config" | "servers";
  /** Which one, of several that are replaced together; left out: the only one. */
  readonly name?: string;
  readonly text: string;
};

export type Fencing = { readonly term: number; readonly index: number };

export type ApplyOutcome = {
  readonly balancer: string;
  readonly wantedGeneration: string;
  /** On disk now. */
  readonly appliedGeneration: string;
  /** Seen in the running proxy; empty when it cannot be asked. */
  readonly observedGeneration: string;
  /** Empty when all went well. */
  readonly error: string;
  readonly warnings: readonly string[];
  readonly method: "reload" | "runtime" | "unchanged" | "restored" | "refused";
  readonly durationMs: number;
  readonly fencing: Fencing;
};

/** How a proxy itself is doing, whatever it has taken. */
export type ProxyHealth = {
  /** Why it does not serve as it should; empty: nothing is known to be wrong. */
  readonly problem: string;
  /** Servers in use from which it gets no answer, by its own names. */
  readonly unanswered: readonly string[];
  /** When it was last heard, before it gave no answer any more; monotonic milliseconds. Null: it does, or cannot be asked. */
  readonly silentSinceMs: number | null;
  /** What it has done since its workers began; null where nobody can tell. */
  readonly traffic: ProxyTraffic | null;
  /** Of clients, open now; null where nobody can tell. */
  readonly connections: number | null;
  /** Left out: nobody can tell. */
  readonly leaving?: LeavingServers;
};

/** Servers that get nothing new. */
export type LeavingServers = {
  /** Open to them, by the proxy's own names; those without any are left out. */
  readonly connections: Readonly<Record<string, number>>;
  /** When the proxy was asked, monotonic milliseconds: where it has many servers, that is seldom. */
  readonly askedMs: number;
};

export type ProxyTraffic = {
  readonly requests: number;
  /** Answered with 5xx by whomever, or never brought to a node. */
  readonly errors: number;
};
