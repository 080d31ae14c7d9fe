import { create } from "@bufbuild/protobuf";
import type { Logger } from "../../../common/logger.js";
import type { Transition } from "../../../common/model/cut.js";
import type { NodeRef, NodeRole, NodeState } from "../../../common/model/node.js";
import { decodeLeaseRequest } from "../../../common/wire/lease.js";
import { Failovers } from "../../../coordinator/failover/failovers.js";
import type { AgentSession, FleetListener } from "../../../coordinator/observe/fleet.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { LeaseRequestSchema } from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type { SimulatedAgent } from "./agent.js";
import { SimulatedLine } from "./line.js";
import { Pipe } from "./network.js";
import type { Network } from "./network.js";
import type { Process } from "./process.js";
import type { SimulatedRedis } from "./redis.js";
import type { Member } from "./tier.js";

/** Between a coordinator and an agent, as long as both live and hear each other. */
type Stream = {
  readonly agent: Process;
  readonly up: Pipe;
  readonly down: Pipe;
  heardMs: number;
};

export type CoordinatorOptions = {
  readonly network: Network;
  readonly member: Member;
  readonly agents: readonly SimulatedAgent[];
  readonly servers: ReadonlyMap<string, SimulatedRedis>;
  readonly logger: Logger;
  readonly backUp: (redis: SimulatedRedis, client: Process) => Promise<{ readonly bytes: number }>;
};

const LOOK_EVERY_MS = 200;
/** One that does not answer for this long is down, though it may live. */
const SILENT_MS = 1_500;
/** As the heartbeats of real streams. */
const STREAM_LOST_MS = 3_000;

/** The real failover code of one coordinator, with simplified health checks. It can be killed and started again. */
export class SimulatedCoordinator {
  readonly member: Member;
  readonly #options: CoordinatorOptions;
  readonly #streams = new Map<string, Stream>();
  #listeners = new Set<FleetListener>();
  readonly #answeredMs = new Map<string, number>();
  #isProposing = false;
  failovers!: Failovers;

  constructor(options: CoordinatorOptions) {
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
    this.failovers = new Failovers({
      ...{ replica, log, logger, clock: process },
      look: () => this.#look(process),
      saveDataset: async ({ node }) => {
        const { bytes } = await this.#options.backUp(servers.get(node.addr) as SimulatedRedis, process);
        return { coordinator: member.id, path: `${node.addr}.rdb`, bytes };
      },
      connect: (addr) => new SimulatedLine(network, process, servers.get(addr) as SimulatedRedis),
      fleet: {
        lease: (agentId, word) => {
          const stream = this.#streams.get(agentId);
          const agent = this.#options.agents.find(({ id }) => id === agentId);
          stream?.down.send(() => stream.agent.run(() => agent?.hear(word)));
        },
        listen: (listener) => {
          listeners.add(listener);
          return () => void listeners.delete(listener);
        },
      },
    });
    this.#watch(process);
  }

  /** An agent asks for leases. */
  ask(agent: SimulatedAgent): void {
    const { network, member } = this.#options;
    const { process } = agent;
    let stream = this.#streams.get(agent.id);
    if (stream === undefined) {
      // It finds this coordinator again when it can reach it.
      if (!network.connects(agent.redis.host, member.id) || !member.process.isRunning) return;
      const { host } = agent.redis;
      const [up, down] = [new Pipe(network, host, member.id), new Pipe(network, member.id, host)];
      stream = { agent: process, up, down, heardMs: network.clock.monotonicMs() };
      this.#streams.set(agent.id, stream);
    }
    if (stream.agent !== process) return;
    const request = agent.request();
    if (request === null) return;
    const life = member.process;
    const { askedAtMs, nodes } = decodeLeaseRequest(create(LeaseRequestSchema, request));
    const known = stream;
    stream.up.send(() => {
      if (life.isRunning) known.heardMs = network.clock.monotonicMs();
      life.run(() => {
        for (const { onLeaseRequest } of this.#listeners) onLeaseRequest?.(agent.id, askedAtMs, nodes);
      });
    });
  }

  #watch(process: Process): void {
    process.after(LOOK_EVERY_MS, () => {
      this.#findLost();
      this.#look(process);
      this.#watch(process);
    });
  }

  #findLost(): void {
    const { network, member } = this.#options;
    for (const [id, stream] of this.#streams) {
      const hasEnded = stream.agent.isDead && network.connects(stream.agent.host, member.id);
      const hasGoneSilent = !hasEnded && network.clock.monotonicMs() - stream.heardMs > STREAM_LOST_MS;
      if (!hasEnded && !hasGoneSilent) continue;
      stream.up.close();
      stream.down.close();
      this.#streams.delete(id);
      for (const { onLost } of this.#listeners) onLost?.({ id, hasGoneSilent } as AgentSession, "");
    }
  }

  /** Commits what has changed: by its own look, or by the word of the agent beside a server. */
  #look(process: Process): void {
    const { member, network } = this.#options;
    if (!member.isLeader || this.#isProposing || process !== member.process) return;
    const nowMs = network.clock.monotonicMs();
    const transitions = [...member.state.nodes.values()].flatMap((node) => this.#judge(node, nowMs));
    if (transitions.length === 0) return;
    this.#isProposing = true;
    const over = (): void => {
      if (process === member.process) this.#isProposing = false;
    };
    member.replica.propose({ type: "cut", transitions }, "leader").then(over, over);
  }

  #judge(record: NodeRecord, nowMs: number): readonly Transition[] {
    const seen = this.#see(record, nowMs);
    const role = seen?.role ?? record.role;
    if (
      seen === null ||
      (seen.state === record.state && seen.isConclusive === record.isConclusive && role === record.role)
    )
      return [];
    const { cluster, addr, epoch, state: from } = record;
    const { state: to, isConclusive } = seen;
    const node: NodeRef = { cluster, addr };
    return [
      { node, epoch, from, to, isConclusive, cause: "", ballots: [], ...(role === null ? {} : { role }) },
    ];
  }

  #see(
    { addr }: NodeRecord,
    nowMs: number,
  ): { readonly state: NodeState; readonly isConclusive: boolean; readonly role: NodeRole | null } | null {
    const { network, member, servers, agents } = this.#options;
    const redis = servers.get(addr) as SimulatedRedis;
    const agent = agents.find((each) => each.redis === redis);
    const isReached = network.connects(member.id, redis.host);
    if (isReached && redis.process.isDead) {
      // Only whoever stands beside it knows that its process has gone.
      const isConclusive = agent?.process.isRunning === true;
      return { state: "down", isConclusive, role: null };
    }
    if (isReached && redis.process.isRunning) {
      this.#answeredMs.set(addr, nowMs);
      const state =
        redis.isLoading || (redis.primary !== null && redis.link !== "connected") ? "degraded" : "healthy";
      return { state, isConclusive: false, role: redis.primary === null ? "primary" : "replica" };
    }
    const isSilent = nowMs - (this.#answeredMs.get(addr) ?? nowMs) >= SILENT_MS;
    if (!this.#answeredMs.has(addr)) this.#answeredMs.set(addr, nowMs);
    return isSilent ? { state: "down", isConclusive: false, role: null } : null;
  }
}
