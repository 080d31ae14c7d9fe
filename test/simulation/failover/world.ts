import { leavesRolesAlone } from "../../../common/config/cluster-types.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { FailoverPolicy } from "../../../common/config/schema/modules/failover-policy.js";
import type { LogFields } from "../../../common/logging/logger.js";
import { nextTurn } from "../../../common/async/next-turn.js";
import { seededRandom } from "../../support/seeded-random.js";
import type { Random } from "../../../common/async/random.js";
import { VirtualClock } from "../../support/virtual-clock.js";
import type { FailoverProblem } from "../../../modules/redis/failover/view.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { failoverPolicyOf } from "../../../coordinator/state/failover/policy.js";
import type { SimulatedAgent } from "./agent.js";
import type { SimulatedCoordinator } from "./coordinator.js";
import { FailoverNetwork } from "./network.js";
import { Invariants, SAMPLE_EVERY_MS } from "./invariants.js";
import { CLUSTER, SimulatedInstallation } from "./installation.js";
import type { FailoverMode } from "./installation.js";
import type { SimulatedProcess } from "./process.js";
import { OPERATOR } from "./promotion-rules.js";
import type { ClientSession } from "./redis-commands.js";
import { WRITE_BYTES } from "./redis-replication.js";
import { SimulatedRedis } from "./redis.js";
import type { RedisEvents } from "./redis.js";
import type { TierModel } from "./tier-model.js";

const ADDRS = ["10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379"];
/** `run` checks for a broken rule and yields to the event loop this often. */
const STEP_MS = 500;
const IS_TRACED = process.env["TRACE"] === "1";

/** Three coordinators, three servers with a local agent each, and clients that write to any server that accepts it. */
export class FailoverWorld {
  readonly clock = new VirtualClock({ turns: 0 });
  readonly random: Random;
  readonly network: FailoverNetwork;
  readonly servers: readonly SimulatedRedis[];
  /** The server that has each address now. It may be a foreign one. */
  readonly listeners: Map<string, SimulatedRedis>;
  readonly hosts: readonly string[];
  readonly agents: readonly SimulatedAgent[];
  readonly tier: TierModel;
  readonly coordinators: readonly SimulatedCoordinator[];
  readonly #installation: SimulatedInstallation;
  readonly #invariants: Invariants;
  /** Commands of the operator that wait for a leader. */
  readonly #commands: Command[] = [];
  #writeCount = 0;
  /** Another tool manages the roles, so the rules do not apply. */
  #isLeftAlone = false;
  /** The commands with which coordinators and agents have changed a server. */
  readonly changes: string[] = [];
  /** Every event that a coordinator or an agent has logged as an error. */
  readonly loggedErrors: LogFields[] = [];
  /** The first rule that was broken. */
  failure: Error | null = null;
  /** Mean interval between writes. */
  writeEveryMs = 40;
  backups = 0;

