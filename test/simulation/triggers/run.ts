import type { ActionConfig } from "../../../common/config/schema/triggers/action.js";
import type { RunOn, TriggerConfig } from "../../../common/config/schema/triggers/trigger.js";
import type { Random } from "../../../common/async/random.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { seededRandom } from "../../support/seeded-random.js";
import { VERSION } from "../../../common/version.js";
import { VirtualClock } from "../../support/virtual-clock.js";
import { encodeCommand } from "../../../coordinator/state/codec.js";
import type { Command } from "../../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../../coordinator/state/features.js";
import { AgentRunDispatcher } from "../../../coordinator/triggers/agent-runs.js";
import { ownerOfRun } from "../../../coordinator/triggers/run-owners.js";
import { startTriggerRunner } from "../../../coordinator/triggers/runner.js";
import { clusterOf, triggerOf } from "../../support/cluster-config.js";
import { FailoverNetwork } from "../failover/network.js";
import { TierModel } from "../failover/tier-model.js";
import type { MemberModel } from "../failover/tier-model.js";
import { must } from "../../support/violation.js";
import { Trace } from "../raft/trace.js";
import { ALLOWED_COMMAND, SimulatedFleet } from "./fleet.js";
import { SimulatedHost } from "./host.js";

const FAULT_PHASE_MS = 20_000;
/** The limit for all runs to finish after the last fault. It is long because retries wait for up to a minute. */
const RECOVERY_TIMEOUT_MS = 600_000;
/** Clusters with one trigger each, whose command runs once per event. */
const RUN_ONCE_CLUSTERS = ["a", "b", "c", "d"];
const AGENTS = ["a1", "a2"];
/** Stay below ten queued runs per trigger, beyond which later events are merged into a queued run. */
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

/** Clusters whose trigger runs on every one of the listed hosts. */
const PER_HOST_CLUSTERS: Readonly<
  Record<string, { readonly runOn: RunOn; readonly hosts: readonly string[] }>
> = {
  coordinators: { runOn: { kind: "coordinators" }, hosts: ["c1", "c2", "c3"] },
  agents: {
    runOn: { kind: "agents", labels: {}, commands: [{ name: ALLOWED_COMMAND, retries: 0 }] },
    hosts: AGENTS,
  },
};

export type TriggerSeedReport = { readonly events: number; readonly faults: number };

/**
 * Runs one seed. Coordinators and agents crash, freeze and are partitioned while nodes are added and removed. Each
 * event's command must start exactly once, in event order. For a trigger that runs on several hosts, each host must get
 * the newest state, and no event twice.
 * @throws Error with the replay command.
 */
