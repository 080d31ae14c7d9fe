import { markShared } from "../../common/grpc/encode-response.js";
import type { Catalog } from "../../common/model/catalog.js";
import type { FencingToken } from "../../common/model/delivery.js";
import type { Services } from "../../common/model/services.js";
import { servicesDigest, encodeServices, hasServiceChanges } from "../../common/wire/services.js";
import { mayAccessCluster } from "./declaration-rules.js";
import type { Declarer } from "./declaration-rules.js";
import type { AgentResponse } from "./agent-connection.js";

export interface ServicesSource {
  readonly current: () => Services;
  readonly catalog: () => Catalog;
  /** Calls `listener` when either may have changed or can be sent again. The returned function unsubscribes. */
  readonly onChange: (listener: () => void) => () => void;
}

/**
 * Tracks the service lists sent on one stream, so that the agent receives only changes. Unchanged lists are confirmed
 * at a newer log index with an empty update, because another coordinator may have sent a change that was reverted since.
 */
export class SentServices {
  /** What the agent has. Null if it needs the full lists, undefined before the first call of `next`. */
  #lastSent: Services | null | undefined;
  #lastUnfiltered: Services | null = null;
  #lastIndex = -1;
  readonly #knownDigest: string;
  readonly #agent: Pick<Declarer, "clusters">;

  /** @param knownDigest Digest of the lists that the agent already has. Empty if it has none. */
  constructor(knownDigest: string, agent: Pick<Declarer, "clusters">) {
    this.#knownDigest = knownDigest;
    this.#agent = agent;
  }

  /** Builds the message that updates the agent to the part of `all` that it may access. Null if it is up to date. */
  next(position: FencingToken, all: Services): AgentResponse | null {
    const isNewer = position.index > this.#lastIndex;
    if (all === this.#lastUnfiltered && !isNewer) return null;
    this.#lastIndex = position.index;
    this.#lastUnfiltered = all;
    const services = this.#accessibleServices(all);
    // When a coordinator stops, thousands of agents reconnect that are already up to date.
    if (this.#lastSent === undefined)
      this.#lastSent =
        this.#knownDigest !== "" && servicesDigest(services) === this.#knownDigest ? services : null;
    const { response, hasChanges } = cachedUpdate(position, this.#lastSent, services);
    this.#lastSent = services;
    return hasChanges || isNewer ? response : null;
  }

  #accessibleServices(all: Services): Services {
    if (this.#agent.clusters === undefined) return all;
    return new Map([...all].filter(([cluster]) => mayAccessCluster(this.#agent, cluster)));
  }
}

type Update = { readonly index: number; readonly response: AgentResponse; readonly hasChanges: boolean };

/** Thousands of agents need the same diff, so it is encoded once. Keys: the new services, then the previous ones. */
const responseCache = new WeakMap<Services, WeakMap<object, Update>>();
const NO_SERVICES = {};

function cachedUpdate(position: FencingToken, before: Services | null, after: Services): Update {
  const byPrevious = responseCache.get(after) ?? new WeakMap();
  responseCache.set(after, byPrevious);
  const cached = byPrevious.get(before ?? NO_SERVICES);
  if (cached?.index === position.index) return cached;
  const value = encodeServices(position, before, after);
  const response = markShared<AgentResponse>({ message: { case: "services", value } });
  const update = { index: position.index, response, hasChanges: hasServiceChanges(value) };
  byPrevious.set(before ?? NO_SERVICES, update);
  return update;
}
