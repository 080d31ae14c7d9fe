import type { KeyedLane } from "../../../common/async/outbox.js";
import type { NodeKey, NodeRef } from "../../../common/model/node.js";
import { nodeKey } from "../../../common/model/node.js";
import type { BackupUpdate, DatasetOrder } from "../../../common/model/redis/backup.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { FenceBatch, FenceReceipt } from "../../../common/model/redis/fence.js";
import type { LeaseRequest, LeaseResponse } from "../../../common/model/redis/lease.js";
import type { SwitchoverResponse } from "../../../common/model/redis/switchover.js";
import { fromNodeRef } from "../../../common/wire/values.js";
import type { AgentLink, LinkReceivers } from "../../../coordinator/fleet/agent-link.js";
import type { AgentSession, Fleet, FleetListener } from "../../../coordinator/fleet/fleet.js";
import { decodeBackupReport, encodeBackupOrder } from "../wire/backup.js";
import { decodeFences } from "../wire/fences.js";
import { LeaseResponder } from "../wire/lease-changes.js";

export type RedisFleetListener = Pick<FleetListener, "onLost"> & {
  /** An agent requests write leases for Redis servers. It lists only those whose local agent is the sender. */
  readonly onLeaseRequest?: (agentId: string, request: LeaseRequest) => void;
  /** An agent reports fences, on any nodes. Their times are on this coordinator's monotonic clock. */
  readonly onFences?: (agentId: string, batch: FenceBatch, respond: (receipt: FenceReceipt) => void) => void;
  readonly onBackupReport?: (agentId: string, update: BackupUpdate) => void;
  /** An agent's Redis server is about to stop. The listener must verify that the node belongs to this agent. */
  readonly onSwitchoverRequest?: (
    agentId: string,
    node: NodeRef,
    respond: (response: SwitchoverResponse) => void,
  ) => void;
};

/** Limits the queue of an agent that does not read. Older leases have expired anyway. */
const LEASES_MAX = 16;
const SWITCHOVER_RESULTS_MAX = 1_000;

