import { ReplyError } from "../../../redis/resp/reply-reader.js";
import type { Reply } from "../../../redis/resp/reply-reader.js";
import { Pipe } from "./network.js";
import type { Network } from "./network.js";
import { Process } from "./process.js";

/** A write that was done, and where the stream of changes ends with it. */
export type Entry = { readonly write: number; readonly end: number };

/** What is on its disk: it begins with that. */
type Kept = { readonly entries: readonly Entry[]; readonly offset: number; readonly lineage: string };

type Follower = {
  readonly addr: string;
  readonly token: number;
  readonly down: Pipe;
  readonly redis: SimulatedRedis;
  /** Changes since a copy of all data was begun; null: it has that. */
  held: (() => void)[] | null;
  acknowledged: number;
  isGone: boolean;
};

/** One client's connection, as the server has it. */
export type Session = {
  readonly run: number;
  isBlocked: boolean;
  readonly queue: (() => void)[];
  readonly reply: (reply: Reply) => void;
  readonly hangUp: () => void;
  /** Whoever sent it has given up on it. */
  readonly isAbandoned: () => boolean;
};

export type RedisEvents = {
  /** After whatever may have changed who takes writes. */
  readonly onChange: () => void;
  readonly onWrite: (entry: Entry) => void;
  /** @param isLate By a command that was on its way for too long. */
  readonly onPromotion: (redis: SimulatedRedis, isLate: boolean) => void;
  readonly onCopy: (from: SimulatedRedis, to: SimulatedRedis) => void;
  readonly note: (who: string, what: string, detail?: unknown) => void;
};

const WRITE_BYTES = 100;
const GETACK_BYTES = 37;
/** How often Redis connects again to its primary, and tells it how far it is. Milliseconds. */
const CRON_MS = 1_000;
/** A copy of all data takes this long, up to twice as long by chance. Milliseconds. */
const COPY_MS = 100;
const NOWHERE = "0".repeat(40);

/**
 * A Redis 7 as far as failovers concern it: role, replication by stream or by a copy of all data, and clients that wait.
 * Sources: replication.c, and INFO of the real one.
 */
export class SimulatedRedis {
  readonly addr: string;
  readonly host: string;
  readonly #network: Network;
  readonly #events: RedisEvents;
  readonly #peers: ReadonlyMap<string, SimulatedRedis>;
  process: Process;
  /** How long a replica waits for a copy of all data to be begun: `repl-diskless-sync-delay`. */
  copyDelayMs = 0;
  run = 1;
  entries: Entry[] = [];
  offset = 0;
  lineage: string;
  #formerLineage = NOWHERE;
  #formerEnd = -1;
  /** Whom it follows; null: nobody, it is a primary. */
  primary: string | null = null;
  link: "connect" | "sync" | "connected" = "connect";
  /** It knows how far it is in the stream of whom it followed. */
  #hasPlace = false;
  #token = 0;
  #up: Pipe | null = null;
  readonly #followers = new Map<string, Follower>();
  readonly #sessions = new Set<Session>();
  #pausedUntilMs = 0;
  #waiting: (() => void)[] = [];
  isLoading = false;
  startedMs = 0;
  /** When it last ceased to lead. */
  yieldedMs = 0;
  /** Since its start it was told to lead, or it has got what another one has. */
  hasStanding = true;
  /** As its configuration file has it. */
  #keptPrimary: string | null = null;

  constructor(
    addr: string,
    network: Network,
    peers: ReadonlyMap<string, SimulatedRedis>,
    events: RedisEvents,
  ) {
    this.addr = addr;
    this.host = addr.split(":")[0] ?? "";
    this.#network = network;
    this.#peers = peers;
    this.#events = events;
    this.lineage = this.#newId();
    this.process = new Process(network.clock, this.host);
    this.#cron(this.run);
  }

  get takesWrites(): boolean {
    return this.process.isRunning && this.primary === null && !this.isLoading && !this.isPaused;
  }

  get isPaused(): boolean {
    return this.#network.clock.monotonicMs() < this.#pausedUntilMs;
  }

