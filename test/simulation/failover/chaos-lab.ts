/** Plays the schedules of test/chaos/ in virtual time, on the real failover and fencing code. */
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { nextTurn } from "../../../common/async/next-turn.js";
import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { ControlContext } from "../../../coordinator/api/context.js";
import { nodeProblems } from "../../../coordinator/api/status/problems/node-problems.js";
import { primaryRecord } from "../../../coordinator/state/failover/primary.js";
import { redisProblemHooks } from "../../../modules/redis/api/role-problems.js";
import { NO_PROBLEMS } from "../../chaos/history.js";
import type { History } from "../../chaos/history.js";
import { LIMITS } from "../../chaos/judge/limits.js";
import type { Lab, LabClient, LaunchOptions, Link, Operation, Run, StatusOutput } from "../../chaos/lab.js";
import { play } from "../../chaos/play.js";
import {
  LAYOUTS,
  MIN_REPLICAS_LAG_MS,
  PACKET_LOSS_PERCENT,
  SAVE_EVERY_MS,
  SETTINGS,
  programsOn,
  waitOf,
  zoneOf,
} from "../../chaos/schedule.js";
import type { Host, Impairment, Layout, Program, Schedule, Setup } from "../../chaos/schedule.js";
import { runningModules } from "../../support/running-modules.js";
import { seededRandom } from "../../support/seeded-random.js";
import { VirtualClock } from "../../support/virtual-clock.js";
import { SAVE_MS } from "./agent.js";
import { SimulatedClient, writesOf } from "./chaos-client.js";
import { SimulatedOperator } from "./chaos-operator.js";
import type { SimulatedCoordinator } from "./coordinator.js";
import { SimulatedInstallation } from "./installation.js";
import { Invariants, SAMPLE_EVERY_MS } from "./invariants.js";
import { FailoverNetwork } from "./network.js";
import type { SimulatedProcess } from "./process.js";
import { WRITE_BYTES } from "./redis-replication.js";
import { DETACHED } from "./redis.js";
import type { SimulatedRedis } from "./redis.js";

/** The durations that the real lab's dataset and settings lead to. */
const TRANSFER_MS = 1_000;
const BACKUP_MS = 500;
const SLOW_DISK = { saveMs: 1_500, transferMs: 3_000 };
const LATENCY_MS = 40;
/** Time for the leader to make the replicas promotable. */
const SETTLE_MS = 3_000;
const STEP_MS = 1_000;
const APPLICATION = "application";

/** Lets a test add a fault at the very moment of a logged event. */
export type EventHook = (event: { readonly who: string; readonly what: string }, lab: Lab) => void;

export async function simulate(schedule: Schedule, onEvent?: EventHook): Promise<Run> {
  const lab = new SimulatedLab(schedule, onEvent);
  await lab.joinAgents();
  const played = play(schedule, lab);
  let isOver = false;
  const end = (): boolean => (isOver = true);
  played.then(end, end);
  while (!isOver) {
    await lab.clock.advance(STEP_MS);
    await nextTurn();
  }
  const { history, log } = await played;
  return { history: { ...history, brokenInvariant: lab.brokenInvariant }, log };
}

class SimulatedLab implements Lab {
  readonly manager = "clusterduck";
  readonly setup: Setup;
  readonly clock = new VirtualClock({ turns: 0 });
  brokenInvariant: History["brokenInvariant"];
  readonly #layout: Layout;
  readonly #network: FailoverNetwork;
  readonly #installation: SimulatedInstallation;
  readonly #invariants: Invariants;
  readonly #operator: SimulatedOperator;
  readonly #backups: (readonly number[])[] = [];
  readonly #log: string[] = [];
  /** When the application last wrote. */
  #servedMs = 0;
  #cuts: readonly Link[] = [];
  #has = (_redis: SimulatedRedis, _impairment: Impairment): boolean => false;

