/**
 * Three servers in coarse time, with the real fencer beside each and the real gate in a leader that has no policy: from a
 * given moment it promotes "b" as soon as the gate lets it, whether or not "a" works.
 */
import { mayResume, nextTickMs, startFencer, stepFencer } from "../../../modules/redis/safety/fencer.js";
import type { FencerEvent, FencerState } from "../../../modules/redis/safety/fencer-model.js";
import type { WriterFacts, clear } from "../../../modules/redis/safety/gate.js";
import { aStatus } from "../../support/failover-views.js";

export const STEP_MS = 100;
const LEASE_MS = 1_200;
const RENEW_MS = 300;
const PAUSE_MS = 200;
const DELAY_MS = 700;
const START_MS = -600;
const END_MS = 6_000;
const NAMES = ["a", "b", "c"] as const;
const BASE_STATUS = aStatus();

type Name = (typeof NAMES)[number];

/** A crashed program starts again when its fault ends. `a unfenced` starts as a primary, and a replica with its old source. */
export const FAULT_KINDS = [
  ...["cut a leader", "cut a b", "cut a c", "cut a all", "cut b leader", "delay a leader", "election"],
  ...["stall a", "stall b", "stall c", "stall agent a", "stall agent b", "crash agent a"],
  ...["crash a", "crash a unfenced", "crash b", "crash c"],
] as const;

export type Fault = {
  readonly kind: (typeof FAULT_KINDS)[number];
  readonly fromMs: number;
  readonly untilMs: number;
};

export type Run = {
  readonly faults: readonly Fault[];
  /** When the leader turns against "a". */
  readonly failoverMs: number;
  readonly watched: readonly Name[];
  readonly countsQueries: boolean;
};

export type Outcome = { readonly isPromoted: boolean; readonly twoWritersAtMs: readonly number[] };

type Server = {
  readonly name: Name;
  run: number;
  startedMs: number;
  /** Null for a primary, and empty for a fenced server. */
  source: Name | "" | null;
  promotions: number;
  queries: number;
  pausedUntilMs: number;
  fencer: FencerState;
  tickMs: number;
  /** Events that the agent has not read yet. */
  inbox: { readonly atMs: number; readonly event: FencerEvent }[];
  /** The agent waits for the server to confirm this. */
  command: FencerEvent | null;
};

type Sighting = { run: number; queries: number; queriedMs: number; detachedSinceMs: number | null };

export class SafetyModel {
  readonly #run: Run;
  readonly #clear: typeof clear;
  readonly #servers: Readonly<Record<Name, Server>>;
  #nowMs = START_MS;
  #active = new Set<string>();
  #leader = newLeader(START_MS);
  #primary: Name = "a";

  constructor(run: Run, gate: typeof clear) {
    this.#run = run;
    this.#clear = gate;
    const [a, b, c] = NAMES.map((name) => ({
      name,
      run: 1,
      startedMs: -Infinity,
      source: name === "a" ? null : "a",
      promotions: 0,
      queries: 0,
      pausedUntilMs: -Infinity,
      fencer: newFencer(name, { runId: `${name}1` }, START_MS),
      tickMs: START_MS,
      inbox: [],
      command: null,
    })) as Server[];
    this.#servers = { a, b, c };
  }

