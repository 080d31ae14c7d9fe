import type { ActionConfig, RunOn, TriggerConfig } from "../../../common/config/model.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { seededRandom } from "../../../common/async/random.js";
import { VERSION } from "../../../common/version.js";
import { VirtualClock } from "../../support/virtual-clock.js";
import { encodeCommand } from "../../../coordinator/state/codec.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../../coordinator/state/features.js";
import { AgentRuns } from "../../../coordinator/triggers/agent-runs.js";
import { placeOfRun } from "../../../coordinator/triggers/run-owners.js";
import { startTriggerRunner } from "../../../coordinator/triggers/runner.js";
import { clusterOf, triggerOf } from "../../support/cluster-config.js";
import { pick } from "../failover/fault-timing.js";
import { FailoverNetwork } from "../failover/network.js";
import { TierModel } from "../failover/tier-model.js";
import type { MemberModel } from "../failover/tier-model.js";
import { must } from "../raft/violation.js";
import { Trace } from "../raft/trace.js";
import { COMMAND, SimulatedFleet } from "./fleet.js";
import { SimulatedHost } from "./host.js";

const FAULTY_MS = 20_000;
/** For everything to have ended afterwards: retries wait for up to a minute. Milliseconds. */
const SETTLED_MS = 600_000;
/** Clusters with a trigger each, whose commands run once. */
const LANES = ["a", "b", "c", "d"];
const AGENTS = ["a1", "a2"];
/** Where ten runs of a trigger wait, later events join them. */
const WAITING_MAX = 8;
const ACTION: ActionConfig = {
  type: "shell",
  commands: ["true"],
  cwd: null,
  env: {},
  inheritEnv: false,
  user: null,
  timeoutMs: 60_000,
  retries: 0,
};

/** Clusters whose triggers run on each of these hosts: by their ids. */
const SPREAD: Readonly<Record<string, { readonly runOn: RunOn; readonly hosts: readonly string[] }>> = {
  coordinators: { runOn: { kind: "coordinators" }, hosts: ["c1", "c2", "c3"] },
  agents: {
    runOn: { kind: "agents", labels: {}, commands: [{ name: COMMAND, retries: 0 }] },
    hosts: AGENTS,
  },
};

export type Report = { readonly events: number; readonly faults: number };

/**
 * Coordinators and agents die, stand still and lose each other while nodes come and go. Each event's command has to begin once,
 * in the order of the events; and where each host runs a trigger's command, each gets the newest state, and nothing twice.
 * @throws Error that says how to replay it.
 */
export async function run(seed: number, echo?: (line: string) => void): Promise<Report> {
  const world = new World(seed, echo);
  try {
    return await world.play();
  } catch (thrown) {
    const replay = `SEED=${seed} node --import tsx --test test/simulation/triggers/triggers.test.ts`;
    const message = thrown instanceof Error ? thrown.message : String(thrown);
    throw new Error(`${message}\nreplay: ${replay}\nthe latest events:\n${world.trace.lines().join("\n")}`, {
      cause: thrown,
    });
  }
}

class World {
  readonly clock = new VirtualClock({ turns: 0 });
  readonly trace: Trace;
  readonly #random: () => number;
  readonly #network: FailoverNetwork;
  readonly #tier: TierModel;
  readonly #hosts: ReadonlyMap<MemberModel, SimulatedHost>;
  /** Indexes of the entries whose events call for a run, by lane; and of those whose command has begun. */
  readonly #wanted = new Map([...LANES, ...Object.keys(SPREAD)].map((lane) => [lane, [] as number[]]));
  readonly #begun = new Map(LANES.map((lane) => [lane, [] as number[]]));
  /** The newest event that each host has begun something for, by cluster and host. */
  readonly #newest = new Map<string, number>();
  readonly #fleet: SimulatedFleet;
  #lives = 0;
  #failure: Error | null = null;