  constructor({ seed, setup }: Schedule, onEvent?: EventHook) {
    this.setup = setup;
    this.#layout = LAYOUTS[setup.layout];
    const { servers, coordinators } = this.#layout;
    this.#network = new FailoverNetwork(this.clock, seededRandom(seed));
    this.#invariants = new Invariants({
      network: this.#network,
      installation: () => this.#installation,
      policy: {
        ...CONFIG_DEFAULTS.failover,
        ...SETTINGS,
        ...(setup.wait?.isDeclared && { waitReplicas: setup.wait.replicas }),
      },
      note: (who, what, detail) => {
        this.#note(who, what, detail);
        onEvent?.({ who, what }, this);
      },
      onViolation: ({ message }) => (this.brokenInvariant ??= { atMs: this.nowMs(), text: named(message) }),
      hasWaitedForData: () =>
        this.nowMs() - this.#servedMs >= this.#operator.intent.busyTimeoutMs - LIMITS.reactionMs,
      isDisturbed: (redis) =>
        (!redis.process.isRunning && redis.activity !== "busy") ||
        !this.#installation.agentOf(redis).process.isRunning ||
        this.#network.blockedRedis.has(redis.host) ||
        this.#network.firewalls.has(redis.host),
    });
    this.#installation = new SimulatedInstallation({
      network: this.#network,
      addrs: servers.map(addrOf),
      zones: servers.map((host) => zoneOf(setup, host)),
      coordinatorHosts: coordinators.map(ipOf),
      events: this.#invariants.events,
      onLease: ({ redis }, response, atMs) => this.#invariants.onLease(redis, response, atMs),
      backUp: (redis, client) => this.#backUp(redis, client),
    });
    const firstStart = setup.primary === null ? { bootstrapExpect: servers.length } : {};
    const { replicas, isAof, isDeclared } = waitOf(setup);
    const policy = {
      ...SETTINGS,
      ...firstStart,
      ...(isDeclared ? { waitReplicas: replicas } : {}),
      ...(isDeclared && isAof ? { waitAof: isAof } : {}),
    };
    this.#installation.execute(this.#installation.configCommand(policy, "auto"));
    this.#operator = new SimulatedOperator({
      installation: this.#installation,
      network: this.#network,
      policy,
      servers,
      addrOf,
    });
    // The member with the shortest timeout wins the first election.
    for (const { member } of this.#installation.coordinators)
      if (member.id !== ipOf(setup.leader)) member.electionTimeoutMs *= 3;
    for (const host of servers) this.#configure(host);
  }

  /** A real agent gets its first assignment from a leader. */
  async joinAgents(): Promise<void> {
    const { agents, tier } = this.#installation;
    for (const agent of agents) agent.kill();
    await this.clock.advanceUntil(() => tier.leader !== null, 10_000, 10);
    for (const agent of agents) {
      if (this.setup.primary === null) agent.awaitAssignment();
      agent.start();
    }
    this.#sample();
  }

  #sample(): void {
    this.clock.after(SAMPLE_EVERY_MS, () => this.#sample());
    this.#invariants.sample();
  }

  #configure(host: Host): void {
    const { persistence, primary, startsFenced, syncDelayMs, disklessLoad, addsKeys } = this.setup;
    const redis = this.#redis(host);
    const source = primary === null ? DETACHED : host === primary ? null : addrOf(primary);
    // This is what Valkey reports.
    if (waitOf(this.setup).isAof) redis.version = "7.2.4";
    redis.syncDelayMs = syncDelayMs;
    redis.disklessLoad = disklessLoad;
    redis.addsKeys = addsKeys;
    redis.startsDetached = startsFenced;
    redis.transferMs = TRANSFER_MS;
    redis.saveEveryMs = SAVE_EVERY_MS;
    redis.disk.persistence = persistence;
    redis.disk.configuredPrimary = source;
    redis.replication.primary = source;
    if (!this.setup.needsReplica) return;
    redis.configure("min-replicas-to-write", "1");
    redis.configure("min-replicas-max-lag", String(MIN_REPLICAS_LAG_MS / 1_000));
  }

  nowMs(): number {
    return this.clock.monotonicMs();
  }

  sleep(durationMs: number, signal?: AbortSignal): Promise<void> {
    return this.clock.sleep(durationMs, signal);
  }

  async settle(): Promise<void> {
    const { servers } = this.#installation;
    const untilMs = this.nowMs() + 60_000;
    while (
      this.#installation.leader === undefined ||
      servers.some(({ primary, link }) => primary !== null && link !== "connected")
    ) {
      if (this.nowMs() > untilMs) throw new Error("The replicas did not sync within 60 s of the start");
      await this.sleep(100);
    }
    for (const redis of servers) redis.saveRdb();
    await this.sleep(SETTLE_MS + this.#network.random() * 1_000);
  }

  connect(host: Host): LabClient {
    return new SimulatedClient(this.#redis(host), (addr) => this.#hostAt(addr), this.#invariants);
  }

  /** The Sentinel port is modelled as the primary in that coordinator's state. */
  async findPrimary(host: Host, timeoutMs: number): Promise<Host | null> {
    const { process, state } = this.#coordinator(host).member;
    // A coordinator that is paused responds when it wakes.
    const woken = new Promise<boolean>((resolve) => process.run(() => resolve(true)));
    if (!this.#network.talks(APPLICATION, ipOf(host))) return this.sleep(timeoutMs).then(() => null);
    if (process.activity !== null && !(await Promise.race([woken, this.sleep(timeoutMs)]))) return null;
    const [{ cluster } = { cluster: "" }] = state.nodes.values();
    return process.isDead ? null : this.#hostAt(primaryRecord(state, cluster)?.to);
  }

  async writeRemotely(host: Host, timeoutMs: number): Promise<boolean> {
    const redis = this.#redis(host);
    const isSilent = (): boolean =>
      !this.#network.reachesRedis(APPLICATION, redis.host) || redis.activity !== null || redis.isPaused;
    if (isSilent()) await this.sleep(timeoutMs);
    const isServed = !isSilent() && redis.takesWrites;
    if (isServed) this.#servedMs = this.nowMs();
    return isServed;
  }

  leader(): Host {
    const term = (host: Host): number => {
      const { leadership } = this.#coordinator(host).member;
      return leadership.isLeader ? leadership.term : 0;
    };
    return this.#layout.coordinators.reduce(
      (best, host) => (term(host) > term(best) ? host : best),
      this.setup.leader,
    );
  }

  signal(host: Host, program: Program, signal: "SIGKILL" | "SIGTERM" | "SIGSTOP" | "SIGCONT"): void {
    const redis = this.#redis(host);
    const agent = this.#installation.agents.find((each) => each.redis === redis);
    const { process } =
      program === "redis" ? redis : program === "agent" && agent ? agent : this.#coordinator(host).member;
    if (signal === "SIGSTOP")
      process.freeze(program === "redis" && this.#has(redis, "slowDisk") ? "stuck" : "stopped");
    else if (signal === "SIGCONT") {
      process.wake();
      if (program === "coordinator") this.#installation.tier.onWake();
    } else if (program === "coordinator") process.kill();
    else if (program === "agent") agent?.kill();
    else if (signal === "SIGTERM") redis.shutDown();
    else redis.crash();
  }

  async launch(host: Host, program: Program, options: LaunchOptions): Promise<void> {
    this.signal(host, program, "SIGKILL");
    const redis = this.#redis(host);
    if (program === "redis") redis.start(options);
    else if (program === "agent") this.#installation.agentOf(redis).start();
    else this.#coordinator(host).restart();
  }

  async untilStarted(): Promise<void> {}

  async powerOff(host: Host): Promise<void> {
    this.#network.power(ipOf(host), false);
    for (const program of programsOn(this.setup, host)) this.signal(host, program, "SIGKILL");
  }

  async powerOn(host: Host): Promise<void> {
    this.#network.power(ipOf(host), true);
  }

  async cut(links: readonly Link[]): Promise<void> {
    const network = this.#network;
    const cuts = links.filter(([, , ports]) => ports === undefined);
    for (const [from, to] of cuts) network.cut(ipOf(from), ipOf(to));
    for (const [from, to] of this.#cuts) network.restore(ipOf(from), ipOf(to));
    this.#cuts = cuts;
    network.blockedRedis.clear();
    network.firewalls.clear();
    for (const [, to, ports, response] of links) {
      if (ports === undefined) continue;
      if (response === undefined) network.blockedRedis.add(ipOf(to));
      else if (network.firewalls.get(ipOf(to)) !== "all") network.firewalls.set(ipOf(to), ports);
    }
  }

  async impair(hosts: (impairment: Impairment) => readonly Host[]): Promise<void> {
    this.#has = (redis, impairment) => hosts(impairment).some((host) => ipOf(host) === redis.host);
    this.#network.lossRate = hosts("packetLoss").length > 0 ? PACKET_LOSS_PERCENT / 100 : 0;
    for (const agent of this.#installation.agents) {
      const { redis } = agent;
      this.#network.distancesMs.set(redis.host, this.#has(redis, "latency") ? LATENCY_MS : 0);
      agent.saveMs = this.#has(redis, "slowDisk") ? SLOW_DISK.saveMs : SAVE_MS;
      redis.transferMs = this.#has(redis, "slowDisk") ? SLOW_DISK.transferMs : TRANSFER_MS;
    }
  }

  runScript(host: Host, durationMs: number): Promise<void> {
    this.#redis(host).runScript(null, durationMs);
    return this.sleep(durationMs);
  }

  async disconnect(host: Host): Promise<void> {
    const redis = this.#redis(host);
    redis.process.run(() => redis.closeTcpConnections());
  }

  async resetStats(host: Host): Promise<void> {
    const redis = this.#redis(host);
    redis.process.run(() => Object.assign(redis.stats, { commands: 1, protocolErrors: 0, roleCommands: 0 }));
  }

  async switchOver(to: Host): Promise<void> {
    const node = { cluster: this.#operator.intent.name, addr: addrOf(to) };
    const promoted = this.#installation.leader?.failovers.promote(node, { by: "operator", requestId: "" });
    // A leader that dies never responds, and duckctl gives up.
    await Promise.race([promoted?.catch(() => undefined), this.sleep(10_000)]);
  }

  async forceFullSync(primary: Host): Promise<void> {
    const redis = this.#redis(primary);
    redis.process.run(() => redis.lacksReplicas || redis.replication.overflow());
  }

  /** The keys expire on each server that accepts writes at that time. */
  async deleteKeys(_primary: Host, ttlMs: number): Promise<void> {
    this.clock.after(ttlMs, () => this.#installation.servers.forEach((redis) => redis.deleteKeys()));
  }

  async operate(operation: Operation): Promise<boolean> {
    const isDone = await this.#operator.operate(operation);
    this.#note("OPERATOR", isDone ? "succeeds" : "fails", operation);
    return isDone;
  }

  /** The problems of nodes and failovers come from the real code. Those of coordinators and agents are derived here. */
  async status(host: Host): Promise<StatusOutput> {
    // Every coordinator returns the leader's status.
    const { member, failovers } = this.#installation.leader ?? this.#coordinator(host);
    const { leader, members } = this.#installation.tier;
    const isMissing = ({ id, process }: typeof member): boolean =>
      !process.isRunning || leader === null || !this.#network.talks(leader.id, id);
    const hasLostAgent = [...member.state.agents.values()].some(({ state }) => state === "lost");
    const context = {
      replica: member.replica,
      clock: member.process,
      modules: runningModules(
        redisProblemHooks(failovers, { problemsOf: () => [], uncheckedClusters: () => [] }),
      ),
      balancers: { balancers: () => [] },
      knowledge: {
        factsOf: () => ({}),
        currentEvidenceOf: () => [],
        presentCauseOf: () => null,
        doubtOf: () => null,
        warningsOf: () => [],
        ballotOf: () => null,
      },
    };
    const problems = nodeProblems(context as unknown as ControlContext);
    const messages = [
      ...(members.some(isMissing) ? ["A coordinator is missing"] : []),
      ...(hasLostAgent ? ["An agent is disconnected"] : []),
      ...problems.map(({ message }) => message),
    ];
    return {
      text: messages[0] ?? NO_PROBLEMS,
      problems: problems.map(({ message, hint }) => named(`${message}. ${hint}`)),
    };
  }

  async backups(): Promise<readonly (readonly number[])[]> {
    return this.#backups;
  }

  log(): readonly string[] {
    return this.#log.map(named);
  }

  async #backUp(redis: SimulatedRedis, client: SimulatedProcess): Promise<{ readonly bytes: number }> {
    const { process } = redis;
    const agent = this.#installation.agentOf(redis).process;
    // The server's agent makes the backup, so a short gap between it and the leader only delays the result.
    const isReachable = (): boolean =>
      process.isRunning &&
      !redis.isLoading &&
      (agent.isRunning || this.#network.reachesRedis(client.host, redis.host));
    const writes = isReachable() ? writesOf(redis) : null;
    const entries = [...redis.entries];
    await client.sleep(BACKUP_MS);
    const failure = new Error(`Cannot back up ${redis.addr}: the transfer failed`);
    if (writes === null || !isReachable() || this.#has(redis, "backupFailure")) throw failure;
    this.#backups.push(writes);
    this.#invariants.ledger.onBackup(entries);
    const deadlineMs = client.monotonicMs() + TIMING.restartMs;
    while (!this.#network.connects(client.host, redis.host)) {
      if (client.monotonicMs() >= deadlineMs) throw failure;
      await client.sleep(TIMING.overdueMs);
    }
    return { bytes: writes.length * WRITE_BYTES };
  }

  #note(who: string, what: string, detail: unknown): void {
    this.#log.push(`${(this.nowMs() / 1_000).toFixed(3)} ${who} ${what} ${JSON.stringify(detail ?? "")}`);
  }

  #hostAt(addr: string | null | undefined): Host | null {
    return this.#layout.servers.find((each) => addrOf(each) === addr) ?? null;
  }

  #redis(host: Host): SimulatedRedis {
    return this.#installation.listeners.get(addrOf(host)) as SimulatedRedis;
  }

  #coordinator(host: Host): SimulatedCoordinator {
    return this.#installation.coordinators[this.#layout.coordinators.indexOf(host)] as SimulatedCoordinator;
  }
}

/** Replaces the hosts' addresses by their names. */
function named(text: string): string {
  return text.replaceAll("10.0.0.", "h");
}

function ipOf(host: Link[0]): string {
  return host === APPLICATION ? host : `10.0.0.${host.slice(1)}`;
}

function addrOf(host: Host): string {
  return `${ipOf(host)}:6379`;
}
