/** Builds histories by hand, for the judge's tests. Times are in seconds. */
import type { Disturbance, Effect, History, Read, Status, Write } from "./history.js";
import { LAYOUTS, hostsOf, waitOf } from "./schedule.js";
import type { Action, Host, Program, Setup } from "./schedule.js";

export const PLAIN_SETUP: Setup = {
  layout: "three",
  server: "redis",
  persistence: "aof-always",
  disklessLoad: "disabled",
  syncDelayMs: 0,
  startsFenced: true,
  addsKeys: true,
  primary: "h1",
  leader: "h2",
};

const STEP_MS = 100;
const END_MS = 60_000;

type Seconds = readonly [from: number, until: number];
type Datasets = Record<Host, number[]>;

export class Scene {
  readonly #setup: Setup;
  readonly #disturbances: Disturbance[] = [];
  readonly #primaries: { readonly host: Host; readonly period: Seconds }[] = [];
  readonly #links: { readonly replica: Host; readonly source: Host; readonly period: Seconds }[] = [];
  readonly #changes: { readonly at: number; readonly change: (datasets: Datasets) => void }[] = [];
  readonly #loadingSinceMs = new Map<Host, number>();
  readonly #statuses: Status[] = [];
  readonly #backups: number[][] = [];

  constructor(setup: Partial<Setup> = {}) {
    this.#setup = { ...PLAIN_SETUP, ...setup };
  }

  /** The server accepts writes, and these replicas have its dataset, in this period. */
  primary(host: Host, period: Seconds, ...replicas: readonly Host[]): this {
    this.#primaries.push({ host, period });
    for (const replica of replicas) this.replica(replica, host, period);
    return this;
  }

  /** The replica's dataset is a copy of the source's, whatever it held before. */
  replica(replica: Host, source: Host, period: Seconds): this {
    this.#links.push({ replica, source, period });
    return this;
  }

  crash(host: Host, program: Program, period: Seconds): this {
    return this.#disturb("crash", period, { state: "down", host, program });
  }

  stop(host: Host, program: Program, period: Seconds): this {
    return this.#disturb("stop", period, { state: "down", host, program });
  }

  stall(host: Host, program: Program, period: Seconds): this {
    return this.#disturb("stall", period, { state: "stalled", host, program });
  }

  starve(host: Host, program: Program, period: Seconds, pauseMs = 500): this {
    return this.#disturb("starve", period, { state: "starved", host, program, pauseMs });
  }

  powerOff(host: Host, period: Seconds): this {
    this.#disturb("powerLoss", period, { state: "off", host });
    for (const program of ["redis", "agent", "coordinator"] as const)
      this.#disturb("powerLoss", period, { state: "down", host, program });
    return this;
  }

  cut(host: Host, peers: readonly Host[], period: Seconds): this {
    for (const to of peers) this.#disturb("cut", period, { state: "cut", host, to });
    return this;
  }

  /** Also the application loses the host. */
  isolate(host: Host, period: Seconds): this {
    const peers = hostsOf(this.#setup).filter((each) => each !== host);
    return this.cut(host, peers, period).#disturb("cut", period, { state: "hidden", host });
  }

  block(host: Host, period: Seconds): this {
    return this.#disturb("block", period, { state: "blocked", host });
  }

  switchover(host: Host, period: Seconds): this {
    return this.#disturb("switchover", period, { state: "switchover", host });
  }

  empty(host: Host, at: number): this {
    this.#changes.push({ at, change: (datasets) => void (datasets[host] = []) });
    return this;
  }

  /** From then on the server responds, but its dataset cannot be read. */
  load(host: Host, at: number): this {
    this.#loadingSinceMs.set(host, at * 1_000);
    return this;
  }

  backUp(host: Host, at: number): this {
    this.#changes.push({ at, change: (datasets) => void this.#backups.push([...datasets[host]]) });
    return this;
  }

  status(at: number, text: string, ...more: readonly string[]): this {
    this.#statuses.push({ sentMs: at * 1_000, endedMs: at * 1_000 + 100, text, problems: [text, ...more] });
    return this;
  }

  /** Call it once. The clients run for a minute. */
  history(): History {
    const datasets: Datasets = { h1: [], h2: [], h3: [], h4: [], h5: [] };
    const seen = structuredClone(datasets);
    const [writes, reads]: [Write[], Read[]] = [[], []];
    for (let nowMs = 0; nowMs < END_MS; nowMs += STEP_MS) {
      const isNow = ({ period: [from, until] }: { readonly period: Seconds }): boolean =>
        from * 1_000 <= nowMs && nowMs < until * 1_000;
      const stateOf = (host: Host): string | undefined =>
        this.#disturbances.find(
          (each) =>
            each.host === host &&
            "program" in each &&
            each.program === "redis" &&
            each.fromMs <= nowMs &&
            nowMs < each.untilMs,
        )?.state;
      const links = this.#links.filter(isNow);
      for (const { at, change } of this.#changes) if (Math.round(at * 1_000) === nowMs) change(datasets);
      const hosts = LAYOUTS[this.#setup.layout].servers.filter((host) => stateOf(host) !== "stalled");
      for (const host of hosts)
        for (const client of ["plain", "waiting"] as const) {
          const id = writes.length + 1;
          const isAcknowledged = this.#primaries.some((each) => each.host === host && isNow(each));
          const isConfirmed =
            isAcknowledged &&
            client === "waiting" &&
            links.filter(({ source }) => source === host).length >= waitOf(this.#setup).replicas;
          writes.push({ id, host, client, sentMs: nowMs, endedMs: nowMs + 1, isAcknowledged, isConfirmed });
          if (isAcknowledged) datasets[host].push(id);
        }
      for (const { replica, source } of links) datasets[replica] = [...datasets[source]];
      for (const host of hosts.filter((each) => stateOf(each) === undefined)) {
        const source = links.find(({ replica }) => replica === host)?.source ?? null;
        const change = {
          gained: without(datasets[host], seen[host]),
          lost: without(seen[host], datasets[host]),
        };
        seen[host] = [...datasets[host]];
        reads.push({
          host,
          source,
          link: source === null ? "down" : "up",
          sentMs: nowMs + 50,
          endedMs: nowMs + 51,
          change: nowMs >= (this.#loadingSinceMs.get(host) ?? Infinity) ? null : change,
        });
      }
    }
    const [setup, disturbances, statuses, backups] = [
      this.#setup,
      this.#disturbances,
      this.#statuses,
      this.#backups,
    ];
    const isHidden = ({ host, sentMs }: Write): boolean =>
      disturbances.some(
        (each) =>
          ["hidden", "blocked"].includes(each.state) &&
          each.host === host &&
          each.fromMs <= sentMs &&
          sentMs < each.untilMs,
      );
    const servedMs = writes
      .filter((write) => write.isAcknowledged && !isHidden(write))
      .map(({ endedMs }) => endedMs);
    return { setup, disturbances, writes, reads, servedMs, stepsMs: [0], statuses, backups, endMs: END_MS };
  }

  #disturb(cause: Action["kind"], [from, until]: Seconds, effect: Effect): this {
    this.#disturbances.push({ ...effect, cause, fromMs: from * 1_000, untilMs: until * 1_000 });
    return this;
  }
}

/** The writes after the point where two lists diverge. */
function without(ids: readonly number[], others: readonly number[]): readonly number[] {
  return ids.slice(ids.findLastIndex((id, at) => id === others[at]) + 1);
}
