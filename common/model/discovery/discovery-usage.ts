/** What clients have read from one agent through DNS, its discovery API or its Consul API. */
export type DiscoveryUsage = {
  /** The clusters that were queried recently. */
  readonly clusters: readonly string[];
  /** The keys of nodes that have left rotation, but that a client may still have in its cache. */
  readonly cachedNodes: readonly string[];
};
