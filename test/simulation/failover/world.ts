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
import { failoverInProgress } from "../../../coordinator/state/failover/failovers.js";
import { failoverPolicyOf, primaryRecord } from "../../../coordinator/state/failover/primary.js";
import { Trace } from "../raft/trace.js";
import { must } from "../raft/violation.js";
import type { SimulatedAgent } from "./agent.js";
import type { SimulatedCoordinator } from "./coordinator.js";
import { Exemptions } from "./exemptions.js";
import { FailoverNetwork } from "./network.js";
import { FencingRules } from "./fencing-rules.js";
import { CLUSTER, SimulatedInstallation } from "./installation.js";
import type { FailoverMode } from "./installation.js";
import type { SimulatedProcess } from "./process.js";
import { OPERATOR, PromotionRules } from "./promotion-rules.js";
import type { ClientSession } from "./redis-commands.js";
import { WRITE_BYTES } from "./redis-replication.js";
import { SimulatedRedis } from "./redis.js";
import type { RedisEvents } from "./redis.js";
import type { TierModel } from "./tier-model.js";
import { WriteLedger } from "./write-ledger.js";

const ADDRS = ["10.0.0.1:6379", "10.0.0.2:6379", "10.0.0.3:6379"];
const POLICY = CONFIG_DEFAULTS.failover;
const SAMPLE_EVERY_MS = 100;
/** `run` checks for a broken rule and yields to the event loop this often. */
const STEP_MS = 500;

/** Three coordinators, three servers with a local agent each, and clients that write to any server that accepts it. */
export class FailoverWorld {
  readonly clock = new VirtualClock({ turns: 0 });
  readonly random: Random;
  readonly network: FailoverNetwork;
  readonly trace: Trace;
  readonly servers: readonly SimulatedRedis[];
  /** The server that has each address now. It may be a foreign one. */
  readonly listeners: Map<string, SimulatedRedis>;
  readonly hosts: readonly string[];
  readonly agents: readonly SimulatedAgent[];
  readonly tier: TierModel;
  readonly coordinators: readonly SimulatedCoordinator[];
  readonly fencingRules: FencingRules;
  readonly ledger: WriteLedger;
  readonly #installation: SimulatedInstallation;
  readonly #exemptions = new Exemptions(this.clock, (redis) => this.agentOf(redis));
  readonly #promotions: PromotionRules;
  readonly #foreignRunIds = new Set<string | undefined>();
  /** Commands of the operator that wait for a leader. */
  readonly #commands: Command[] = [];
  /** When each write was sent, by its number. */
  readonly #sentMs = [0];
  /** Another tool manages the roles, so the rules do not apply. */
  #isLeftAlone = false;
  /** The commands with which coordinators and agents have changed a server. */
  readonly changes: string[] = [];
  /** A stranger has changed a role since the cluster was last healthy. */
  wasChangedByStranger = false;
  /** Every event that a coordinator or an agent has logged as an error. */
  readonly loggedErrors: LogFields[] = [];
  /** The first rule that was broken. */
  failure: Error | null = null;
  /** Mean interval between writes. */
  writeEveryMs = 40;
  /** Probability that a backup fails, and that it is slow. */
  backupFaultRate = 0;
  backups = 0;
  /** Forced promotions by the operator. */
  interventions = 0;
  /** When the last fault that has been injected so far ends. */
  faultsEndMs = 0;
  /** By host: the number of active faults, and when the last one ended. */
  readonly #disturbed = new Map<string, { readonly count: number; readonly endedMs: number }>();