  constructor(seed: number, echo?: (line: string) => void) {
    this.#random = seededRandom(seed);
    this.trace = new Trace(echo);
    this.#network = new FailoverNetwork(this.clock, this.#random);
    this.#tier = new TierModel(["c1", "c2", "c3"], this.#network, (who, what) => this.#note(who, what));
    const hostOf = (id: string): SimulatedHost =>
      new SimulatedHost(this.clock, this.#random, (input) => this.#onBegun(id, input));
    this.#hosts = new Map(this.#tier.members.map((member) => [member, hostOf(member.id)]));
    this.#fleet = new SimulatedFleet(new Map(AGENTS.map((id) => [id, hostOf(id)])), this.#network);
    for (const member of this.#tier.members) this.#start(member);
    this.#execute({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: VERSION });
    for (const id of ["c1", "c2", "c3"]) {
      const addresses = {
        raftAddress: id,
        agentAddress: id,
        httpAddress: id,
        networkIdentity: id,
        diskId: id,
      };
      const member = { id, ...addresses, version: VERSION, featureLevel: FEATURE_LEVEL };
      this.#execute({ type: "setMember", member });
    }
    for (const id of AGENTS) {
      const place = { bootId: id, host: id, zone: "", labels: {}, version: VERSION, proxies: [] };
      this.#execute({ type: "agentFound", agent: { id, ...place, commands: [COMMAND] } });
    }
    const trigger: TriggerConfig = { ...triggerOf("t", ["nodes"]), actions: [ACTION] };
    const clusters = Object.fromEntries(
      [...this.#wanted.keys()].map((name) => {
        const spread = SPREAD[name];
        const runOn = spread === undefined ? {} : { runOn: spread.runOn };
        return [name, clusterOf({ name, triggers: [{ ...trigger, ...runOn }] })] as const;
      }),
    );
    const config = { clusters, balancers: {} };
    this.#execute({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
  }

  async play(): Promise<Report> {
    const everyMs = 300 + this.#random() * 3_000;
    const untilMs = this.clock.monotonicMs() + FAULTY_MS;
    let faults = 0;
    for (let strikeMs = 0; this.clock.monotonicMs() < untilMs;) {
      await this.#pass(this.#random() * 100);
      this.#change(pick(this.#random, [...this.#wanted.keys()]));
      if (this.clock.monotonicMs() < strikeMs) continue;
      this.#strike();
      faults++;
      strikeMs = this.clock.monotonicMs() + this.#random() * 2 * everyMs;
    }
    this.#note("fault", "none any more");
    const endMs = this.clock.monotonicMs() + SETTLED_MS;
    while (!this.#isSettled()) {
      must(this.clock.monotonicMs() < endMs, "no run is lost", () => this.#describe());
      await this.#pass(200);
    }
    return { faults, events: [...this.#wanted.values()].reduce((sum, { length }) => sum + length, 0) };
  }

  async #pass(durationMs: number): Promise<void> {
    await this.clock.advance(durationMs);
    if (this.#failure !== null) throw this.#failure;
  }

  /** A new life of a coordinator's program. */
  #start(member: MemberModel): void {
    const { process, log, replica, id } = member;
    const startedMs = process.monotonicMs();
    const heardMs = new Map<string, number>();
    const presenceOf = (other: string) => {
      const isConnected =
        this.#tier.members.some((each) => each.id === other && each.process.isRunning) &&
        this.#network.connects(id, other);
      if (isConnected) heardMs.set(other, process.monotonicMs());
      return { bootId: "", isConnected, sinceMs: heardMs.get(other) ?? startedMs };
    };
    let ledSinceMs = startedMs;
    const isLeader = (): boolean => log.leadership().isLeader;
    const runner = startTriggerRunner({
      replica,
      isLeader,
      clock: process,
      logger: silentLogger,
      env: {},
      dir: "",
      owner: `coordinator:${id}#${++this.#lives}`,
      placeOf: (each) =>
        placeOfRun(each, {
          ownId: id,
          isLeader: isLeader(),
          presenceOf,
          leadingMs: process.monotonicMs() - ledSinceMs,
          nowMs: process.monotonicMs(),
        }),
      keeping: this.#hosts.get(member)?.keeping(process),
    });
    const agentRuns = new AgentRuns({
      replica,
      isLeader,
      clock: process,
      logger: silentLogger,
      owner: `coordinator:${id}#${this.#lives}`,
      fleet: this.#fleet.of(process),
    });
    log.onLeadership(() => {
      ledSinceMs = process.monotonicMs();
      process.run(() => {
        runner.wake();
        agentRuns.wake();
      });
    });
  }

  /** The lane's node comes or goes. */
  #change(cluster: string): void {
    const wanted = this.#wanted.get(cluster) ?? [];
    const waiting = cluster in SPREAD ? 0 : wanted.length - (this.#begun.get(cluster)?.length ?? 0);
    if (this.#tier.leader === null || waiting >= WAITING_MAX) return;
    const node = { cluster, addr: "10.0.0.1:80" };
    const index = this.#execute(
      wanted.length % 2 === 0
        ? { type: "addNode", node, attributes: {}, isIdempotent: false }
        : { type: "removeNode", node, reason: "" },
    );
    wanted.push(index);
  }

  #strike(): void {
    if (this.#random() < 0.3) {
      this.#strikeAgent();
      return;
    }
    const { members, leader } = this.#tier;
    const member = leader !== null && this.#random() < 0.7 ? leader : pick(this.#random, members);
    const { process, id } = member;
    const kind = pick(this.#random, ["kill", "kill", "freeze", "cut"] as const);
    const durationMs = 20 + this.#random() ** 2 * 5_000;
    this.#note("fault", `${kind} ${id}`, Math.round(durationMs));
    if (kind === "kill") {
      if (process.isDead) return;
      process.kill();
      this.clock.after(durationMs, () => {
        member.restart();
        this.#start(member);
      });
    } else if (kind === "freeze") {
      process.freeze();
      this.clock.after(durationMs, () => process.wake());
    } else {
      const others = members.filter((each) => each !== member);
      for (const other of others) this.#network.cut(id, other.id);
      this.clock.after(durationMs, () => {
        for (const other of others) this.#network.restore(id, other.id);
      });
    }
  }

  #strikeAgent(): void {
    const agent = pick(this.#random, this.#fleet.agents);
    const coordinator = pick(this.#random, this.#tier.members);
    const isKilled = this.#random() < 0.5;
    const durationMs = 20 + this.#random() ** 2 * 5_000;
    this.#note("fault", isKilled ? `kill ${agent.id}` : `cut ${agent.id} from ${coordinator.id}`);
    if (isKilled) agent.process.kill();
    else this.#network.cut(agent.id, coordinator.id);
    this.clock.after(durationMs, () => {
      if (!isKilled) this.#network.restore(agent.id, coordinator.id);
      else if (agent.process.isDead) agent.start();
    });
  }

  #onBegun(host: string, input: string): void {
    const { run: id, cluster, index } = JSON.parse(input) as Begun;
    this.#note(host, `begins run ${id}`, { cluster, index });
    if (cluster in SPREAD) {
      const place = `${cluster} ${host}`;
      this.#expect(
        (this.#newest.get(place) ?? 0) < index,
        "each host is told what is newer, and nothing twice",
      );
      this.#newest.set(place, index);
      return;
    }
    const begun = this.#begun.get(cluster) ?? [];
    const wanted = this.#wanted.get(cluster)?.[begun.length];
    begun.push(index);
    this.#expect(wanted === index, "each event's command begins once, in order");
  }

  /** Who is told of a failure here is none who could end the simulation. */
  #expect(isSo: boolean, what: string): void {
    try {
      must(isSo, what, () => this.#describe());
    } catch (thrown) {
      this.#failure ??= thrown as Error;
    }
  }

  #isSettled(): boolean {
    const state = this.#tier.leader?.state;
    const isOver = [...(state?.runs.values() ?? [])].every(({ outcome }) => outcome === "succeeded");
    const isNewest = Object.entries(SPREAD).every(([cluster, { hosts }]) =>
      hosts.every((host) => this.#newest.get(`${cluster} ${host}`) === this.#wanted.get(cluster)?.at(-1)),
    );
    return state !== undefined && isOver && isNewest && LANES.every((lane) => this.#missingOf(lane) === 0);
  }

  #missingOf(lane: string): number {
    return (this.#wanted.get(lane)?.length ?? 0) - (this.#begun.get(lane)?.length ?? 0);
  }

  #describe(): string {
    const lanes = LANES.map((lane) => {
      const [wanted = [], begun = []] = [this.#wanted.get(lane), this.#begun.get(lane)];
      return `${lane}: ${wanted.slice(-12).join()} were to begin, and ${begun.slice(-12).join()} did`;
    });
    const spread = [...this.#newest].map(([place, index]) => `${place}: ${index} is the newest`);
    const open = [...(this.#tier.leader?.state.runs.values() ?? [])]
      .filter(({ outcome }) => outcome !== "succeeded")
      .map(({ id, outcome, startedBy, error }) => `run ${id} is ${outcome} by ${startedBy}: ${error}`);
    return [...lanes, ...spread, ...open.slice(0, 10)].join("\n");
  }

  #execute(command: Command): number {
    const atMs = Math.round(this.clock.wallMs());
    return this.#tier.append(encodeCommand({ atMs, by: "simulation", command }));
  }

  #note(who: string, what: string, detail: unknown = null): void {
    this.trace.add(this.clock.monotonicMs(), who, what, detail);
  }
}

type Begun = { readonly run: string; readonly cluster: string; readonly index: number };
