import type { Logger } from "../../../common/logging/logger.js";
import type { Transition } from "../../../common/model/decision.js";
import type { LeaseRequest, LeaseResponse } from "../../../common/model/redis/lease.js";
import type { NodeRef, NodeRole, NodeState } from "../../../common/model/node.js";
import { nodeKey } from "../../../common/model/node.js";
import { VERSION } from "../../../common/version.js";
import { agentChores } from "../../../coordinator/decide/housekeeping.js";
import type { AgentSessionInfo } from "../../../coordinator/decide/housekeeping.js";
import { LeaseRecipient } from "../../../modules/redis/fencing/lease-recipient.js";
import { FailoverManager } from "../../../modules/redis/failover/failover-manager.js";
import { fencingPolicyOf } from "../../../coordinator/cluster-types/redis/fencing-policy.js";
import type { AgentSession } from "../../../coordinator/fleet/fleet.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import type { RedisFleetListener } from "../../../modules/redis/failover/redis-fleet.js";
import type { SimulatedAgent } from "./agent.js";
import { SimulatedRedisConnection } from "./redis-connection.js";
import type { FailoverNetwork } from "./network.js";
import type { SimulatedProcess } from "./process.js";
import type { SimulatedRedis } from "./redis.js";
import { connectTcp } from "./tcp.js";
import type { Pipe } from "./tcp.js";
import { simulatedProber } from "./prober.js";
import { TICK_MS } from "./tier-model.js";
import type { MemberModel } from "./tier-model.js";

/** The stream between an agent and a coordinator. It lasts while both are alive and can reach each other. */
type Stream = {
  readonly agent: SimulatedProcess;
  readonly up: Pipe;
  readonly down: Pipe;
  /** Excludes the time for which the coordinator was stalled. */
  silentMs: number;
  /** When the agent last sent a request, on its own clock. */
  askedMs: number;
  readonly recipient: LeaseRecipient;
};

type Session = { -readonly [Key in keyof AgentSessionInfo]: AgentSessionInfo[Key] } & { lostAtMs: number };

export type SimulatedCoordinatorOptions = {
  readonly network: FailoverNetwork;
  readonly member: MemberModel;
  readonly agents: readonly SimulatedAgent[];
  readonly coordinatorOf: (id: string) => SimulatedCoordinator;
  readonly servers: ReadonlyMap<string, SimulatedRedis>;
  readonly logger: Logger;
  readonly backUp: (redis: SimulatedRedis, client: SimulatedProcess) => Promise<{ readonly bytes: number }>;
};

const CHECK_INTERVAL_MS = 200;
/** A server that does not respond for this long is marked down, even if its process is alive. */
const SILENT_MS = 1_500;
/** The heartbeat timeout of real agent streams. */
const STREAM_LOST_MS = 3_000;
/** A killed process keeps its sockets for this long, while the kernel frees its memory. */
const EXIT_MS = 30;
const RELAY_TIMEOUT_MS = 2_000;

/** Runs the real failover code of one coordinator, with simplified health checks. It can be killed and restarted. */
export class SimulatedCoordinator {
  readonly member: MemberModel;
  readonly #options: SimulatedCoordinatorOptions;
  readonly #streams = new Map<string, Stream>();
  readonly #sessions = new Map<string, Session>();
  readonly #pendingChores = new Set<string>();
  #listeners = new Set<RedisFleetListener>();
  readonly #lastResponseMs = new Map<string, number>();
  #isProposing = false;
  failovers!: FailoverManager;

  constructor(options: SimulatedCoordinatorOptions) {
    this.#options = options;
    this.member = options.member;
    this.#start();
  }

  /** Does nothing unless the process is dead. */
  restart(): void {
    if (!this.member.process.isDead) return;
    this.member.restart();
    this.#start();
  }