  /** Clients and replicas hear of it, unless its host is gone with it. */
  crash(): void {
    if (this.process.isDead) return;
    this.process.kill();
    this.#waiting = [];
    for (const { hangUp } of this.#sessions) hangUp();
    this.#sessions.clear();
    for (const { redis, token } of this.#followers.values())
      new Pipe(this.#network, this.host, redis.host).send(() => redis.#lost(token));
    this.#followers.clear();
    this.#events.onChange();
  }

  /** @param kept How many of its writes it finds on its disk. */
  start(kept: number, loadMs = this.#network.random() ** 2 * 300): void {
    this.run++;
    this.process = new Process(this.#network.clock, this.host);
    const disk = this.#disk(kept);
    this.entries = [...disk.entries];
    this.offset = disk.offset;
    this.lineage = disk.lineage;
    this.#formerLineage = NOWHERE;
    this.#formerEnd = -1;
    this.primary = this.#keptPrimary;
    this.#hasPlace = disk.offset > 0;
    this.link = "connect";
    this.#token++;
    this.#followers.clear();
    this.#pausedUntilMs = 0;
    if (this.primary === null) this.#renameLineage();
    this.startedMs = this.#network.clock.monotonicMs();
    this.hasStanding = false;
    this.isLoading = true;
    this.process.after(loadMs, () => {
      this.isLoading = false;
      this.#events.onChange();
      this.#connect();
    });
    this.#cron(this.run);
  }

  /** A client beside it writes. Resolved by `onWrite` alone: whoever is refused looks elsewhere. */
  write(write: number): void {
    this.process.run(() => this.#write(write));
  }

  connected(session: Session): void {
    this.#sessions.add(session);
  }

  /** A command has arrived. */
  receive(session: Session, name: string, args: readonly string[]): void {
    this.process.run(() => {
      if (!this.#sessions.has(session)) return;
      const execute = (): void => this.#execute(session, name, args);
      if (session.isBlocked) session.queue.push(execute);
      else execute();
    });
  }

  #write(write: number): void {
    if (this.primary !== null || this.isLoading) return;
    if (this.isPaused) return void this.#waiting.push(() => this.#write(write));
    const entry = { write, end: this.offset + WRITE_BYTES };
    this.entries.push(entry);
    this.#events.onWrite(entry);
    this.#feed(entry.end, entry);
  }

  #execute(session: Session, name: string, args: readonly string[]): void {
    const command = [name, ...args].join(" ");
    if (this.isLoading && /^(REPLICAOF|WAIT|PING)/.test(command))
      return session.reply(new ReplyError("LOADING Redis is loading the dataset in memory"));
    if (name === "WAIT") return this.#wait(session, Number(args[1]));
    if (!/^(ROLE|INFO|CLIENT SETNAME|CONFIG)/.test(command))
      this.#events.note(this.addr, command, { was: this.primary });
    session.reply(this.#answer(session, name, args));
    this.#events.onChange();
  }

  #answer(session: Session, name: string, args: readonly string[]): Reply {
    switch (`${name} ${args[0] ?? ""}`) {
      case "REPLICAOF NO":
        this.#lead(session.isAbandoned());
        return "OK";
      case "CLIENT PAUSE":
        this.#pausedUntilMs = this.#network.clock.monotonicMs() + Number(args[1]);
        this.process.after(Number(args[1]), () => this.#resume());
        return "OK";
      case "CLIENT UNPAUSE":
        this.#pausedUntilMs = 0;
        this.#resume();
        return "OK";
      case "CLIENT KILL":
        if (args[2] === "replica") this.#dropFollowers();
        else if (args[2] === "normal") this.#dropClients(session);
        return 1;
      case "CONFIG REWRITE":
        this.#keptPrimary = this.primary;
        return "OK";
      default:
        if (name === "REPLICAOF") this.#follow(args.join(":"));
        return name === "ROLE" ? this.#role() : name === "INFO" ? this.#info() : "OK";
    }
  }

  /** Coordinators and agents are clients, too. */
  #dropClients(asking: Session): void {
    this.#waiting = [];
    for (const session of this.#sessions) {
      if (session === asking) continue;
      this.#sessions.delete(session);
      session.queue.length = 0;
      session.hangUp();
    }
  }

  #resume(): void {
    if (this.isPaused) return;
    for (const task of this.#waiting.splice(0)) task();
    this.#events.onChange();
  }

  #wait(session: Session, durationMs: number): void {
    if (this.primary !== null)
      return session.reply(new ReplyError("ERR WAIT cannot be used with replica instances."));
    session.isBlocked = true;
    if (!this.isPaused) this.#feed(this.offset + GETACK_BYTES, null);
    this.process.after(durationMs, () => {
      session.isBlocked = false;
      session.reply(0);
      while (!session.isBlocked) {
        const next = session.queue.shift();
        if (next === undefined) return;
        next();
      }
    });
  }

  #lead(isLate: boolean): void {
    if (this.primary === null) return;
    this.#events.onPromotion(this, isLate);
    this.#hangUp();
    this.primary = null;
    this.hasStanding = true;
    this.#renameLineage();
    this.#dropFollowers();
  }

  #follow(addr: string): void {
    if (this.primary === addr) return;
    // What it has itself is how far it is.
    if (this.primary === null) {
      this.#hasPlace = true;
      this.yieldedMs = this.#network.clock.monotonicMs();
    }
    this.#hangUp();
    this.primary = addr;
    this.link = "connect";
    this.#connect();
  }

  #renameLineage(): void {
    this.#formerLineage = this.lineage;
    this.#formerEnd = this.offset;
    this.lineage = this.#newId();
  }

