/**
 * Redis servers without time, with the real roster and the real gate in a leader that has no policy: it promotes any server
 * that the gate lets it. The leader may reach any subset of the servers, and nothing stops a primary that it cannot reach.
 */
import type { ConfirmationFacts } from "../../../modules/redis/safety/confirmed.js";
import { clear } from "../../../modules/redis/safety/gate.js";
import { epochsOf } from "../../../modules/redis/safety/history.js";
import type { Lineage } from "../../../modules/redis/safety/history.js";
import { stepRoster } from "../../../modules/redis/safety/roster.js";
import type { RollCall, RosterState } from "../../../modules/redis/safety/roster.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { aStatus } from "../../support/failover-views.js";

/** What a server has after a restart. `durable` is a whole AOF, and `old` files lack the last write. */
export type Restart = "empty" | "rdb" | "old rdb" | "aof" | "old aof" | "durable";

export type Bounds = {
  readonly nodes: number;
  readonly waitReplicas: number;
  readonly writes: number;
  readonly promotions: number;
  readonly restarts: number;
  readonly restartKinds: readonly Restart[];
  /** One more server can join as a node or as a replica that is no node, or a node can be removed. */
  readonly change?: "add" | "stranger" | "remove";
  /** Every second write deletes the key that the previous one has set. */
  readonly deletes?: boolean;
};

/** The code under test. A mutant replaces a part of it. */
export type Rules = {
  readonly step: (state: RosterState, call: RollCall, world: World) => RosterState;
  readonly facts: (facts: ConfirmationFacts, world: World) => ConfirmationFacts;
  readonly afterPromotion: (state: RosterState, world: World) => RosterState;
};

export const RULES: Rules = { step: stepRoster, facts: (facts) => facts, afterPromotion: (state) => state };

type Server = {
  readonly name: string;
  readonly run: number;
  /** One letter for each write. */
  readonly data: string;
  readonly id: string;
  readonly offset: number;
  readonly previous: ServerStatus["previous"];
  /** Null for a primary, and empty for a fenced server. */
  readonly source: string | null;
  readonly isLinked: boolean;
  readonly loaded: Restart | null;
  readonly isNode: boolean;
};

export type World = RosterState & {
  readonly servers: readonly Server[];
  readonly primary: string;
  readonly primaryRun: number;
  readonly lineage: Lineage;
  readonly confirmed: string;
  readonly used: Readonly<Record<"writes" | "promotions" | "restarts" | "changes", number>>;
};

export type Move = { readonly text: string; readonly world: World; readonly loss?: string };

const BASE_STATUS = aStatus();

export class ConfirmedModel {
  readonly #bounds: Bounds;
  readonly #rules: Rules;

  constructor(bounds: Bounds, rules: Rules) {
    this.#bounds = bounds;
    this.#rules = rules;
  }

  /** A settled cluster whose primary is "a". */
  start(): World {
    const { nodes, change } = this.#bounds;
    const names = [..."abcdef"].slice(0, nodes + Number(change === "add" || change === "stranger"));
    const servers = names.map((name, at): Server => {
      const blank = { name, run: 1, data: "", offset: 0, previous: null, loaded: null, isNode: at < nodes };
      if (at >= nodes) return { ...blank, id: name, source: "", isLinked: false };
      return { ...blank, id: "first", source: at === 0 ? null : "a", isLinked: at > 0 };
    });
    const lineage = { history: [{ id: "first", endOffset: null }], keys: 0 };
    const used = { writes: 0, promotions: 0, restarts: 0, changes: 0 };
    const world = { servers, primary: "a", primaryRun: 1, lineage, confirmed: "", used };
    return this.#observe(this.#observe(world, names), names);
  }

