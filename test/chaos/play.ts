/** Plays a schedule on a lab, and returns the history. No operator helps: the only commands are those of the schedule. */
import { Application } from "./application.js";
import { Clients } from "./clients.js";
import { effectsOf, stagesOf } from "./effects.js";
import type { Roles } from "./effects.js";
import { NO_PROBLEMS } from "./history.js";
import type { Effect, History, Status } from "./history.js";
import { Injector } from "./injector.js";
import { LIMITS } from "./judge/limits.js";
import type { Lab, Run } from "./lab.js";
import { LAYOUTS, SETTINGS } from "./schedule.js";
import type { Fault, Host, Schedule } from "./schedule.js";

const POLL_MS = 20;
const START_MAX_MS = 60_000;
/** How long a fault waits for its event. */
const EVENT_MAX_MS = SETTINGS.downAfterMs + 3_000;
/** Lasting faults end after this time with writes, because a needless fence comes up to one lease late. */
const STEADY_MS = SETTINGS.downAfterMs + 3_000;
/** How long a run waits for writes and replicas: the time for Sentinel's failover, and then all that the judge allows. */
const PATIENCE_MS = 2 * SETTINGS.downAfterMs + LIMITS.writableWithinMs + LIMITS.dataWaitMs;
const FINAL_READ_MAX_MS = 10_000;
/** Clients that get no acknowledgement for this long have an outage, and the operator runs `duckctl status`. */
const OUTAGE_MS = 1_000;
const STATUS_EVERY_MS = 1_000;

/** The lab did not start, could not apply a fault, or could not load a backup. */
export class PlayError extends Error {
  readonly log: readonly string[];

  constructor(cause: unknown, log: readonly string[]) {
    super(cause instanceof Error ? cause.message : String(cause), { cause });
    this.log = log;
  }
}

/** @throws PlayError */
export async function play({ faults }: Schedule, lab: Lab): Promise<Run> {
  const player = new Player(lab);
  try {
    return { history: await player.play(faults), log: lab.log() };
  } catch (thrown) {
    throw new PlayError(thrown, lab.log());
  } finally {
    player.stop();
  }
}

class Player {
  readonly #lab: Lab;
  readonly #clients: Clients;
  readonly #application: Application;
  readonly #stepsMs: number[] = [];
  readonly #injector: Injector;
  readonly #statuses: Status[] = [];
  readonly #healing = new AbortController();
  readonly #ending = new AbortController();
  /** The faults that never heal. Each promise resolves after `stop`. */
  readonly #permanent: { readonly effects: readonly Effect[]; readonly recorded: Promise<void> }[] = [];
  #isStopped = false;

  constructor(lab: Lab) {
    this.#lab = lab;
    this.#injector = new Injector(lab);
    this.#clients = new Clients(lab, () => this.#injector.isIdle);
    this.#application = new Application(lab);
  }