  #hangUp(): void {
    const upstream = this.primary === null ? undefined : this.#peers.get(this.primary);
    const token = this.#token++;
    if (upstream === undefined) return;
    this.#up?.send(() => upstream.process.run(() => upstream.#left(this.addr, token)));
    this.#up = null;
  }

  #left(addr: string, token: number): void {
    if (this.#followers.get(addr)?.token === token) this.#followers.delete(addr);
  }

  #dropFollowers(): void {
    for (const follower of this.#followers.values()) {
      follower.isGone = true;
      follower.down.send(() => follower.redis.#lost(follower.token));
    }
    this.#followers.clear();
  }

  #lost(token: number): void {
    this.process.run(() => {
      if (token !== this.#token) return;
      this.#token++;
      this.link = "connect";
      this.#connect();
    });
  }

  #cron(run: number): void {
    this.process.after(CRON_MS, () => {
      if (run !== this.run) return;
      if (this.link === "connect") this.#connect();
      else this.#acknowledge(this.offset);
      this.#cron(run);
    });
  }

  /** PSYNC. */
  #connect(): void {
    const upstream = this.primary === null ? undefined : this.#peers.get(this.primary);
    if (upstream === undefined || upstream === this || this.isLoading) return;
    const token = ++this.#token;
    this.#up = new Pipe(this.#network, this.host, upstream.host);
    const place = this.#hasPlace ? { lineage: this.lineage, offset: this.offset } : null;
    this.#up.send(() => upstream.process.run(() => upstream.#admit(this, token, place)));
  }

  #admit(
    redis: SimulatedRedis,
    token: number,
    place: { readonly lineage: string; readonly offset: number } | null,
  ): void {
    if (this.isLoading || (this.primary !== null && this.link !== "connected")) return;
    // Whoever has connected again since has given this one up.
    if ((this.#followers.get(redis.addr)?.token ?? token) > token) return;
    const down = new Pipe(this.#network, this.host, redis.host);
    const follower: Follower = {
      addr: redis.addr,
      token,
      down,
      redis,
      held: null,
      acknowledged: 0,
      isGone: false,
    };
    this.#followers.set(redis.addr, follower);
    const { lineage, offset, entries } = this;
    const isKnown =
      place !== null &&
      place.offset <= offset &&
      (place.lineage === lineage ||
        (place.lineage === this.#formerLineage && place.offset <= this.#formerEnd));
    if (!isKnown) return this.#copyTo(follower);
    const missed = entries.filter(({ end }) => end > place.offset);
    down.send(() => redis.#goOn(token, lineage, missed, offset));
  }

  #copyTo(follower: Follower): void {
    const { redis, token, down } = follower;
    follower.held = [];
    down.send(() => redis.#hear(token, () => (redis.link = "sync")));
    this.process.after(this.copyDelayMs, () => {
      if (follower.isGone) return;
      const { run, offset, lineage } = this;
      const copy = { run, offset, lineage, entries: [...this.entries] };
      follower.held = [];
      down.send(() => redis.#beginAnew(token));
      this.process.after(COPY_MS * (1 + this.#network.random()), () => {
        if (follower.isGone) return;
        down.send(() => redis.#takeAll(token, copy));
        for (const send of follower.held?.splice(0) ?? []) send();
        follower.held = null;
      });
    });
  }

  #goOn(token: number, lineage: string, missed: readonly Entry[], offset: number): void {
    this.#hear(token, () => {
      if (lineage !== this.lineage) {
        this.#formerLineage = this.lineage;
        this.#formerEnd = this.offset;
        this.lineage = lineage;
        this.#dropFollowers();
      }
      for (const entry of missed) this.#take(entry.end, entry);
      this.#feed(offset, null);
      this.link = "connected";
      this.hasStanding = true;
    });
  }

  #beginAnew(token: number): void {
    this.#hear(token, () => (this.#hasPlace = false));
  }

  #takeAll(token: number, { entries, offset, lineage, run }: Kept & { readonly run: number }): void {
    this.#hear(token, () => {
      const upstream = this.#peers.get(this.primary ?? "");
      this.#events.note(this.addr, "has all data of", { primary: this.primary, writes: entries.length });
      if (upstream?.run === run) this.#events.onCopy(upstream, this);
      Object.assign(this, { entries, offset, lineage, link: "connected" });
      this.#formerLineage = NOWHERE;
      this.#hasPlace = true;
      this.hasStanding = true;
      this.#dropFollowers();
    });
  }

  #hear(token: number, task: () => void): void {
    this.process.run(() => {
      if (token === this.#token) task();
    });
  }

  /** @param entry Null: its replicas are to say how far they are. */
  #feed(end: number, entry: Entry | null): void {
    this.offset = end;
    for (const follower of this.#followers.values()) {
      const { down, redis, token } = follower;
      const send = (): void => down.send(() => redis.#hear(token, () => redis.#take(end, entry)));
      if (follower.held === null) send();
      else follower.held.push(send);
    }
  }

  #take(end: number, entry: Entry | null): void {
    const before = this.offset;
    if (entry !== null) this.entries.push(entry);
    this.#feed(end, entry);
    if (entry === null) this.#acknowledge(before);
  }

  #acknowledge(offset: number): void {
    const upstream = this.primary === null ? undefined : this.#peers.get(this.primary);
    const token = this.#token;
    if (upstream === undefined) return;
    this.#up?.send(() => {
      if (upstream.process.isDead) this.#lost(token);
      upstream.process.run(() => {
        const follower = upstream.#followers.get(this.addr);
        if (follower?.token === token) follower.acknowledged = offset;
        else this.#lost(token);
      });
    });
  }

  #role(): Reply {
    if (this.primary === null) return ["master", this.offset, []];
    const [host = "", port = ""] = this.primary.split(":");
    return ["slave", host, Number(port), this.link, this.link === "connected" ? this.offset : -1];
  }

  #info(): string {
    const followers = [...this.#followers.values()].map(({ addr, acknowledged, held }, at) => {
      const [ip, port] = addr.split(":");
      const state = held === null ? "online" : "wait_bgsave";
      return `slave${at}:ip=${ip},port=${port},state=${state},offset=${acknowledged},lag=0`;
    });
    const [host, port] = (this.primary ?? "").split(":");
    const role =
      this.primary === null
        ? ["role:master"]
        : [
            "role:slave",
            `master_host:${host}`,
            `master_port:${port}`,
            `master_link_status:${this.link === "connected" ? "up" : "down"}`,
            `master_sync_in_progress:${this.link === "sync" ? 1 : 0}`,
            `slave_repl_offset:${this.#hasPlace ? this.offset : 1}`,
          ];
    return [
      `run_id:${this.addr}/${this.run}`,
      "redis_mode:standalone",
      `loading:${this.isLoading ? 1 : 0}`,
      ...role,
      ...followers,
      `master_replid:${this.lineage}`,
      `master_replid2:${this.#formerLineage}`,
      `master_repl_offset:${this.offset}`,
      `second_repl_offset:${this.#formerEnd + 1}`,
      `db0:keys=${this.entries.length},expires=0,avg_ttl=0`,
    ].join("\r\n");
  }

  #disk(kept: number): Kept {
    const entries = this.entries.slice(0, kept);
    const offset = kept >= this.entries.length ? this.offset : (entries.at(-1)?.end ?? 0);
    return { entries, offset, lineage: offset === 0 ? this.#newId() : this.lineage };
  }

  #newId(): string {
    return Array.from({ length: 5 }, () =>
      Math.floor(this.#network.random() * 2 ** 32)
        .toString(16)
        .padStart(8, "0"),
    ).join("");
  }
}
