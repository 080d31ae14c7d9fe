import type { IncomingMessage } from "node:http";
import type { Clock } from "../../../common/async/clock.js";
import type { DiscoveryUsage } from "../../../common/model/discovery/discovery-usage.js";
import { nodeKey } from "../../../common/model/node.js";
import { DAY_MS } from "../../../common/text/duration.js";
import type { KnownServices } from "./known-services.js";

/** How long a client may use a response. Traefik polls every 15 s, Java caches DNS for 30 s, and Spring for 35 s. */
const CACHE_MS = 35_000;
/** Per cluster. Bounds memory, because clients choose their names. */
const CLIENTS_MAX = 100;
/** Bounds the size of a heartbeat. */
const CACHED_NODES_MAX = 1_000;

type Nodes = ReadonlyMap<string, { readonly addr: string; readonly isInRotation?: boolean }>;
type LastResponse = { readonly atMs: number; readonly nodes: Nodes };
type ClusterClients = {
  readonly queriedAtMs: number;
  /** The last response of each client. */
  readonly responses: Map<string, LastResponse>;
};

/** Notes that a client gets the current nodes of a cluster. Clients with the same name count as one. */
export type NoteQuery = (cluster: string, client: string) => void;

/** Tracks which nodes discovery clients may use. No proxy counts their requests, so a drain has to wait for them. */
export class ClientTracker {
  readonly #services: KnownServices;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #clusters = new Map<string, ClusterClients>();

  constructor(services: KnownServices, clock: Pick<Clock, "monotonicMs">) {
    this.#services = services;
    this.#clock = clock;
  }

  readonly noteServicesQuery: NoteQuery = (cluster, client) =>
    this.#note(cluster, client, this.#services.all.get(cluster));

  readonly noteCatalogQuery: NoteQuery = (cluster, client) =>
    this.#note(cluster, client, this.#services.catalog.current?.get(cluster)?.nodes);

  usage(): DiscoveryUsage {
    const nowMs = this.#clock.monotonicMs();
    const cached = new Set<string>();
    for (const [cluster, { queriedAtMs, responses }] of this.#clusters) {
      if (nowMs - queriedAtMs >= DAY_MS) this.#clusters.delete(cluster);
      for (const [client, { atMs }] of responses) if (nowMs - atMs >= CACHE_MS) responses.delete(client);
      const current = this.#services.all.get(cluster);
      for (const nodes of new Set([...responses.values()].map((each) => each.nodes))) {
        if (nodes === current) continue;
        for (const { addr, isInRotation = true } of nodes.values())
          if (isInRotation && current?.has(addr) !== true) cached.add(nodeKey({ cluster, addr }));
      }
    }
    return { clusters: [...this.#clusters.keys()], cachedNodes: [...cached].slice(0, CACHED_NODES_MAX) };
  }

  #note(cluster: string, client: string, nodes: Nodes | undefined): void {
    if (nodes === undefined) return;
    const atMs = this.#clock.monotonicMs();
    const responses = this.#clusters.get(cluster)?.responses ?? new Map<string, LastResponse>();
    this.#clusters.set(cluster, { queriedAtMs: atMs, responses });
    if (responses.size < CLIENTS_MAX || responses.has(client)) responses.set(client, { atMs, nodes });
  }
}

export function httpClientName({ socket, headers }: IncomingMessage): string {
  return `${socket.remoteAddress} ${headers["user-agent"]?.slice(0, 100)}`;
}