  async play(faults: readonly Fault[]): Promise<History> {
    const [lab, clients, application] = [this.#lab, this.#clients, this.#application];
    if (!(await this.#until(() => clients.latest !== undefined, START_MAX_MS)))
      throw new Error(`No server accepted a write within ${START_MAX_MS / 1_000} s of the start`);
    if (lab.setup.primary !== null) {
      await lab.settle();
      if (!(await this.#until(() => application.servedMs.length > 0, START_MAX_MS)))
        throw new Error(`The application could not write within ${START_MAX_MS / 1_000} s of the start`);
      if (lab.manager === "clusterduck") await this.#untilNoProblems();
    }
    void this.#watchStatus();
    await this.#injectAll(faults);

    const healedMs = lab.nowMs();
    await this.#until(
      () =>
        application.writingMs(healedMs) > OUTAGE_MS &&
        clients.isReplicating(this.#survivors(clients.latest?.host), healedMs),
      PATIENCE_MS,
    );
    application.stop();
    clients.stopWriting();
    const endMs = lab.nowMs();
    await this.#until(() => clients.hasRead(this.#survivors(), endMs), FINAL_READ_MAX_MS);
    this.stop();
    await Promise.all(this.#permanent.map(({ recorded }) => recorded));
    await this.#queryStatus();
    return {
      setup: lab.setup,
      disturbances: this.#injector.disturbances.toSorted((left, right) => left.fromMs - right.fromMs),
      writes: clients.writes,
      reads: [...clients.reads],
      servedMs: application.servedMs,
      stepsMs: this.#stepsMs,
      statuses: [...this.#statuses],
      backups: await lab.backups(),
      endMs,
    };
  }

  stop(): void {
    this.#isStopped = true;
    this.#injector.stop();
    this.#healing.abort();
    this.#ending.abort();
    this.#clients.stop();
    this.#application.stop();
  }

  async #injectAll(faults: readonly Fault[]): Promise<void> {
    const [lab, clients] = [this.#lab, this.#clients];
    const running: Promise<void>[] = [];
    let lastChangeMs = lab.nowMs();
    for (const fault of faults) {
      const sinceMs = lab.nowMs();
      if (fault.after === "promotion") await this.#until(() => clients.promotedMs > sinceMs, EVENT_MAX_MS);
      if (fault.after === "sync") await this.#until(() => clients.isSyncing, EVENT_MAX_MS);
      if (fault.delayMs > 0) await lab.sleep(fault.delayMs);
      if (fault.isOmitted) continue;
      this.#stepsMs.push(lab.nowMs());
      const roles = { primary: clients.latest?.host ?? "h1", leader: lab.leader() };
      for (const stage of stagesOf(fault)) {
        running.push(...this.#start(stage, roles));
        const durationMs = typeof stage.durationMs === "number" ? stage.durationMs : 0;
        lastChangeMs = Math.max(lastChangeMs, lab.nowMs() + stage.delayMs + durationMs);
      }
    }
    await lab.sleep(Math.max(0, lastChangeMs - lab.nowMs()));
    const isLasting = faults.some(({ durationMs, isOmitted }) => durationMs === "lasting" && !isOmitted);
    await this.#until(
      () => this.#application.writingMs(lastChangeMs) > STEADY_MS,
      isLasting ? PATIENCE_MS : STEADY_MS,
    );
    this.#stepsMs.push(lab.nowMs());
    this.#healing.abort();
    await Promise.all(running);
  }

  /** Returns the fault's end, unless it never heals. */
  #start(stage: Fault, roles: Roles): readonly Promise<void>[] {
    const effects = effectsOf(stage, this.#lab, roles);
    const isPermanent = stage.durationMs === "forever";
    const { signal } = isPermanent ? this.#ending : this.#healing;
    const inject = (): Promise<void> => this.#injector.inject(stage, effects, signal);
    const recorded = stage.delayMs === 0 ? inject() : this.#lab.sleep(stage.delayMs).then(inject);
    // A failure is thrown later, and must not count as unhandled until then.
    recorded.catch(() => undefined);
    if (isPermanent) this.#permanent.push({ effects, recorded });
    return isPermanent ? [] : [recorded];
  }

  /** The servers that no permanent fault stops, or keeps from replicating from `primary`. */
  #survivors(primary?: Host): readonly Host[] {
    const effects = this.#permanent.flatMap((fault) => fault.effects);
    const isLost = (host: Host, effect: Effect): boolean => {
      if ("program" in effect) return effect.host === host && effect.program === "redis";
      if ("to" in effect) return [effect.host, effect.to].every((each) => each === host || each === primary);
      return primary !== undefined && effect.host === host && ["blocked", "hidden"].includes(effect.state);
    };
    return LAYOUTS[this.#lab.setup.layout].servers.filter(
      (host) => !effects.some((each) => isLost(host, each)),
    );
  }

  /** A lasting warning would satisfy rule 6 whatever happened later. */
  async #untilNoProblems(): Promise<void> {
    const untilMs = this.#lab.nowMs() + START_MAX_MS;
    for (;;) {
      await this.#queryStatus();
      const text = this.#statuses.at(-1)?.text;
      if (text === NO_PROBLEMS) return;
      if (this.#lab.nowMs() > untilMs) throw new Error(`Status reports a problem before any fault: ${text}`);
      await this.#lab.sleep(STATUS_EVERY_MS);
    }
  }

  async #watchStatus(): Promise<void> {
    const lab = this.#lab;
    while (!this.#isStopped) {
      if (lab.nowMs() - this.#application.lastServedMs > OUTAGE_MS) await this.#queryStatus();
      await lab.sleep(STATUS_EVERY_MS);
    }
  }

  /** Queries the coordinators in turn. Sentinel has no such command. */
  async #queryStatus(): Promise<void> {
    const lab = this.#lab;
    if (lab.manager === "sentinel") return;
    const { coordinators } = LAYOUTS[lab.setup.layout];
    const sentMs = lab.nowMs();
    const output = await lab.status(coordinators[this.#statuses.length % coordinators.length] ?? "h1");
    this.#statuses.push({ sentMs, endedMs: lab.nowMs(), ...output });
  }

  /** Resolves with false after `limitMs`. */
  async #until(isDone: () => boolean, limitMs: number): Promise<boolean> {
    const untilMs = this.#lab.nowMs() + limitMs;
    while (!isDone()) {
      if (this.#lab.nowMs() >= untilMs) return false;
      await this.#lab.sleep(POLL_MS);
    }
    return true;
  }
}
