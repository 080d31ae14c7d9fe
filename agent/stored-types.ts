/** What the modules store in the agent's state files. `state-store.ts` has the schemas. */
import type { FencingToken } from "../common/model/delivery.js";
import type { Catalog } from "../common/model/discovery/catalog.js";
import type { Services } from "../common/model/discovery/services.js";
import type { LoggedFence } from "../common/model/redis/fence.js";
import type { FollowedPrimary, StoredTerms } from "../common/model/redis/lease.js";

/** What the agent stores, so that it can serve discovery after a restart without a coordinator. */
export type StoredServices = {
  readonly position: FencingToken;
  readonly services: Services;
  /** The version of each cluster's node list (see `indexOf`). */
  readonly indexes: ReadonlyMap<string, number>;
};

/** What the agent stores, so that it can serve the catalog after a restart without a coordinator. */
export type StoredCatalog = { readonly position: FencingToken; readonly catalog: Catalog };

/** `isReported`: the coordinators have recorded the fence with its current outcome. */
export type StoredFence = LoggedFence & { readonly isReported: boolean };

/** What the agent stores about one local Redis server, so that fencing survives an agent restart. */
export type FencingMemory = {
  /** The last `run_id` that was fenced or needed no fence. Empty if the server has never been seen. */
  readonly runId: string;
  /** The primary process that the server replicates from. */
  readonly upstream?: UpstreamPrimary | undefined;
  /** The last such process. It outlives `upstream`, because a restarted server still has that primary's data. */
  readonly followed?: FollowedPrimary | undefined;
  /** The agent has set `replica-read-only yes` to fence the server, and must set it back. */
  readonly wasWritableReplica?: boolean | undefined;
  /** The server was reached at an address of this host, so a server on another host cannot be its successor. */
  readonly isOnThisHost?: boolean | undefined;
  /** Present while the server is the primary. */
  readonly terms?: StoredTerms | undefined;
};

export type UpstreamPrimary = {
  readonly addr: string;
  readonly runId: string;
  /** The local process that the agent has detached from this primary, and may attach again. */
  readonly detachedRunId?: string | undefined;
};