  *moves(world: World): Generator<Move> {
    const { writes, promotions, restarts, restartKinds } = this.#bounds;
    const { servers, used } = world;
    const isWorking = isServing(world);
    for (const server of servers) {
      const { name, source } = server;
      if (source === null && used.writes < writes) yield* this.#writes(world, server);
      if (serverOf(world, source)?.source === null)
        yield { text: `${name} catches up`, world: synced(world, name) };
      if (isWorking && server.isNode && name !== world.primary && source !== world.primary)
        yield { text: `${name} is attached`, world: pointed(world, name, world.primary) };
      if (used.restarts < restarts && (server.isNode || source !== ""))
        for (const kind of restartKinds)
          yield {
            text: `${name} restarts (${kind})`,
            world: count(restarted(world, server, kind), "restarts"),
          };
    }
    if (isWorking && used.changes === 0) yield* this.#changes(count(world, "changes"));
    for (const reached of subsets(servers.filter(({ isNode }) => isNode).map(({ name }) => name))) {
      if (isWorking && reached.includes(world.primary))
        yield { text: `the leader examines ${reached.join()}`, world: this.#observe(world, reached) };
      if (used.promotions < promotions)
        for (const target of reached) yield* this.#promotion(world, reached, target);
    }
  }

  /** The write reaches exactly as many replicas as `WAIT` needs. */
  *#writes(before: World, writer: Server): Generator<Move> {
    const write = "xyz"[before.used.writes];
    const world = count(
      changed(before, writer.name, { data: writer.data + write, offset: writer.offset + 1 }),
      "writes",
    );
    const replicas = world.servers.filter(({ source }) => source === writer.name).map(({ name }) => name);
    for (const confirmers of subsets(replicas).filter(({ length }) => length === this.#bounds.waitReplicas))
      yield {
        text: `${writer.name} accepts ${write}, and ${confirmers.join()} confirms it`,
        world: { ...confirmers.reduce(synced, world), confirmed: world.confirmed + write },
        ...(writer.name !== world.primary && { loss: `${write} was confirmed on a replaced primary` }),
      };
  }

  /** The guarantee assumes that the leader examines the primary before a new replica confirms a write. */
  *#changes(world: World): Generator<Move> {
    const { change } = this.#bounds;
    for (const { name, isNode } of world.servers) {
      if (isNode && change === "remove" && name !== world.primary)
        yield { text: `${name} is removed`, world: changed(world, name, { isNode: false }) };
      if (isNode || change === undefined || change === "remove") continue;
      const joined = synced(changed(world, name, { isNode: change === "add", source: world.primary }), name);
      yield { text: `${name} joins (${change})`, world: this.#observe(joined, [world.primary]) };
    }
  }

  #observe(world: World, reached: readonly string[]): World {
    const primary = this.#statusOf(serverOf(world, world.primary));
    const lineage = { ...world.lineage, keys: primary.keys };
    const servers = world.servers
      .filter(({ isNode, source }) => isNode || source === world.primary)
      .map((server) => this.#holder(server, server.isNode ? reached : []));
    const { waitReplicas } = this.#bounds;
    const { roster, draft } = this.#rules.step(world, { waitReplicas, primary, lineage, servers }, world);
    return { ...world, lineage, roster, draft };
  }

  *#promotion(before: World, reached: readonly string[], target: string): Generator<Move> {
    const writer = before.servers.find(({ name, source }) => source === null && reached.includes(name));
    if (writer !== undefined)
      return yield { text: `${writer.name} is fenced`, world: pointed(before, writer.name, "") };
    const old = serverOf(before, before.primary);
    const facts = {
      waitReplicas: this.#bounds.waitReplicas,
      roster: before.roster,
      lineage: before.lineage,
      nodes: before.servers.filter(({ isNode }) => isNode).map((server) => this.#holder(server, reached)),
      wholePrimary: old.run === before.primaryRun || old.loaded === "durable" ? old.name : undefined,
      rivals: [],
      equalPairs: before.servers
        .filter(({ data }) => data === serverOf(before, target).data)
        .map(({ name }) => [name, target] as const),
    };
    const confirmations = this.#rules.facts(facts, before);
    const verdict = clear({ nowMs: 0, withheldSinceMs: 0, writers: [], replicas: [], confirmations }, target);
    if (verdict.kind === "confirming")
      return yield { text: `${verdict.addr} is detached`, world: pointed(before, verdict.addr, "") };
    if (verdict.kind !== "cleared" || verdict.confirmed?.kind !== "proven") return;
    const { by } = verdict.confirmed;
    const { data, id, offset, run } = serverOf(before, target);
    const promotion = {
      source: null,
      id: `promotion ${before.used.promotions}`,
      previous: { id, endOffset: offset },
    };
    const promoted = changed(before, target, { ...promotion, isLinked: false, loaded: null });
    const status = this.#statusOf(serverOf(promoted, target));
    const world = {
      ...count(promoted, "promotions"),
      primary: target,
      primaryRun: run,
      lineage: { history: epochsOf(status, before.lineage.history, false), keys: status.keys },
      confirmed: [...before.confirmed].filter((write) => data.includes(write)).join(""),
      draft: undefined,
    };
    // Only the proof by everyone allows for a loss, and only of a write that makes no difference to any server's data.
    const isKept = (write: string): boolean =>
      before.servers.some(
        (other) => other.data.includes(write) && (this.#keysOf(other) > 0 || status.keys > 0),
      );
    const lost = [...before.confirmed].filter(
      (write) => !data.includes(write) && (by !== "everyone" || isKept(write)),
    );
    yield {
      text: `the leader reaches ${reached.join()}, and promotes ${target} (${by})`,
      world: { ...world, ...this.#rules.afterPromotion({ roster: world.roster }, world) },
      ...(lost.length > 0 && { loss: `${target} lacks ${lost.join()}` }),
    };
  }

  #holder(server: Server, reached: readonly string[]) {
    return { addr: server.name, status: reached.includes(server.name) ? this.#statusOf(server) : null };
  }

  #keysOf({ data }: Server): number {
    return this.#bounds.deletes === true ? data.length % 2 : data.length;
  }

  #statusOf(server: Server): ServerStatus {
    const { name, run, id, offset, previous, source, isLinked, loaded } = server;
    return {
      ...BASE_STATUS,
      runId: `${name}${run}`,
      role: source === null ? "primary" : source === "" ? "fenced" : "replica",
      source: source ?? "",
      isLinkUp: isLinked,
      replicationId: id,
      offset,
      previous,
      hasBacklog: loaded === null,
      linkDownMs: loaded === null ? 0 : null,
      keys: this.#keysOf(server),
      hasAof: this.#bounds.restartKinds.some((kind) => /aof|durable/.test(kind)),
    };
  }
}

function serverOf({ servers }: World, name: string | null): Server {
  return servers.find((server) => server.name === name) as Server;
}

function isServing(world: World): boolean {
  const { source, run } = serverOf(world, world.primary);
  return source === null && run === world.primaryRun;
}

function changed(world: World, name: string, change: Partial<Server>): World {
  return {
    ...world,
    servers: world.servers.map((each) => (each.name === name ? { ...each, ...change } : each)),
  };
}

function count(world: World, kind: keyof World["used"]): World {
  return { ...world, used: { ...world.used, [kind]: world.used[kind] + 1 } };
}

function pointed(world: World, name: string, source: string): World {
  return changed(world, name, { source, isLinked: false });
}

/** A full sync, which forgets the replica's previous ID. */
function synced(world: World, name: string): World {
  const { data, id, offset } = serverOf(world, serverOf(world, name).source);
  return changed(world, name, { data, id, offset, previous: null, isLinked: true, loaded: null });
}

/** Servers start fenced. Only an RDB file has a replication ID and an offset. */
function restarted(world: World, server: Server, kind: Restart): World {
  const run = server.run + 1;
  const isOld = kind.startsWith("old") && server.data !== "";
  const data = kind === "empty" ? "" : isOld ? server.data.slice(0, -1) : server.data;
  const offset = server.offset - Number(isOld);
  const isBeforePromotion = server.previous !== null && offset < server.previous.endOffset;
  const position =
    kind.endsWith("rdb") && offset >= 0
      ? { id: isBeforePromotion ? server.previous.id : server.id, offset }
      : { id: `${server.name}${run}`, offset: 0 };
  // An AOF is whole only if the process before it had all that its predecessors had.
  const loaded = kind === "durable" && server.loaded !== null && server.loaded !== "durable" ? "aof" : kind;
  const change = { run, data, ...position, previous: null, source: "", isLinked: false, loaded };
  return changed(world, server.name, change);
}

function subsets(names: readonly string[]): readonly (readonly string[])[] {
  return names.reduce<string[][]>((all, name) => [...all, ...all.map((some) => [...some, name])], [[]]);
}
