import type { CheckConfig } from "../../../common/config/model.js";
import { silentLogger } from "../../../common/logger.js";
import type { LogFields, Logger } from "../../../common/logger.js";
import { nextTurn } from "../../../common/next-turn.js";
import { seededRandom } from "../../../common/random.js";
import type { Random } from "../../../common/random.js";
import { VERSION } from "../../../common/version.js";
import { VirtualClock } from "../../../common/virtual-clock.js";
import { encodeCommand } from "../../../coordinator/state/codec.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { chosenPrimary, failoverUnderWay } from "../../../coordinator/state/failovers.js";
import { FEATURE_LEVEL } from "../../../coordinator/state/features.js";
import { nodeOf } from "../../support/cluster-config.js";
import { aCheck, aCluster } from "../../support/decision-fixtures.js";
import { Trace } from "../raft/trace.js";
import { SimulatedAgent } from "./agent.js";
import { SimulatedCoordinator } from "./coordinator.js";
import { Network } from "./network.js";
import { Observer } from "./observer.js";
import { SimulatedRedis } from "./redis.js";
import { Tier } from "./tier.js";

const CLUSTER = "cache";
const CHECKS: readonly CheckConfig[] = [aCheck({ id: "info", type: "info" })];
const ADDRS = ["10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379"];
const WRITE_EVERY_MS = 40;
/** From the choice of a new primary until it leads. */
const STRANGE_MS = 1_000;

/** Three coordinators, three servers with an agent beside each, and clients that write to whoever takes it. */
export class World {
  readonly clock = new VirtualClock({ turns: 0 });
  readonly random: Random;
  readonly network: Network;
  readonly trace: Trace;
  readonly servers: readonly SimulatedRedis[];
  readonly agents: readonly SimulatedAgent[];
  readonly tier: Tier;
  readonly coordinators: readonly SimulatedCoordinator[];
  readonly observer: Observer;
  /** The first rule that was broken, wherever that was noticed. */
  failure: Error | null = null;
  /** When somebody who knows nothing of clusterduck gave a server a command. */
  readonly #strangerMs = new Map<SimulatedRedis, number>();
  #writes = 0;
  /** By host: how many things keep it from being heard, and when the last one ended. */
  readonly #disturbed = new Map<string, { readonly count: number; readonly endedMs: number }>();