/** Exchanges the messages of failover with the agents: leases, fences, backups and planned stops. */
export class RedisFleet {
  readonly #fleet: Fleet;
  readonly #listeners = new Set<RedisFleetListener>();
  /** The open streams. Key: agent ID. */
  readonly #streams = new Map<string, Stream>();
  /** The processes of older agents, which cannot run backups. */
  readonly #withoutBackups = new WeakSet<object>();
  /** When each agent's process last requested leases. Monotonic. */
  readonly #requestedMs = new WeakMap<object, number>();

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
  }

  connect(link: AgentLink): LinkReceivers {
    const { id, hello, facts, process, ended } = link;
    const stream = new Stream(link);
    this.#streams.set(id, stream);
    ended.addEventListener("abort", () => this.#streams.get(id) === stream && this.#streams.delete(id), {
      once: true,
    });
    if (!hello.runsBackups) this.#withoutBackups.add(process);
    const listeners = this.#listeners;
    return {
      leaseRequest: (value, atMs) => {
        const request = stream.codec.decode(value);
        const nodes = request.nodes.filter(({ node }) => this.localAgentOf(node) === id);
        const fenceable = nodes.filter(({ state }) => state !== "unable");
        // A request that predates the agent's assignment, as after a rename, does not show what it fences.
        if (nodes.length === request.nodes.length)
          facts.guards = fenceable.flatMap(({ node, isObserved }) =>
            isObserved === true ? [] : nodeKey(node),
          );
        facts.guardedRunIds = fenceable.flatMap(({ runId }) => runId || []);
        this.#requestedMs.set(process, atMs);
        for (const listener of listeners) listener.onLeaseRequest?.(id, { ...request, nodes });
      },
      fences: (value, atMs) => {
        const batch = decodeFences(value, atMs);
        for (const listener of listeners)
          listener.onFences?.(id, batch, (receipt) => this.#streams.get(id)?.receipts.set("", receipt));
      },
      backupReport: (value) => {
        const update = decodeBackupReport(value);
        for (const listener of listeners) listener.onBackupReport?.(id, update);
      },
      switchoverRequest: (value) => {
        const node = fromNodeRef(value.node);
        for (const listener of listeners)
          listener.onSwitchoverRequest?.(id, node, (response) => stream.sendSwitchoverResult(node, response));
      },
    };
  }

  listen(listener: RedisFleetListener): () => void {
    this.#listeners.add(listener);
    const unsubscribe = this.#fleet.listen(listener);
    return () => {
      this.#listeners.delete(listener);
      unsubscribe();
    };
  }

  localAgentOf(node: NodeRef): string | null {
    return this.#fleet.localAgentOf(node);
  }

  /** An agent that fences nothing sends no lease requests. Its other messages distinguish it from a partitioned agent. */
  guardedNodes(): ReadonlySet<NodeKey> {
    const isFencing = ({ lastHeartbeatMs, process }: AgentSession): boolean =>
      lastHeartbeatMs - (this.#requestedMs.get(process) ?? 0) < TIMING.leaseMinMs;
    return new Set(
      this.#fleet
        .sessions()
        .filter(isFencing)
        .flatMap(({ guards }) => guards ?? []),
    );
  }

  /** Tells an agent which of its Redis servers may accept writes. Does nothing if it is not connected. */
  lease(agentId: string, lease: LeaseResponse): void {
    this.#streams.get(agentId)?.sendLease(lease);
  }

  /** Orders a backup of a Redis server from its agent. The response arrives at `onBackupReport`. */
  backUp(agentId: string, order: DatasetOrder): "sent" | "disconnected" | "unsupported" {
    const stream = this.#streams.get(agentId);
    const process = stream?.process ?? this.#fleet.sessions().find(({ id }) => id === agentId)?.process;
    if (process !== undefined && this.#withoutBackups.has(process)) return "unsupported";
    stream?.backups.set(nodeKey(order.node), order);
    return stream === undefined ? "disconnected" : "sent";
  }
}

/** The unsent messages of one stream. */
class Stream {
  readonly process: object;
  readonly codec = new LeaseResponder();
  /** Only the newest receipt is sent, so the key is constant. */
  readonly receipts: KeyedLane<FenceReceipt>;
  /** Key: node key. */
  readonly backups: KeyedLane<DatasetOrder>;
  readonly #switchoverResults: KeyedLane<SwitchoverResponse & { node: NodeRef }>;
  readonly #flushLeases: () => void;
  #leases: LeaseResponse[] = [];

  constructor({ lanes, process }: AgentLink) {
    this.process = process;
    this.#flushLeases = lanes.addLane("lease", () => {
      const lease = this.#leases.shift();
      return lease === undefined ? null : { message: { case: "lease", value: this.codec.encode(lease) } };
    });
    this.#switchoverResults = lanes.addKeyed("switchoverResult", (value) => ({
      message: { case: "switchoverResult", value },
    }));
    this.receipts = lanes.addKeyed("fencesRecorded", ({ recorded, challengeMs }) => ({
      message: { case: "fencesRecorded", value: { recorded: [...recorded], challengeMs } },
    }));
    this.backups = lanes.addKeyed("backupOrder", (order) => ({
      message: { case: "backupOrder", value: encodeBackupOrder(order) },
    }));
  }

  sendLease(lease: LeaseResponse): void {
    // The response to a later request is worth more, and must not queue behind the earlier ones.
    this.#leases = this.#leases.filter(({ askedAtMs }) => askedAtMs === 0 || askedAtMs > lease.askedAtMs);
    this.#leases.push(lease);
    if (this.#leases.length > LEASES_MAX) this.#leases.shift();
    this.#flushLeases();
  }

  sendSwitchoverResult(node: NodeRef, response: SwitchoverResponse): void {
    if (this.#switchoverResults.unsent.size < SWITCHOVER_RESULTS_MAX)
      this.#switchoverResults.set(nodeKey(node), { ...response, node });
  }
}
