import { create } from "@bufbuild/protobuf";
import type { Logger } from "../../../common/logging/logger.js";
import type { Transition } from "../../../common/model/decision.js";
import type { NodeRef, NodeRole, NodeState } from "../../../common/model/node.js";
import { decodeLeaseRequest } from "../../../common/wire/lease.js";
import { FailoverManager } from "../../../coordinator/failover/failover-manager.js";
import type { AgentSession, FleetListener } from "../../../coordinator/fleet/fleet.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { LeaseRequestSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { SimulatedAgent } from "./agent.js";
import { SimulatedRedisConnection } from "./redis-connection.js";
import { Pipe } from "./network.js";
import type { FailoverNetwork } from "./network.js";
import type { SimulatedProcess } from "./process.js";
import type { SimulatedRedis } from "./redis.js";
import type { MemberModel } from "./tier-model.js";

/** The stream between an agent and a coordinator. It lasts while both are alive and can reach each other. */
type Stream = {
  readonly agent: SimulatedProcess;
  readonly up: Pipe;
  readonly down: Pipe;
  lastMessageMs: number;
};

export type SimulatedCoordinatorOptions = {
  readonly network: FailoverNetwork;
  readonly member: MemberModel;
  readonly agents: readonly SimulatedAgent[];
  readonly servers: ReadonlyMap<string, SimulatedRedis>;
  readonly logger: Logger;
  readonly backUp: (redis: SimulatedRedis, client: SimulatedProcess) => Promise<{ readonly bytes: number }>;
};

const CHECK_INTERVAL_MS = 200;
/** A server that does not respond for this long is marked down, even if its process is alive. */
const SILENT_MS = 1_500;
/** The heartbeat timeout of real agent streams. */
const STREAM_LOST_MS = 3_000;

/** Runs the real failover code of one coordinator, with simplified health checks. It can be killed and restarted. */
export class SimulatedCoordinator {
  readonly member: MemberModel;
  readonly #options: SimulatedCoordinatorOptions;
  readonly #streams = new Map<string, Stream>();
  #listeners = new Set<FleetListener>();
  readonly #lastResponseMs = new Map<string, number>();
  #isProposing = false;
  failovers!: FailoverManager;

  constructor(options: SimulatedCoordinatorOptions) {
    this.#options = options;
    this.member = options.member;
    this.start();
  }

  start(): void {
    const { network, member, servers, logger } = this.#options;
    const { process, replica, log } = member;
    this.#listeners = new Set();
    this.#streams.clear();
    this.#isProposing = false;
    const listeners = this.#listeners;
    this.failovers = new FailoverManager({
      replica,
      log,
      logger,
      clock: process,
      checkNow: () => this.#checkServers(process),
      saveDataset: async ({ node }) => {
        const { bytes } = await this.#options.backUp(servers.get(node.addr) as SimulatedRedis, process);
        return { coordinator: member.id, path: `${node.addr}.rdb`, bytes };
      },
      connect: (addr) => new SimulatedRedisConnection(network, process, servers.get(addr) as SimulatedRedis),
      fleet: {
        lease: (agentId, response) => {
          const stream = this.#streams.get(agentId);
          const agent = this.#options.agents.find(({ id }) => id === agentId);
          stream?.down.send(() => stream.agent.run(() => agent?.onLeaseResponse(response)));
        },
        listen: (listener) => {
          listeners.add(listener);
          return () => void listeners.delete(listener);
        },
      },
    });
    this.#scheduleChecks(process);
  }