  constructor(seed: number, echo?: (line: string) => void) {
    this.random = seededRandom(seed);
    this.network = new Network(this.clock, this.random);
    this.trace = new Trace(echo);
    const note = (who: string, what: string, detail?: unknown): void => this.note(who, what, detail);
    this.observer = new Observer({
      nowMs: () => this.clock.monotonicMs(),
      servers: () => this.servers,
      agentOf: (redis) => this.agentOf(redis),
      steadySinceMs: ({ host }) => {
        const { count = 0, endedMs = 0 } = this.#disturbed.get(host) ?? {};
        const { leader } = this.tier;
        if (count > 0 || leader === null) return this.clock.monotonicMs();
        return Math.max(endedMs, this.network.uncutSinceMs(leader.id, host));
      },
      underWay: () => {
        const state = this.tier.leader?.state;
        return state === undefined ? undefined : failoverUnderWay(state, CLUSTER);
      },
    });
    const peers = new Map<string, SimulatedRedis>();
    for (const addr of ADDRS)
      peers.set(
        addr,
        new SimulatedRedis(addr, this.network, peers, {
          note,
          onChange: () => this.#judge(() => this.observer.onChange()),
          onWrite: (entry) => this.#judge(() => this.observer.onWrite(entry)),
          onPromotion: (redis, isLate) => {
            // What a stranger does to it between the choice and the promotion, nobody can know.
            const strangerMs = this.clock.monotonicMs() - (this.#strangerMs.get(redis) ?? -Infinity);
            if (!isLate && strangerMs > STRANGE_MS) this.#judge(() => this.observer.onPromotion(redis));
          },
          onCopy: (from, to) => this.#judge(() => this.observer.onCopy(from, to)),
        }),
      );
    this.servers = [...peers.values()];
    this.tier = new Tier(["c1", "c2", "c3"], this.network, note);
    this.agents = this.servers.map(
      (redis) =>
        new SimulatedAgent({
          ...{ redis, servers: peers, cluster: CLUSTER, checks: CHECKS, network: this.network },
          others: ADDRS.filter((addr) => addr !== redis.addr),
          logger: this.#logger(`agent ${redis.host}`),
          ask: (agent) => {
            for (const coordinator of this.coordinators) coordinator.ask(agent);
          },
          onLease: (_agent, word, askedTrueMs) =>
            this.#judge(() => this.observer.onLease(redis, word, askedTrueMs)),
        }),
    );
    this.coordinators = this.tier.members.map(
      (member) =>
        new SimulatedCoordinator({
          ...{ member, network: this.network, agents: this.agents, servers: peers },
          logger: this.#logger(member.id),
        }),
    );
    this.#execute({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: VERSION });
    const cluster = aCluster({
      name: CLUSTER,
      type: "redis",
      failover: "auto",
      checks: CHECKS,
      nodes: ADDRS.map((addr) => nodeOf(addr)),
    });
    const config = { clusters: { [CLUSTER]: cluster }, balancers: {} };
    this.#execute({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
    for (const redis of this.servers) this.#write(redis);
  }

  note(who: string, what: string, detail: unknown = null): void {
    this.trace.add(this.clock.monotonicMs(), who, what, detail);
  }

  agentOf(redis: SimulatedRedis): SimulatedAgent {
    return this.agents[this.servers.indexOf(redis)] as SimulatedAgent;
  }

  /** @throws whatever rule was broken. */
  async run(durationMs: number): Promise<void> {
    const untilMs = this.clock.monotonicMs() + durationMs;
    while (this.clock.monotonicMs() < untilMs) {
      // Whoever wants to end a test that hangs has to get a turn.
      await nextTurn();
      await this.clock.advance(Math.min(20, untilMs - this.clock.monotonicMs()));
      if (this.failure !== null) throw this.failure;
    }
  }

  /** Something keeps a host, and who is on it, from being heard, or has ended. */
  disturb(host: string, isOver: boolean): void {
    const count = (this.#disturbed.get(host)?.count ?? 0) + (isOver ? -1 : 1);
    this.#disturbed.set(host, { count, endedMs: this.clock.monotonicMs() });
  }

  asStranger(redis: SimulatedRedis, name: string, ...args: readonly string[]): void {
    const session = {
      run: redis.run,
      isBlocked: false,
      queue: [],
      reply: () => undefined,
      hangUp: () => undefined,
      isAbandoned: () => false,
    };
    redis.process.run(() => {
      if (name === "REPLICAOF") this.#strangerMs.set(redis, this.clock.monotonicMs());
      redis.connected(session);
      redis.receive(session, name, args);
    });
  }

  /** Asks the leader, as `duckctl nodes promote` does. */
  promote(addr: string): void {
    const leader = this.coordinators.find(({ member }) => member === this.tier.leader);
    this.note("operator", `promotes ${addr}`);
    leader?.failovers.promote({ cluster: CLUSTER, addr }, { by: "operator", requestId: "" }).then(
      (record) => this.note("operator", `${addr} is promoted`, record?.end),
      (thrown: Error) => this.note("operator", `${addr} is not promoted`, thrown.message),
    );
  }

  /** What is still not as it should be; empty: all is well. */
  get unrest(): string {
    const state = this.tier.leader?.state;
    if (state === undefined) return "nobody leads the coordinators";
    const open = failoverUnderWay(state, CLUSTER);
    if (open !== undefined) return `failover ${open.id} has not ended`;
    const taking = this.servers.filter(({ takesWrites }) => takesWrites);
    const [primary] = taking;
    if (primary === undefined || taking.length > 1) return `${taking.length} servers take writes`;
    const chosen = chosenPrimary(state, CLUSTER);
    if (chosen !== primary.addr) return `${primary.addr} takes writes, and ${chosen} was chosen`;
    // Also by way of another replica.
    const lost = this.servers.find(
      (each) =>
        each !== primary &&
        !each.process.isDead &&
        (each.link !== "connected" || each.lineage !== primary.lineage),
    );
    return lost === undefined ? "" : `${lost.addr} follows ${lost.primary} (${lost.link})`;
  }

  describe(): string {
    const servers = this.servers.map(
      ({ addr, primary, link, offset, process, entries }) =>
        `${addr} ${process.isDead ? "dead" : process.isRunning ? "runs" : "frozen"}, ` +
        `${primary === null ? "primary" : `follows ${primary} (${link})`}, ${entries.length} writes to ${offset}`,
    );
    const agents = this.agents.map(({ id, state }) => `${id} ${state}`);
    const members = this.tier.members.map(
      ({ id, isLeader, term, process }) =>
        `${id} ${process.isRunning ? "" : "away "}${isLeader ? "leads" : "follows"} in ${term}`,
    );
    return [...servers, ...agents, ...members].join("\n");
  }

  #execute(command: Command): void {
    const atMs = Math.round(this.clock.wallMs());
    this.tier.append(encodeCommand({ atMs, by: "simulation", command }));
  }

  /** Clients beside each server write as soon as it takes writes. */
  #write(redis: SimulatedRedis): void {
    this.clock.after(WRITE_EVERY_MS * (0.5 + this.random()), () => {
      redis.write(++this.#writes);
      this.#write(redis);
    });
  }

  #judge(rule: () => void): void {
    try {
      rule();
    } catch (thrown) {
      this.failure ??= thrown as Error;
    }
  }

  #logger(who: string): Logger {
    const write = (event: string, fields?: LogFields): void => this.note(who, event, fields ?? null);
    const logger: Logger = {
      ...silentLogger,
      ...{ info: write, warn: write, error: write },
      child: () => logger,
    };
    return logger;
  }
}
