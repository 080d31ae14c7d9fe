import { markShared } from "../../common/grpc/encode-response.js";
import type { Catalog } from "../../common/model/catalog.js";
import type { FencingToken } from "../../common/model/delivery.js";
import { catalogDigest, emptyCatalogUpdate, encodeCatalog } from "../../common/wire/catalog.js";
import type { AgentResponse } from "./agent-connection.js";
import { mayAccessCluster } from "./declaration-rules.js";
import type { Declarer } from "./declaration-rules.js";

/** Tracks the catalog sent on one stream, so that the agent receives only changes. */
export class SentCatalog {
  readonly #knownDigest: string;
  readonly #agent: Pick<Declarer, "clusters">;
  /** What the agent has once `#unsent` is empty, and the whole catalog that it is a part of. */
  #last: { readonly sent: Catalog; readonly all: Catalog } | null = null;
  #lastIndex = -1;
  /** The remaining messages of the current update. */
  #unsent: AgentResponse[] = [];

  /** @param knownDigest Digest of the catalog that the agent already has. Empty if it has none. */
  constructor(knownDigest: string, agent: Pick<Declarer, "clusters">) {
    this.#knownDigest = knownDigest;
    this.#agent = agent;
  }

  /** The next message that updates the agent to the part of `all` that it may access. Null if it is up to date. */
  next(position: FencingToken, all: Catalog): AgentResponse | null {
    const isNewer = position.index > this.#lastIndex;
    if (this.#unsent.length === 0 && (isNewer || all !== this.#last?.all)) {
      const sent =
        this.#agent.clusters === undefined
          ? all
          : new Map([...all].filter(([cluster]) => mayAccessCluster(this.#agent, cluster)));
      const isKnown =
        this.#last === null && this.#knownDigest !== "" && catalogDigest(sent) === this.#knownDigest;
      this.#unsent = isKnown ? [] : [...cachedUpdate(position, this.#last?.sent ?? null, sent)];
      // The empty update restores a catalog that the agent has discarded since its hello, or has replaced with another
      // coordinator's change that was reverted since.
      if (this.#unsent.length === 0 && isNewer)
        this.#unsent.push({ message: { case: "catalog", value: emptyCatalogUpdate(position) } });
      this.#lastIndex = position.index;
      this.#last = { sent, all };
    }
    return this.#unsent.shift() ?? null;
  }
}

type Update = { readonly index: number; readonly responses: readonly AgentResponse[] };

/** Many agents need the same update, so it is encoded once. Keys: the new catalog, then the previous one. */
const updateCache = new WeakMap<Catalog, WeakMap<object, Update>>();
const NO_CATALOG = {};

function cachedUpdate(
  position: FencingToken,
  before: Catalog | null,
  after: Catalog,
): readonly AgentResponse[] {
  const byPrevious = updateCache.get(after) ?? new WeakMap<object, Update>();
  updateCache.set(after, byPrevious);
  const cached = byPrevious.get(before ?? NO_CATALOG);
  if (cached?.index === position.index) return cached.responses;
  const responses = encodeCatalog(position, before, after).map((value) =>
    markShared<AgentResponse>({ message: { case: "catalog", value } }),
  );
  byPrevious.set(before ?? NO_CATALOG, { index: position.index, responses });
  return responses;
}