  /** Sends the agent's lease request to this coordinator. */
  requestLeases(agent: SimulatedAgent): void {
    const { network, member } = this.#options;
    const { process } = agent;
    let stream = this.#streams.get(agent.id);
    if (stream === undefined) {
      // The agent reconnects as soon as this coordinator is reachable.
      if (!network.connects(agent.redis.host, member.id) || !member.process.isRunning) return;
      const { host } = agent.redis;
      const [up, down] = [new Pipe(network, host, member.id), new Pipe(network, member.id, host)];
      stream = { agent: process, up, down, lastMessageMs: network.clock.monotonicMs() };
      this.#streams.set(agent.id, stream);
    }
    if (stream.agent !== process) return;
    const request = agent.request();
    if (request === null) return;
    const receiver = member.process;
    const { askedAtMs, nodes } = decodeLeaseRequest(create(LeaseRequestSchema, request));
    const known = stream;
    stream.up.send(() => {
      if (receiver.isRunning) known.lastMessageMs = network.clock.monotonicMs();
      receiver.run(() => {
        for (const { onLeaseRequest } of this.#listeners) onLeaseRequest?.(agent.id, askedAtMs, nodes);
      });
    });
  }

  #scheduleChecks(process: SimulatedProcess): void {
    process.after(CHECK_INTERVAL_MS, () => {
      this.#closeLostStreams();
      this.#checkServers(process);
      this.#scheduleChecks(process);
    });
  }

  #closeLostStreams(): void {
    const { network, member } = this.#options;
    for (const [id, stream] of this.#streams) {
      const hasEnded = stream.agent.isDead && network.connects(stream.agent.host, member.id);
      const hasGoneSilent = !hasEnded && network.clock.monotonicMs() - stream.lastMessageMs > STREAM_LOST_MS;
      if (!hasEnded && !hasGoneSilent) continue;
      stream.up.close();
      stream.down.close();
      this.#streams.delete(id);
      for (const { onLost } of this.#listeners) onLost?.({ id, hasGoneSilent } as AgentSession, "");
    }
  }

  /** On the leader, checks all servers and commits their state changes. */
  #checkServers(process: SimulatedProcess): void {
    const { member, network } = this.#options;
    if (!member.isLeader || this.#isProposing || process !== member.process) return;
    const nowMs = network.clock.monotonicMs();
    const transitions = [...member.state.nodes.values()].flatMap((node) => this.#transitionsOf(node, nowMs));
    if (transitions.length === 0) return;
    this.#isProposing = true;
    const onSettled = (): void => {
      if (process === member.process) this.#isProposing = false;
    };
    member.replica.propose({ type: "cut", transitions }, "leader").then(onSettled, onSettled);
  }

  #transitionsOf(record: NodeRecord, nowMs: number): readonly Transition[] {
    const observed = this.#observe(record, nowMs);
    const role = observed?.role ?? record.role;
    if (
      observed === null ||
      (observed.state === record.state &&
        observed.isConclusive === record.isConclusive &&
        role === record.role)
    )
      return [];
    const { cluster, addr, epoch, state: from } = record;
    const { state: to, isConclusive } = observed;
    const node: NodeRef = { cluster, addr };
    return [
      { node, epoch, from, to, isConclusive, cause: "", ballots: [], ...(role === null ? {} : { role }) },
    ];
  }

  #observe(
    { addr }: NodeRecord,
    nowMs: number,
  ): { readonly state: NodeState; readonly isConclusive: boolean; readonly role: NodeRole | null } | null {
    const { network, member, servers, agents } = this.#options;
    const redis = servers.get(addr) as SimulatedRedis;
    const agent = agents.find((each) => each.redis === redis);
    const isReached = network.connects(member.id, redis.host);
    if (isReached && redis.process.isDead) {
      // Only the local agent can confirm that the process has exited.
      const isConclusive = agent?.process.isRunning === true;
      return { state: "down", isConclusive, role: null };
    }
    if (isReached && redis.process.isRunning) {
      this.#lastResponseMs.set(addr, nowMs);
      const state =
        redis.isLoading || (redis.primary !== null && redis.link !== "connected") ? "degraded" : "healthy";
      return { state, isConclusive: false, role: redis.primary === null ? "primary" : "replica" };
    }
    const isSilent = nowMs - (this.#lastResponseMs.get(addr) ?? nowMs) >= SILENT_MS;
    if (!this.#lastResponseMs.has(addr)) this.#lastResponseMs.set(addr, nowMs);
    return isSilent ? { state: "down", isConclusive: false, role: null } : null;
  }
}