export async function runTriggerSeed(
  seed: number,
  echo?: (line: string) => void,
): Promise<TriggerSeedReport> {
  const world = new TriggerWorld(seed, echo);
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

class TriggerWorld {
  readonly clock = new VirtualClock({ turns: 0 });
  readonly trace: Trace;
  readonly #random: () => number;
  readonly #network: FailoverNetwork;
  readonly #tier: TierModel;
  readonly #hosts: ReadonlyMap<MemberModel, SimulatedHost>;
  /** By cluster, the log indexes of the events that require a run, and of those whose command has started. */
  readonly #expected = new Map(
    [...RUN_ONCE_CLUSTERS, ...Object.keys(PER_HOST_CLUSTERS)].map((cluster) => [cluster, [] as number[]]),
  );
  readonly #started = new Map(RUN_ONCE_CLUSTERS.map((cluster) => [cluster, [] as number[]]));
  /** The index of the newest event for which a command has started, by cluster and host. */
  readonly #newest = new Map<string, number>();
  readonly #fleet: SimulatedFleet;
  #processCount = 0;
  #failure: Error | null = null;

  constructor(seed: number, echo?: (line: string) => void) {
    this.#random = seededRandom(seed);
    this.trace = new Trace(echo);
    this.#network = new FailoverNetwork(this.clock, this.#random);
    this.#tier = new TierModel(["c1", "c2", "c3"], this.#network, (who, what) => this.#note(who, what));
    const hostOf = (id: string): SimulatedHost =>
      new SimulatedHost(this.clock, this.#random, (input) => this.#onStarted(id, input));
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
      this.#execute({ type: "agentFound", agent: { id, ...place, commands: [ALLOWED_COMMAND] } });
    }
    const trigger: TriggerConfig = { ...triggerOf("t", ["nodes"]), actions: [ACTION] };
    const clusters = Object.fromEntries(
      [...this.#expected.keys()].map((name) => {
        const spread = PER_HOST_CLUSTERS[name];
        const runOn = spread === undefined ? {} : { runOn: spread.runOn };
        return [name, clusterOf({ name, triggers: [{ ...trigger, ...runOn }] })] as const;
      }),
    );
    const config = { clusters, balancers: {} };
    this.#execute({ type: "applyConfig", config, yaml: "", source: "file", fileHash: "", ifRevision: null });
  }

  async play(): Promise<TriggerSeedReport> {
    const everyMs = 300 + this.#random() * 3_000;
    const untilMs = this.clock.monotonicMs() + FAULT_PHASE_MS;
    let faults = 0;
    for (let nextFaultMs = 0; this.clock.monotonicMs() < untilMs;) {
      await this.#advance(this.#random() * 100);
      this.#toggleNode(pick(this.#random, [...this.#expected.keys()]));
      if (this.clock.monotonicMs() < nextFaultMs) continue;
      this.#injectFault();
      faults++;
      nextFaultMs = this.clock.monotonicMs() + this.#random() * 2 * everyMs;
    }
    this.#note("fault", "none any more");
    const endMs = this.clock.monotonicMs() + RECOVERY_TIMEOUT_MS;
    while (!this.#isSettled()) {
      must(this.clock.monotonicMs() < endMs, "no run is lost", () => this.#describe());
      await this.#advance(200);
    }
    return { faults, events: [...this.#expected.values()].reduce((sum, { length }) => sum + length, 0) };
  }

  async #advance(durationMs: number): Promise<void> {
    await this.clock.advance(durationMs);
    if (this.#failure !== null) throw this.#failure;
  }

  /** Starts the trigger code in a new coordinator process. */
  #start(member: MemberModel): void {
    const { process, log, replica, id } = member;
    const startedMs = process.monotonicMs();
    const lastContactMs = new Map<string, number>();
    const presenceOf = (other: string) => {
      const isConnected =
        this.#tier.members.some((each) => each.id === other && each.process.isRunning) &&
        this.#network.connects(id, other);
      if (isConnected) lastContactMs.set(other, process.monotonicMs());
      return { bootId: "", isConnected, sinceMs: lastContactMs.get(other) ?? startedMs };
    };
    let leaderSinceMs = startedMs;
    const isLeader = (): boolean => log.leadership().isLeader;
    const runner = startTriggerRunner({
      replica,
      isLeader,
      clock: process,
      logger: silentLogger,
      env: {},
      dir: "",
      owner: `coordinator:${id}#${++this.#processCount}`,
      ownershipOf: (each) =>
        ownerOfRun(each, {
          ownId: id,
          isLeader: isLeader(),
          presenceOf,
          leadershipMs: process.monotonicMs() - leaderSinceMs,
          nowMs: process.monotonicMs(),
        }),
      keeper: this.#hosts.get(member)?.keeper(process),
    });
    const agentRuns = new AgentRunDispatcher({
      replica,
      isLeader,
      clock: process,
      logger: silentLogger,
      owner: `coordinator:${id}#${this.#processCount}`,
      fleet: this.#fleet.of(process),
    });
    log.onLeadership(() => {
      leaderSinceMs = process.monotonicMs();
      process.run(() => {
        runner.wake();
        agentRuns.wake();
      });
    });
  }

  /** Adds or removes the cluster's node, which fires its trigger. */
  #toggleNode(cluster: string): void {
    const expected = this.#expected.get(cluster) ?? [];
    const waiting =
      cluster in PER_HOST_CLUSTERS ? 0 : expected.length - (this.#started.get(cluster)?.length ?? 0);
    if (this.#tier.leader === null || waiting >= WAITING_MAX) return;
    const node = { cluster, addr: "10.0.0.1:80" };
    const index = this.#execute(
      expected.length % 2 === 0
        ? { type: "addNode", node, attributes: {}, isIdempotent: false }
        : { type: "removeNode", node, reason: "" },
    );
    expected.push(index);
  }

  #injectFault(): void {
    if (this.#random() < 0.3) {
      this.#injectAgentFault();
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

  #injectAgentFault(): void {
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

  #onStarted(host: string, input: string): void {
    const { run: id, cluster, index } = JSON.parse(input) as CommandInput;
    this.#note(host, `begins run ${id}`, { cluster, index });
    if (cluster in PER_HOST_CLUSTERS) {
      const place = `${cluster} ${host}`;
      this.#expect(
        (this.#newest.get(place) ?? 0) < index,
        "each host is told what is newer, and nothing twice",
      );
      this.#newest.set(place, index);
      return;
    }
    const started = this.#started.get(cluster) ?? [];
    const expected = this.#expected.get(cluster)?.[started.length];
    started.push(index);
    this.#expect(expected === index, "each event's command begins once, in order");
  }

  /** Records the failure for the main loop, because a throw here would reach only the code under test. */
  #expect(condition: boolean, what: string): void {
    try {
      must(condition, what, () => this.#describe());
    } catch (thrown) {
      this.#failure ??= thrown as Error;
    }
  }

  #isSettled(): boolean {
    const state = this.#tier.leader?.state;
    const allSucceeded = [...(state?.runs.values() ?? [])].every(({ outcome }) => outcome === "succeeded");
    const isNewest = Object.entries(PER_HOST_CLUSTERS).every(([cluster, { hosts }]) =>
      hosts.every((host) => this.#newest.get(`${cluster} ${host}`) === this.#expected.get(cluster)?.at(-1)),
    );
    return (
      state !== undefined &&
      allSucceeded &&
      isNewest &&
      RUN_ONCE_CLUSTERS.every((cluster) => this.#missingOf(cluster) === 0)
    );
  }

  #missingOf(cluster: string): number {
    return (this.#expected.get(cluster)?.length ?? 0) - (this.#started.get(cluster)?.length ?? 0);
  }

  #describe(): string {
    const lanes = RUN_ONCE_CLUSTERS.map((cluster) => {
      const [expected = [], started = []] = [this.#expected.get(cluster), this.#started.get(cluster)];
      return `${cluster}: ${expected.slice(-12).join()} were to begin, and ${started.slice(-12).join()} did`;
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

type CommandInput = { readonly run: string; readonly cluster: string; readonly index: number };

function pick<T>(random: Random, items: readonly T[]): T {
  return items[Math.floor(random() * items.length)] as T;
}