  constructor(seed: number, echo?: (line: string) => void) {
    this.random = seededRandom(seed);
    this.network = new FailoverNetwork(this.clock, this.random);
    this.trace = new Trace(echo);
    this.fencingRules = new FencingRules({
      nowMs: () => this.clock.monotonicMs(),
      servers: () => this.servers,
      agentOf: (redis) => this.agentOf(redis),
    });
    const servers = (): readonly SimulatedRedis[] => this.servers;
    const exemptions = this.#exemptions;
    this.ledger = new WriteLedger({ servers, exemptions, maxDiscardBytes: POLICY.maxDiscardBytes });
    this.#promotions = new PromotionRules({
      policy: POLICY,
      ledger: this.ledger,
      exemptions,
      servers,
      committedPrimary: () => this.committedPrimary,
      steadySinceMs: ({ host }) => {
        const { count = 0, endedMs = 0 } = this.#disturbed.get(host) ?? {};
        const { leader } = this.tier;
        if (count > 0 || leader === null || this.network.firewalls.has(host)) return this.clock.monotonicMs();
        return Math.max(endedMs, this.network.uncutSinceMs(leader.id, host));
      },
      underWay: () => failoverInProgress(this.state, CLUSTER),
    });
    this.#installation = new SimulatedInstallation({
      network: this.network,
      addrs: ADDRS,
      coordinatorHosts: ["c1", "c2", "c3"],
      events: this.#redisEvents(),
      onError: (fields) => this.loggedErrors.push(fields),
      onLease: ({ redis }, response, requestedAtWorldMs) =>
        this.#check(() => this.fencingRules.onLease(redis, response, requestedAtWorldMs)),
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
    const addr = primaryRecord(this.state, CLUSTER)?.to;
    return this.servers.find((redis) => redis.addr === addr);
  }

  get downAfterMs(): number {
    return failoverPolicyOf(this.state, CLUSTER).downAfterMs;
  }

  /** The longest duration of most random faults. */
  get faultMaxMs(): number {
    return 7_000 + 1.5 * this.downAfterMs;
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
    const forbid = (command: string): void =>
      this.#check(() => must(false, "a foreign server is not changed", () => `${addr} got ${command}`));
    const events: RedisEvents = {
      ...this.#redisEvents(),
      onCommand: (_redis, command) => forbid(command),
      onRoleChange: () => forbid("REPLICAOF"),
    };
    const foreign = new SimulatedRedis(addr, this.network, this.listeners, events, host);
    const entries = this.#sentMs.map((_, index) => ({ write: -1_000 - index }));
    Object.assign(foreign, { entries, exitedMs, startedMs: nowMs });
    this.listeners.set(addr, foreign);
    this.#foreignRunIds.add(foreign.runId);
    foreign.note("is a foreign server");
    return foreign;
  }

  note(who: string, what: string, detail: unknown = null): void {
    this.trace.add(this.clock.monotonicMs(), who, what, detail);
  }

  agentOf(redis: SimulatedRedis): SimulatedAgent {
    return this.agents[this.servers.indexOf(redis)] as SimulatedAgent;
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

  /** Records the start or the end of a fault that affects a host. */
  disturb(host: string, isOver: boolean): void {
    const count = (this.#disturbed.get(host)?.count ?? 0) + (isOver ? -1 : 1);
    this.#disturbed.set(host, { count, endedMs: this.clock.monotonicMs() });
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
    const entries = isReachable() && random() >= this.backupFaultRate ? [...redis.entries] : null;
    const durationMs = 10 + random() * (random() < this.backupFaultRate ? 8_000 : 200);
    return new Promise((resolve, reject) => {
      (client ?? this.clock).after(durationMs, () => {
        const isSaved = entries !== null && isReachable();
        this.note(redis.addr, isSaved ? "backed up" : "backup failed", entries?.length);
        if (!isSaved) return reject(new Error(`Cannot back up ${redis.addr}: the transfer failed`));
        this.backups++;
        this.ledger.onBackup(entries);
        resolve({ keys: entries.length, bytes: entries.length * WRITE_BYTES });
      });
    });
  }

  /** Sends the request of `duckctl nodes promote` to the leader. */
  promote(addr: string, { force = false } = {}): void {
    const { leader } = this.#installation;
    const request = { cluster: CLUSTER, addr };
    this.note("operator", `promotes ${addr}`, { force });
    leader?.failovers.promote(request, { by: OPERATOR, requestId: "" }, force).then(
      (record) => this.note("operator", `${addr} is promoted`, record?.end),
      (thrown: Error) => this.note("operator", `${addr} is not promoted`, thrown.message),
    );
  }

  /** Why the cluster is not healthy yet. Empty if it is healthy. */
  get unhealthyReason(): string {
    const state = this.tier.leader?.state;
    if (state === undefined) return "the coordinators have no leader";
    const open = failoverInProgress(state, CLUSTER);
    if (open !== undefined) return `failover ${open.id} has not ended`;
    const writable = this.servers.filter(({ takesWrites }) => takesWrites);
    const [primary] = writable;
    if (primary === undefined || writable.length > 1) return `${writable.length} servers take writes`;
    const chosen = this.committedPrimary?.addr;
    if (chosen !== primary.addr) return `${primary.addr} takes writes, and ${chosen} was chosen`;
    // Chained replication is accepted.
    const lost = this.servers.find(
      (each) =>
        each !== primary &&
        !each.process.isDead &&
        (each.link !== "connected" || each.replication.id !== primary.replication.id),
    );
    return lost === undefined ? "" : `${lost.addr} replicates from ${lost.primary} (${lost.link})`;
  }

  describe(): string {
    const servers = this.servers.map(
      ({ addr, primary, link, replication, process, activity, entries, disk }) =>
        `${addr} ${process.isDead ? "dead" : (activity ?? "running")}, ${disk.persistence}, ` +
        `${primary === null ? "primary" : `replica of ${primary} (${link})`}, ` +
        `${entries.length} writes, offset ${replication.offset}`,
    );
    const agents = this.agents.map(({ id, state }) => `${id} ${state}`);
    const members = this.tier.members.map(
      ({ id, isLeader, term, process }) =>
        `${id} ${process.isRunning ? "" : "away "}${isLeader ? "leads" : "follows"} in ${term}`,
    );
    return [...servers, ...agents, ...members].join("\n");
  }

  /** The state of the coordinator that has applied the most entries. It exists also without a leader. */
  get state() {
    return this.tier.members.reduce((a, b) => (b.state.index > a.state.index ? b : a)).state;
  }

  #redisEvents(): RedisEvents {
    const exemptions = this.#exemptions;
    const onChange = (): void => this.#check(() => this.fencingRules.onChange());
    return {
      note: (who, what, detail) => this.note(who, what, detail),
      onChange,
      onCommand: (redis, command) => {
        this.changes.push(`${redis.addr}: ${command}`);
        redis.note(command);
      },
      onStart: (redis) => exemptions.onStart(redis),
      onWrite: (redis, entry) => {
        this.ledger.onWrite(redis, entry);
        this.#check(() => this.fencingRules.onWrite(redis, this.#sentMs[entry.write] ?? redis.nowMs));
        onChange();
      },
      onRoleChange: (redis, primary, session) => {
        if (session.isStranger !== true) this.changes.push(`${redis.addr}: REPLICAOF ${primary}`);
        this.#check(() => this.#checkRoleChange(redis, primary, session));
        exemptions.onRoleChange(redis, primary, session.isStranger === true);
      },
      onFullSync: (from, to) => {
        const { run } = from;
        const { onSent, onReceived } = this.ledger.watchFullSync(from, to);
        return {
          onSent,
          onReceived: (entries) =>
            this.#check(() => {
              onReceived(entries);
              if (from.run === run && this.servers.includes(from)) this.fencingRules.onFullSync(from, to);
            }),
        };
      },
    };
  }

  #checkRoleChange(redis: SimulatedRedis, source: string | null, session: ClientSession): void {
    const exemptions = this.#exemptions;
    const { committedPrimary } = this;
    // A command that the network delayed beyond its timeout was decided on an older state.
    const isExempt =
      session.isStranger === true || session.isAbandoned() || exemptions.isRacingStranger(redis);
    const isPromotion = source === null && !isExempt;
    // A stalled server may run an outdated command to resume just before the fence that follows it.
    const isChosen = redis === committedPrimary || redis.addr === failoverInProgress(this.state, CLUSTER)?.to;
    const replaced = this.servers.filter(
      (other) =>
        isPromotion && isChosen && other !== redis && other.isConfirmed && !exemptions.isSetByStranger(other),
    );
    this.fencingRules.onRoleChange(redis, replaced);
    if (isPromotion) this.#promotions.onPromotion(redis);
    if (session.isStranger === true) this.wasChangedByStranger = true;
  }

  #newWrite(): number {
    return this.#sentMs.push(this.clock.monotonicMs()) - 1;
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
    const primary = this.committedPrimary;
    if (primary === undefined) return;
    const isReached = leader !== null && this.network.reachesRedis(leader.id, primary.host);
    const isHealthy = this.unhealthyReason === "";
    this.#promotions.sample(isReached ? leader.term : null);
    if (isHealthy) this.#exemptions.onHealthy(primary);
    if (isHealthy) this.wasChangedByStranger = false;
    const isForeign = this.#foreignRunIds.has(primaryRecord(this.state, CLUSTER)?.replication?.runId);
    this.#check(() =>
      must(!isForeign, "a foreign server is not trusted", () => "it is the committed primary"),
    );
  }

  #check(rule: () => void): void {
    try {
      rule();
    } catch (thrown) {
      if (this.#isLeftAlone) return;
      if (this.failure === null) this.note("RULE", "broken", (thrown as Error).message);
      this.failure ??= thrown as Error;
    }
  }
}