  play(): Outcome {
    const twoWritersAtMs: number[] = [];
    const servers = Object.values(this.#servers);
    for (; this.#nowMs < END_MS; this.#nowMs += STEP_MS) {
      this.#applyFaults();
      // The leader acts first, which is the worse order.
      this.#lead();
      // Nothing promotes "c", so its agent has nothing to do.
      for (const server of [this.#servers.a, this.#servers.b])
        if (this.#agentRuns(server.name)) this.#runAgent(server);
      const writers = servers.filter(
        (each) => each.source === null && this.#runs(each.name) && this.#nowMs >= each.pausedUntilMs,
      );
      if (writers.length > 1) twoWritersAtMs.push(this.#nowMs);
    }
    return { isPromoted: this.#primary === "b", twoWritersAtMs };
  }

  #applyFaults(): void {
    if (!this.#run.faults.some(({ fromMs, untilMs }) => fromMs === this.#nowMs || untilMs === this.#nowMs))
      return;
    const before = this.#active;
    const active = this.#run.faults.filter(
      ({ fromMs, untilMs }) => fromMs <= this.#nowMs && this.#nowMs < untilMs,
    );
    this.#active = new Set(active.map(({ kind }) => kind));
    const hasEnded = (kind: string): boolean => before.has(kind) && !this.#active.has(kind);
    const { a } = this.#servers;
    if (hasEnded("election")) this.#leader = newLeader(this.#nowMs);
    if (hasEnded("crash agent a")) {
      const fencer = newFencer(
        "a",
        { runId: a.fencer.knownRunId, terms: a.fencer.permit.terms },
        this.#nowMs,
      );
      Object.assign(a, { fencer, tickMs: this.#nowMs, inbox: [], command: null });
    }
    for (const server of Object.values(this.#servers)) {
      const isUnfenced = hasEnded(`crash ${server.name} unfenced`);
      if (!isUnfenced && !hasEnded(`crash ${server.name}`)) continue;
      const source = server.name !== "a" ? "a" : isUnfenced ? null : "";
      Object.assign(server, {
        run: server.run + 1,
        startedMs: this.#nowMs,
        source,
        promotions: 0,
        queries: 0,
        pausedUntilMs: -Infinity,
      });
    }
  }

  #isDown(name: Name): boolean {
    return this.#active.has(`crash ${name}`) || this.#active.has(`crash ${name} unfenced`);
  }

  #runs(name: Name): boolean {
    return !this.#isDown(name) && !this.#active.has(`stall ${name}`);
  }

  #agentRuns(name: Name): boolean {
    return !this.#active.has(`stall agent ${name}`) && !this.#active.has(`crash agent ${name}`);
  }

  #connects(one: Name, other: Name | "leader"): boolean {
    const has = (kind: string): boolean => this.#active.has(kind);
    if (other === "leader" && has("election")) return false;
    return !(
      has(`cut ${one} ${other}`) ||
      has(`cut ${other} ${one}`) ||
      has(`cut ${one} all`) ||
      has(`cut ${other} all`)
    );
  }

  /** A link stays up through a partition, as in Redis. */
  #statusOf({ name, run, source, promotions, queries }: Server) {
    const root = source === null || source === "" ? null : this.#servers[source];
    const isLinkUp = root !== null && root.source === null && !this.#isDown(root.name);
    const ownId = (server: Server): string =>
      server.promotions === 0 ? "first" : `${server.name}${server.promotions}`;
    return {
      ...BASE_STATUS,
      runId: `${name}${run}`,
      role: source === null ? "primary" : source === "" ? "fenced" : "replica",
      source: source ?? "",
      isLinkUp,
      replicationId: ownId(isLinkUp ? root : this.#servers[name]),
      previous: promotions === 0 ? null : { id: `before ${promotions}`, endOffset: 0 },
      // The worst case: replicas look connected and active to a primary, whatever became of them.
      connectedReplicas: 2,
      replicaSilencesMs: [0, 0],
      failsafeQueries: this.#run.countsQueries ? queries : null,
    } as const;
  }

  #runAgent(server: Server): void {
    const nowMs = this.#nowMs;
    const { name } = server;
    if (nowMs >= server.tickMs) {
      const lateMs = nowMs - server.tickMs;
      server.tickMs = Infinity;
      this.#handle(server, { kind: "tick", lateMs });
    }
    if (server.command !== null && this.#runs(name)) {
      const { command } = server;
      server.command = null;
      this.#handle(server, command);
    }
    const due = server.inbox.filter(({ atMs }) => atMs <= nowMs);
    server.inbox = server.inbox.filter(({ atMs }) => atMs > nowMs);
    for (const { event } of due) this.#handle(server, event);
    // The agent finds a restarted server one step after its start.
    const isNew = server.fencer.status?.runId !== `${name}${server.run}`;
    if (nowMs === server.startedMs || (nowMs % RENEW_MS !== 0 && !isNew)) return;
    this.#check(server);
    if (this.#connects(name, "leader")) this.#requestLease(server);
    if (name === "a") this.#queryPeers(server);
  }

  #check(server: Server): void {
    if (this.#runs(server.name))
      this.#handle(server, {
        kind: "status",
        status: this.#statusOf(server),
        sentMs: this.#nowMs,
        knownSource: "a",
      });
  }

  #queryPeers(server: Server): void {
    if (server.fencer.permit.renewedMs >= this.#nowMs - RENEW_MS) return;
    for (const peer of [this.#servers.b, this.#servers.c]) {
      if (!this.#connects("a", peer.name) || !this.#runs(peer.name)) continue;
      peer.queries++;
      this.#handle(server, {
        kind: "peer",
        addr: peer.name,
        sentMs: this.#nowMs,
        status: this.#statusOf(peer),
      });
    }
  }

  /** A stalled server runs a queued command before the writes that follow it, so a command takes effect at once. */
  #handle(server: Server, event: FencerEvent): void {
    const { state, effect } = stepFencer(server.fencer, event, this.#nowMs);
    const isUp = !this.#isDown(server.name);
    server.fencer = state;
    server.tickMs = Math.min(server.tickMs, nextTickMs(state, this.#nowMs));
    if (effect === "fence") server.command = { kind: "fenceEnded", isConfirmed: isUp };
    if (effect === "promote") server.command = { kind: "promoteEnded" };
    if (effect === "fence" || effect === "detach") server.source = "";
    if (effect === "promote" && isUp) promote(server);
    if (effect === "pause") server.pausedUntilMs = this.#nowMs + PAUSE_MS;
    if (effect === "check" || effect === "pause") this.#check(server);
  }

  #requestLease(server: Server): void {
    const { name, fencer } = server;
    const leader = this.#leader;
    const askedMs = this.#nowMs;
    const isLeading = ["primary", "resuming", "unseen"].includes(fencer.phase.kind);
    const respond = (event: FencerEvent): void => {
      const delayMs = name === "a" && this.#active.has("delay a leader") ? DELAY_MS : 0;
      server.inbox.push({ atMs: askedMs + delayMs, event });
    };
    if (name === "a")
      Object.assign(leader, {
        reportedMs: askedMs,
        finalFenceMs: isLeading || mayResume(fencer) ? -Infinity : askedMs,
      });
    const isWithheld = this.#primary === "a" && leader.withheldSinceMs !== null;
    if (name !== this.#primary)
      return isWithheld && name === "b" ? undefined : respond({ kind: "refused", askedMs });
    if (isWithheld || (name === "a" && !isLeading)) return;
    const watched = Object.fromEntries(this.#run.watched.map((each) => [each, `${each}1`]));
    leader.leaseUntilMs = askedMs + LEASE_MS;
    respond({
      kind: "granted",
      askedMs,
      terms: { id: name === "a" ? "terms" : "", leaseMs: LEASE_MS, watched },
    });
  }

  #lead(): void {
    const nowMs = this.#nowMs;
    const leader = this.#leader;
    const { a, b } = this.#servers;
    if (this.#primary === "b") return;
    const facts = this.#observe();
    if (nowMs < this.#run.failoverMs || !facts.replicas.some(({ addr }) => addr === "b")) return;
    leader.withheldSinceMs ??= nowMs;
    const verdict = this.#clear(facts, "b");
    if (verdict.kind === "writable") a.source = "";
    if (verdict.kind === "expiring") {
      for (const addr of verdict.detach) this.#servers[addr as Name].source = "";
      if (verdict.writers.some(({ isReporting }) => isReporting) && this.#connects("a", "leader"))
        a.inbox.push({ atMs: nowMs, event: { kind: "refused", askedMs: null } });
    }
    if (verdict.kind !== "cleared") return;
    for (const addr of verdict.followers) this.#servers[addr as Name].source = "b";
    b.inbox.push({
      atMs: nowMs,
      event: { kind: "granted", askedMs: null, terms: { id: "", leaseMs: LEASE_MS, watched: {} } },
    });
    promote(b);
    this.#primary = "b";
  }

  /** The leader always relies on the agent of "a", because it may not have noticed that this agent has stopped. */
  #observe(): WriterFacts {
    const nowMs = this.#nowMs;
    const { withheldSinceMs, reportedMs, finalFenceMs, leaseUntilMs, sightings } = this.#leader;
    const { a, b, c } = this.#servers;
    const responds = ({ name }: Server): boolean => this.#connects(name, "leader") && this.#runs(name);
    const replicas = [b, c].flatMap((server) => {
      const before = sightings.get(server);
      if (!responds(server)) {
        if (before !== undefined) before.detachedSinceMs = null;
        return [];
      }
      const isSame = before?.run === server.run;
      const queriedMs =
        isSame && (before.queries === server.queries || !this.#run.countsQueries) ? before.queriedMs : nowMs;
      const detachedSinceMs =
        server.source === "" ? ((isSame ? before.detachedSinceMs : null) ?? nowMs) : null;
      sightings.set(server, { run: server.run, queries: server.queries, queriedMs, detachedSinceMs });
      return {
        addr: server.name,
        detachedSinceMs,
        queriedMs,
        countsQueries: this.#run.countsQueries,
        canFollowTarget: true,
      };
    });
    const isSeenExited = this.#isDown("a") && this.#agentRuns("a") && this.#connects("a", "leader");
    const writer = {
      addr: "a",
      state: responds(a) ? (a.source === null ? "writable" : "fenced") : isSeenExited ? "exited" : "silent",
      isGuarded: true,
      isReporting: nowMs - reportedMs <= 2 * RENEW_MS,
      finalFenceMs,
      leaseUntilMs,
      watched: this.#run.watched,
      leaseMs: LEASE_MS,
      marksQueries: true,
      presumedDeadMs: Infinity,
    } as const;
    return { nowMs, withheldSinceMs, writers: [writer], replicas };
  }
}

function newLeader(nowMs: number) {
  return {
    withheldSinceMs: null as number | null,
    reportedMs: -Infinity,
    finalFenceMs: -Infinity,
    leaseUntilMs: nowMs + LEASE_MS,
    sightings: new Map<Server, Sighting>(),
  };
}

function newFencer(name: Name, memory: Parameters<typeof startFencer>[1], nowMs: number): FencerState {
  const others = NAMES.filter((other) => other !== name);
  return stepFencer(startFencer(name, memory, nowMs), { kind: "assigned", others }, nowMs).state;
}

function promote(server: Server): void {
  server.source = null;
  server.promotions++;
}