  #start(): void {
    const { network, member, servers, logger } = this.#options;
    const { process, replica, log } = member;
    this.#listeners = new Set();
    this.#streams.clear();
    this.#sessions.clear();
    this.#pendingChores.clear();
    this.#isProposing = false;
    const listeners = this.#listeners;
    this.failovers = new FailoverManager({
      replica,
      log,
      logger,
      clock: process,
      relayLease: (leaderId, agentId, request) => this.#relayLease(process, leaderId, agentId, request),
      coordinators: simulatedProber(this.#options, process),
      checkNow: () => this.#checkServers(process),
      saveDataset: async ({ node, filesMax, comparison }) => {
        const writesOf = (addr = "") =>
          servers
            .get(addr)
            ?.entries.map(({ write }) => write)
            .join();
        if (filesMax === 0 && writesOf(node.addr) === writesOf(comparison?.primary))
          return { differingBytes: 0 };
        if (filesMax === 0) throw new Error("its dataset differs from that of the primary");
        const { bytes } = await this.#options.backUp(servers.get(node.addr) as SimulatedRedis, process);
        const agent = this.#options.agents.find(
          ({ redis, process: own }) => redis.addr === node.addr && own.isRunning,
        );
        const host = agent === undefined ? { coordinator: member.id } : { coordinator: "", agent: agent.id };
        return { ...host, path: `${node.addr}.rdb`, bytes };
      },
      connect: (addr, onLoss) =>
        new SimulatedRedisConnection(network, process, () => servers.get(addr) as SimulatedRedis, onLoss),
      fleet: {
        lease: (agentId, response) => {
          const stream = this.#streams.get(agentId);
          const agent = this.#options.agents.find(({ id }) => id === agentId);
          stream?.down.send(() =>
            stream.agent.run(() => {
              stream.recipient.onResponse();
              agent?.onLeaseResponse(response);
            }),
          );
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
  requestLeases(agent: SimulatedAgent, request: LeaseRequest, isResting: boolean): void {
    const known = this.#streams.get(agent.id);
    const stream = known?.agent === agent.process ? known : this.#connect(agent);
    const receiver = this.member.process;
    if (stream?.recipient.claim(isResting, agent.process.monotonicMs()) === false) return;
    if (stream !== undefined) stream.askedMs = agent.process.monotonicMs();
    stream?.up.send(() =>
      receiver.run(() => {
        if (this.#streams.get(agent.id) !== stream) return;
        stream.silentMs = 0;
        const session = this.#sessions.get(agent.id) as Session;
        session.guards = request.nodes
          .filter(({ state, isObserved }) => state !== "unable" && !isObserved)
          .map(({ node }) => nodeKey(node));
        for (const { onLeaseRequest } of this.#listeners) onLeaseRequest?.(agent.id, request);
      }),
    );
  }

  /** A call to the leader. Like the Raft model's messages, it arrives as soon as the link works in both directions. */
  #relayLease(
    process: SimulatedProcess,
    leaderId: string,
    agentId: string,
    request: LeaseRequest,
  ): Promise<LeaseResponse | null> {
    const { network, member, coordinatorOf } = this.#options;
    const leader = coordinatorOf(leaderId);
    const untilMs = network.clock.monotonicMs() + RELAY_TIMEOUT_MS;
    const send = (to: SimulatedProcess, deliver: () => void): void => {
      if (network.talks(member.id, leaderId)) to.after(0.1 + network.random() * network.maxDelayMs, deliver);
      else if (network.clock.monotonicMs() < untilMs) network.clock.after(TICK_MS, () => send(to, deliver));
    };
    return new Promise((resolve) => {
      process.after(RELAY_TIMEOUT_MS, () => resolve(null));
      send(leader.member.process, () => {
        void leader.failovers
          .onRelayedLease(agentId, request, member.id)
          .then((response) => send(process, () => resolve(response)));
      });
    });
  }

  /** The agent reconnects as soon as this coordinator is reachable. */
  #connect({ id, boot, zone, process: agent }: SimulatedAgent): Stream | undefined {
    const { network, member } = this.#options;
    const { process } = member;
    const { host } = agent;
    if (!this.#reaches(host) || !process.isRunning) return undefined;
    const onEnded = (wasReset: boolean): void => process.run(() => this.#onLost(id, stream, { wasReset }));
    const { up, down } = connectTcp(network, {
      client: host,
      server: member.id,
      port: "coordinator",
      onClientReset: () => undefined,
      onServerReset: () => onEnded(true),
    });
    const stream: Stream = {
      agent,
      up,
      down,
      silentMs: 0,
      askedMs: -Infinity,
      recipient: new LeaseRecipient(),
    };
    // The kernel resets the connection of a process that exits with unread data.
    agent.onExit.add((wasStalled) => {
      const hasUnreadData = wasStalled || agent.monotonicMs() - stream.askedMs < EXIT_MS;
      up.send(() => onEnded(hasUnreadData));
    });
    this.#streams.set(id, stream);
    this.#sessions.set(id, {
      id,
      host,
      bootId: String(boot),
      zone,
      labels: {},
      version: VERSION,
      proxies: [],
      networkIdentity: host,
      isConnected: true,
      lostCause: "",
      lostAtMs: 0,
    });
    return stream;
  }

  #reaches(host: string): boolean {
    const { network, member } = this.#options;
    return network.carries(host, member.id) && network.isOpen(member.id, host, "other");
  }

  #scheduleChecks(process: SimulatedProcess): void {
    process.after(CHECK_INTERVAL_MS, () => {
      this.#checkStreams();
      this.#assignServers();
      this.#checkServers(process);
      if (this.member.isLeader) this.#recordAgents();
      this.#scheduleChecks(process);
    });
  }

  #assignServers(): void {
    const { state } = this.member;
    for (const agent of this.#options.agents.filter(({ isUnassigned }) => isUnassigned)) {
      const node = [...state.nodes.values()].find(({ addr }) => addr === agent.redis.addr);
      const guard = node === undefined ? null : fencingPolicyOf(state, node);
      if (guard !== null && agent.process.isRunning && this.#reaches(agent.redis.host))
        agent.assign("auto", guard.firstLeaseMs);
    }
  }

  #checkStreams(): void {
    for (const [id, stream] of this.#streams) {
      stream.silentMs += CHECK_INTERVAL_MS;
      if (stream.silentMs > STREAM_LOST_MS) this.#onLost(id, stream, { hasGoneSilent: true });
      // A heartbeat matters only if a firewall or a rebooted host may answer it with a reset.
      else if (stream.agent.isDead || !this.#reaches(stream.agent.host)) stream.down.send(() => undefined);
    }
  }

  #onLost(id: string, stream: Stream, { hasGoneSilent = false, wasReset = false }): void {
    if (this.#streams.get(id) !== stream) return;
    stream.up.close();
    stream.down.close();
    this.#streams.delete(id);
    // An agent that loses a stream applies an equal assignment again.
    this.#options.agents.find((agent) => agent.id === id)?.assign();
    const lostAtMs = this.member.process.monotonicMs();
    Object.assign(this.#sessions.get(id) as Session, { isConnected: false, hasGoneSilent, lostAtMs });
    for (const { onLost } of this.#listeners) onLost?.({ id, hasGoneSilent, wasReset } as AgentSession, "");
  }

  #recordAgents(): void {
    const { state, process } = this.member;
    const lostAtMs = (id: string): number => this.#sessions.get(id)?.lostAtMs ?? 0;
    for (const { key, command } of agentChores(
      state,
      [...this.#sessions.values()],
      lostAtMs,
      process.monotonicMs(),
    )) {
      if (this.#pendingChores.has(key)) continue;
      this.#pendingChores.add(key);
      const onSettled = (): boolean => this.#pendingChores.delete(key);
      this.member.replica.propose(command, "leader").then(onSettled, onSettled);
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
    if (isReached && (redis.process.isDead || !network.reachesRedis(member.id, redis.host))) {
      // Only the local agent can confirm that the process has exited.
      const isConclusive =
        redis.process.isDead && agent?.process.isRunning === true && this.#reaches(redis.host);
      return { state: "down", isConclusive, role: null };
    }
    if (isReached && redis.process.isRunning) {
      this.#lastResponseMs.set(addr, nowMs);
      const state =
        redis.isLoading || (redis.primary === null ? redis.lacksReplicas : redis.link !== "connected")
          ? "degraded"
          : "healthy";
      return { state, isConclusive: false, role: redis.primary === null ? "primary" : "replica" };
    }
    const isSilent = nowMs - (this.#lastResponseMs.get(addr) ?? nowMs) >= SILENT_MS;
    if (!this.#lastResponseMs.has(addr)) this.#lastResponseMs.set(addr, nowMs);
    return isSilent ? { state: "down", isConclusive: false, role: null } : null;
  }
}
