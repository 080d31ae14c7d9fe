import { markShared } from "../../../common/grpc/codec/encode-response.js";
import type { CatalogCluster } from "../../../common/model/discovery/catalog.js";
import type { FencingToken } from "../../../common/model/delivery.js";
import type { ServiceNodes } from "../../../common/model/discovery/services.js";
import type { AgentResponse } from "../../../coordinator/fleet/agent-link.js";
import { catalogDigest, emptyCatalogUpdate, encodeCatalog } from "../wire/catalog.js";
import { encodeServices, hasServiceChanges, servicesDigest } from "../wire/services.js";
import { mayAccessCluster } from "../../../coordinator/fleet/fleet.js";
import type { AgentAccess } from "../../../coordinator/fleet/fleet.js";

type Clusters<Entry> = ReadonlyMap<string, Entry>;
/** Without changes, `responses` is one empty update. */
type Update = { readonly responses: readonly AgentResponse[]; readonly hasChanges: boolean };

type Format<Entry> = {
  readonly digest: (clusters: Clusters<Entry>) => string;
  readonly encode: (position: FencingToken, before: Clusters<Entry> | null, after: Clusters<Entry>) => Update;
};

export const SERVICES_FORMAT: Format<ServiceNodes> = {
  digest: servicesDigest,
  encode: cached((position, before, after) => {
    const value = encodeServices(position, before, after);
    return { responses: [{ message: { case: "services", value } }], hasChanges: hasServiceChanges(value) };
  }),
};

export const CATALOG_FORMAT: Format<CatalogCluster> = {
  digest: catalogDigest,
  encode: cached((position, before, after) => {
    const changes = encodeCatalog(position, before, after);
    const hasChanges = changes.length > 0;
    const values = hasChanges ? changes : [emptyCatalogUpdate(position)];
    return { responses: values.map((value) => ({ message: { case: "catalog", value } })), hasChanges };
  }),
};

/** Tracks the service lists or the catalog sent on one stream, so that the agent receives only changes. */
export class SentDiscovery<Entry> {
  readonly #format: Format<Entry>;
  readonly #knownDigest: string;
  readonly #agent: AgentAccess;
  /** What the agent has once `#unsent` is empty, and the whole that it is a part of. */
  #last: { readonly sent: Clusters<Entry>; readonly all: Clusters<Entry>; readonly index: number } | null =
    null;
  /** The remaining messages of the current update. */
  #unsent: AgentResponse[] = [];

  /** @param knownDigest Digest of the data that the agent already has. Empty if it has none. */
  constructor(format: Format<Entry>, knownDigest: string, agent: AgentAccess) {
    this.#format = format;
    this.#knownDigest = knownDigest;
    this.#agent = agent;
  }

  /** The next message that updates the agent to the part of `all` that it may access. Null if it is up to date. */
  next(position: FencingToken, all: Clusters<Entry>): AgentResponse | null {
    const last = this.#last;
    const isNewer = last === null || position.index > last.index;
    if (this.#unsent.length === 0 && (isNewer || all !== last.all)) {
      const { digest, encode } = this.#format;
      const sent =
        this.#agent.clusters === undefined
          ? all
          : new Map([...all].filter(([cluster]) => mayAccessCluster(this.#agent, cluster)));
      // When a coordinator restarts, thousands of agents reconnect that are already up to date.
      const before =
        last?.sent ?? (this.#knownDigest !== "" && digest(sent) === this.#knownDigest ? sent : null);
      const { responses, hasChanges } = encode(position, before, sent);
      // An empty update restores data that the agent has discarded since its hello, or has replaced with another
      // coordinator's change that was reverted since.
      if (hasChanges || isNewer) this.#unsent = [...responses];
      this.#last = { sent, all, index: position.index };
    }
    return this.#unsent.shift() ?? null;
  }
}

/** Thousands of agents need the same update, so it is encoded once. */
function cached<Entry>(encode: Format<Entry>["encode"]): Format<Entry>["encode"] {
  const noData = {};
  // Keys: the new data, then the previous data.
  const cache = new WeakMap<object, WeakMap<object, Update & { readonly index: number }>>();
  return (position, before, after) => {
    const known = cache.get(after)?.get(before ?? noData);
    if (known?.index === position.index) return known;
    const update = { ...encode(position, before, after), index: position.index };
    update.responses.forEach(markShared);
    cache.set(after, (cache.get(after) ?? new WeakMap()).set(before ?? noData, update));
    return update;
  };
}
