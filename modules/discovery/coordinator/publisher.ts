import type { AgentLink } from "../../../coordinator/fleet/agent-link.js";
import { reconnectTimeMs, scanPauseMs } from "../../../coordinator/fleet/fleet.js";
import { Storm } from "../../../common/async/storm.js";
import { AgentTopic } from "../../../common/async/topic.js";
import type { CoordinatorCore } from "../../../coordinator/module.js";
import { CATALOG_FORMAT, SERVICES_FORMAT, SentDiscovery } from "./sent-discovery.js";
import type { ServiceCatalog } from "./service-catalog.js";

/**
 * During a storm, discovery updates go to 1,000 agents per second. Each new agent changes the services of all others,
 * and sending every change would delay heartbeats until agents are dropped.
 */
const STORM_PAUSE_PER_AGENT_MS = 1;

type Core = Pick<CoordinatorCore, "replica" | "log" | "fleet" | "clock">;
type Source = Pick<ServiceCatalog, "current" | "catalog" | "onChange">;

/** Sends the service lists and the catalog to the agents that serve discovery. */
export class DiscoveryPublisher {
  readonly #core: Core;
  readonly #source: Source;
  readonly #topic: AgentTopic;
  readonly #unsubscribe: () => void;
  readonly #closing = new AbortController();
  /** The streams that wait for their first list of services. */
  readonly #awaiting = new Set<() => void>();

  constructor(core: Core, source: Source) {
    const { replica, fleet, clock } = core;
    this.#core = core;
    this.#source = source;
    // Agents that only reconnect do not count, because they change no service.
    const joins = new Storm(clock);
    this.#unsubscribe = replica.onApplied(({ command, result }) => {
      if (command?.type === "agentFound" && result.isAccepted) joins.recordArrival();
    });
    this.#topic = new AgentTopic(clock, source.onChange, () =>
      joins.isActive ? fleet.size * STORM_PAUSE_PER_AGENT_MS : 0,
    );
  }

  connect(link: AgentLink): void {
    const send = this.#addLanes(link);
    this.#topic.subscribe(link, () => {
      if (!this.#awaiting.has(send)) send();
    });
    // A large state is slow to encode, so agents that connect at about the same time share one message.
    if (this.#awaiting.add(send).size > 1) return;
    const { nodes, agents } = this.#core.replica.state;
    const waitMs = Math.min(scanPauseMs(4 * nodes.size), reconnectTimeMs(agents.size));
    void this.#core.clock.sleep(waitMs, this.#closing.signal).then(() => {
      for (const each of this.#awaiting) each();
      this.#awaiting.clear();
    });
  }

  close(): void {
    this.#closing.abort();
    this.#topic.close();
    this.#unsubscribe();
  }

  /** Returns a function that marks the lanes as due. Without a leader they send nothing, because the state may be stale. */
  #addLanes({ hello, access, lanes }: AgentLink): () => void {
    const { replica, log } = this.#core;
    const hasLeader = (): boolean => log.leadership().leaderId !== null;
    const services = new SentDiscovery(SERVICES_FORMAT, hello.servicesDigest, access);
    const sendServices = lanes.addFlag("services", () =>
      hasLeader() ? services.next(replica.state, this.#source.current()) : null,
    );
    if (!hello.wantsCatalog) return sendServices;
    const catalog = new SentDiscovery(CATALOG_FORMAT, hello.catalogDigest, access);
    const sendCatalog: () => void = lanes.addFlag("catalog", () => {
      // An empty catalog before the first configuration would make Consul clients drop all their targets.
      if (!hasLeader() || replica.state.config.revision === 0) return null;
      const message = catalog.next(replica.state, this.#source.catalog());
      // An update can have many messages.
      if (message !== null) sendCatalog();
      return message;
    });
    return () => {
      sendServices();
      sendCatalog();
    };
  }
}