  constructor(seed: number) {
    this.random = seededRandom(seed);
    this.network = new FailoverNetwork(this.clock, this.random);
    this.#invariants = new Invariants({
      network: this.network,
      installation: () => this.#installation,
      policy: CONFIG_DEFAULTS.failover,
      note: (who, what, detail) => {
        if (IS_TRACED)
          console.error(this.clock.monotonicMs().toFixed(1), who, what, JSON.stringify(detail ?? ""));
      },
      onViolation: (violation) => {
        if (!this.#isLeftAlone) this.failure ??= violation;
      },
    });
    this.#installation = new SimulatedInstallation({
      network: this.network,
      addrs: ADDRS,
      coordinatorHosts: ["c1", "c2", "c3"],
      events: this.#redisEvents(),
      onError: (fields) => this.loggedErrors.push(fields),
      onLease: ({ redis }, response, requestedAtWorldMs) =>
        this.#invariants.onLease(redis, response, requestedAtWorldMs),
      backUp: (redis, client) => this.backUp(redis, client),
    });
    this.servers = this.#installation.servers;
    this.listeners = this.#installation.listeners;
    this.tier = this.#installation.tier;
    this.agents = this.#installation.agents;
    this.coordinators = this.#installation.coordinators;
    this.hosts = [...this.servers.map(({ host }) => host), ...this.tier.members.map(({ id }) => id)];
    this.#write();
    this.#sample();
  }

  /** Undefined until the coordinators have chosen the first primary. */
  get committedPrimary(): SimulatedRedis | undefined {
    return this.#installation.committedPrimary;
  }

  get downAfterMs(): number {
    return failoverPolicyOf(this.state, CLUSTER).downAfterMs;
  }

  /** Why the leader waits for the operator. */
  get problems(): readonly string[] {
    return this.findings.flatMap(({ message, isFallback }) => (isFallback ? [] : message));
  }

  /** All that the leader's failover loop reports to `duckctl status`. */
  get findings(): readonly FailoverProblem[] {
    return this.#installation.leader?.failovers.problemsOf(CLUSTER) ?? [];
  }

  /** Applies a configuration as soon as there is a leader. */
  configure(policy: Partial<FailoverPolicy>, mode: FailoverMode = "auto"): void {
    if (mode !== "manual") this.#isLeftAlone = leavesRolesAlone(mode);
    this.#commands.push(this.#installation.configCommand(policy, mode));
    for (const agent of this.agents) agent.assign(mode);
  }

  setMaintenance({ addr }: SimulatedRedis, isOn: boolean): void {
    const overlay = isOn ? ({ kind: "maintenance", reason: "", untilMs: null } as const) : null;
    this.#commands.push({ type: "setOverlay", node: { cluster: CLUSTER, addr }, overlay });
  }

  /** The server's host has power, and no foreign server has its address. */
  canStart(redis: SimulatedRedis): boolean {
    return this.network.isOn(redis.host) && this.listeners.get(redis.addr) === redis;
  }

  /** Starts another application's Redis at the address of a dead server. It has more keys than any of ours. */
  startForeignServer({ addr, exitedMs, nowMs }: SimulatedRedis, host: string): SimulatedRedis {
    const foreign = new SimulatedRedis(
      addr,
      this.network,
      this.listeners,
      this.#invariants.foreignEvents,
      host,
    );
    const entries = Array.from({ length: this.#writeCount + 1 }, (_, index) => ({ write: -1_000 - index }));
    Object.assign(foreign, { entries, exitedMs, startedMs: nowMs });
    this.listeners.set(addr, foreign);
    this.#invariants.distrust(foreign);
    return foreign;
  }

  agentOf(redis: SimulatedRedis): SimulatedAgent {
    return this.#installation.agentOf(redis);
  }

  /** @throws the first rule that was broken. */
  async run(durationMs: number): Promise<void> {
    const untilMs = this.clock.monotonicMs() + durationMs;
    while (this.clock.monotonicMs() < untilMs) {
      // Lets a scenario that hangs notice the exit of its parent process.
      await nextTurn();
      await this.clock.advance(Math.min(STEP_MS, untilMs - this.clock.monotonicMs()));
      if (this.failure !== null) throw this.failure;
    }
  }

  /** Sends a command as a client that knows nothing of clusterduck. */
  asStranger(redis: SimulatedRedis, name: string, ...args: readonly string[]): void {
    const session: ClientSession = {
      isStranger: true,
      run: redis.run,
      isBlocked: false,
      queue: [],
      reply: () => undefined,
      hangUp: () => undefined,
      isAbandoned: () => false,
    };
    redis.process.run(() => {
      redis.connected(session);
      redis.receive(session, name, args);
    });
  }

  /** A client runs a slow script that writes. */
  runScript(redis: SimulatedRedis, durationMs: number): void {
    redis.runScript(this.#newWrite(), durationMs);
  }

  /**
   * Saves the server's current dataset. Its writes count as kept once the promise resolves.
   * @param client The process that makes the backup. It must reach the server, and survive until the end.
   */
  backUp(
    redis: SimulatedRedis,
    client?: SimulatedProcess,
  ): Promise<{ readonly keys: number; readonly bytes: number }> {
    const { random, network } = this;
    const { process } = redis;
    const isReachable = (): boolean =>
      process.isRunning && !redis.isLoading && network.connects(client?.host ?? redis.host, redis.host);
    const entries = isReachable() ? [...redis.entries] : null;
    const durationMs = 10 + random() * 200;
    return new Promise((resolve, reject) => {
      (client ?? this.clock).after(durationMs, () => {
        const isSaved = entries !== null && isReachable();
        if (!isSaved) return reject(new Error(`Cannot back up ${redis.addr}: the transfer failed`));
        this.backups++;
        this.#invariants.ledger.onBackup(entries);
        resolve({ keys: entries.length, bytes: entries.length * WRITE_BYTES });
      });
    });
  }

  /** Sends the request of `duckctl nodes promote` to the leader. */
  promote(addr: string, { force = false } = {}): void {
    const { leader } = this.#installation;
    const request = { cluster: CLUSTER, addr };
    // A scenario checks the outcome on the servers.
    leader?.failovers.promote(request, { by: OPERATOR, requestId: "" }, force).catch(() => undefined);
  }

  get unhealthyReason(): string {
    return this.#installation.unhealthyReason;
  }

  get state() {
    return this.#installation.state;
  }

  #redisEvents(): RedisEvents {
    const { events } = this.#invariants;
    return {
      ...events,
      onCommand: (redis, command) => {
        this.changes.push(`${redis.addr}: ${command}`);
        redis.note(command);
      },
      onRoleChange: (redis, primary, session) => {
        if (session.isStranger !== true) this.changes.push(`${redis.addr}: REPLICAOF ${primary}`);
        events.onRoleChange(redis, primary, session);
      },
    };
  }

  #newWrite(): number {
    this.#invariants.onSend(++this.#writeCount);
    return this.#writeCount;
  }

  /** A local client of each server tries to write. */
  #write(): void {
    this.clock.after(this.writeEveryMs * (0.5 + this.random()), () => {
      for (const redis of this.servers) redis.write(this.#newWrite());
      this.#write();
    });
  }

  #sample(): void {
    const { leader } = this.tier;
    this.clock.after(SAMPLE_EVERY_MS, () => this.#sample());
    if (leader !== null) for (const command of this.#commands.splice(0)) this.#installation.execute(command);
    this.#invariants.sample();
  }
}
