/** Applies faults to a lab. They overlap freely: a program or a link works again when its last fault has ended. */
import type { Disturbance, Effect } from "./history.js";
import type { Lab, Link, Operation } from "./lab.js";
import { IMPAIRMENTS, hostsOf, programsOn } from "./schedule.js";
import type { Fault, Host, Impairment, Program } from "./schedule.js";

/** How long a starved program runs between two pauses. */
const STARVED_RUN_MS = 40;
const RETRY_MS = 1_000;
/** How often the operator repeats a failed command after the lasting faults have ended. */
const LAST_RETRIES = 10;

type ProgramState = "running" | "stalled" | "down";
type Active = { readonly fault: Fault; readonly effects: readonly Effect[] };
type Hit = { readonly fault: Fault; readonly state: Effect["state"] };

export class Injector {
  readonly disturbances: Disturbance[] = [];
  readonly #lab: Lab;
  readonly #active = new Set<Active>();
  /** The starvations, also between their pauses. */
  readonly #starving = new Set<Active>();
  readonly #states = new Map<`${Host} ${Program}`, ProgramState>();
  readonly #poweredOff = new Set<Host>();
  /** The hosts whose Redis loses its data files before its next start. */
  readonly #wiped = new Set<Host>();
  /** The hosts whose next Redis is a new server, which the operator starts fenced. */
  readonly #replaced = new Set<Host>();
  #isStopped = false;
  /** The links that are cut in the lab, as text. Null if a rebooted host has forgotten its rules. */
  #cuts: string | null = "";
  /** The impairments in the lab, as text. */
  #impairments = "[]";
  #applying: Promise<void> = Promise.resolve();

  constructor(lab: Lab) {
    this.#lab = lab;
  }

  get isIdle(): boolean {
    return [...this.#active].some(({ fault }) => fault.kind === "idle");
  }

  /** From now on, a fault that ends is only recorded. */
  stop(): void {
    this.#isStopped = true;
  }

  /** Resolves when the fault is over. @param healed Ends a fault that has no duration. */
  async inject(fault: Fault, effects: readonly Effect[], healed: AbortSignal): Promise<void> {
    const lab = this.#lab;
    const active = { fault, effects };
    const untilMs = lab.nowMs() + (typeof fault.durationMs === "number" ? fault.durationMs : Infinity);
    const isOver = (): boolean => healed.aborted || lab.nowMs() >= untilMs;
    const sleep = async (durationMs: number): Promise<void> => {
      const endMs = Math.min(untilMs, lab.nowMs() + durationMs);
      // Timers take no infinite duration, and may fire a little early.
      while (!healed.aborted && lab.nowMs() < endMs)
        await lab.sleep(Math.min(60_000, Math.ceil(endMs - lab.nowMs())), healed);
    };
    const [host = "h1"] = effects.map((effect) => effect.host);
    if (fault.kind === "switchover") return this.#record(active, () => lab.switchOver(host));
    if (fault.kind === "fullSync") return this.#record(active, () => lab.forceFullSync(host));
    if (fault.kind === "deleteKeys") return this.#record(active, () => lab.deleteKeys(host, fault.ttlMs));
    if (fault.kind === "script")
      return this.#record(active, () => lab.runScript(host, Number(fault.durationMs)));
    if (fault.kind === "disconnect") return this.#record(active, () => lab.disconnect(host));
    if (fault.kind === "resetStats") return this.#record(active, () => lab.resetStats(host));
    let retries = 0;
    const givesUp = (): boolean => healed.aborted && ++retries > LAST_RETRIES;
    if (fault.kind === "rename" || fault.kind === "reconfigure")
      return this.#record(active, () => this.#operate({ kind: fault.kind }, givesUp));
    if (fault.kind === "drain" || fault.kind === "remove") {
      const undo = fault.kind === "drain" ? "enable" : "add";
      const hold = (): Promise<void> =>
        this.#hold(active, () =>
          this.#operate({ kind: fault.kind, host }, isOver).then(() => sleep(Infinity)),
        );
      if (fault.kind === "drain")
        return this.#record(active, () => hold().then(() => this.#operate({ kind: undo, host }, givesUp)));
      return this.#record(active, hold).then(() => this.#operate({ kind: undo, host }, givesUp));
    }
    if (fault.kind === "starve")
      return this.#record(active, async () => {
        this.#starving.add(active);
        while (!isOver()) {
          await this.#hold(active, () => sleep(fault.pauseMs));
          await sleep(STARVED_RUN_MS);
        }
        this.#starving.delete(active);
      });
    const { downMs, upMs } = (fault.kind === "cut" ? fault.flap : null) ?? { downMs: Infinity, upMs: 0 };
    do {
      await this.#record(active, () => this.#hold(active, () => sleep(downMs)));
      await sleep(upMs);
    } while (!isOver());
  }

  /** Repeats the command until it succeeds. */
  async #operate(operation: Operation, givesUp: () => boolean): Promise<void> {
    while (!this.#isStopped && !(await this.#lab.operate(operation)) && !givesUp())
      await this.#lab.sleep(RETRY_MS);
  }

  /** The recorded time covers the fault completely, including the time to apply and to remove it. */
  async #record({ fault, effects }: Active, run: () => Promise<void>): Promise<void> {
    const lab = this.#lab;
    const fromMs = lab.nowMs();
    await run();
    await Promise.all(
      effects.map(async (effect) => {
        // A program that another fault keeps down or stalled does not start, and that fault has its own record.
        const isStarting =
          effect.state === "down" && this.#stateOf(effect.host, effect.program) === "running";
        if (isStarting) await lab.untilStarted(effect.host, effect.program);
        this.disturbances.push({ ...effect, cause: fault.kind, fromMs, untilMs: lab.nowMs() });
      }),
    );
  }

  async #hold(active: Active, wait: () => Promise<void>): Promise<void> {
    this.#active.add(active);
    await this.#apply();
    await wait();
    this.#active.delete(active);
    await this.#apply();
  }

  /** Brings the lab to the state that the active faults describe. The calls run in turn. */
  #apply(): Promise<void> {
    if (this.#isStopped) return this.#applying;
    const active = [...this.#active];
    const resting = [...this.#starving].filter((each) => !this.#active.has(each));
    this.#applying = this.#applying.then(async () => {
      const effects = active.flatMap((each) => each.effects);
      await this.#applyPower(effects);
      await this.#applyCuts(active);
      const impaired = effects.filter(({ state }) => IMPAIRMENTS.includes(state as Impairment));
      if (JSON.stringify(impaired) !== this.#impairments) await this.#impair(impaired);
      const { setup } = this.#lab;
      for (const host of hostsOf(setup))
        for (const program of programsOn(setup, host)) {
          // Two starvations must not add up to longer pauses than the schedule states.
          const hasTurn = hitsOn(host, program, resting).length > 0;
          const hits = hitsOn(host, program, active).filter(({ state }) => state !== "starved" || !hasTurn);
          await this.#applyProgram(host, program, hits);
        }
    });
    return this.#applying;
  }

  async #applyPower(effects: readonly Effect[]): Promise<void> {
    const lab = this.#lab;
    await Promise.all(
      hostsOf(lab.setup).map(async (host) => {
        const isOff = effects.some((effect) => effect.state === "off" && effect.host === host);
        if (isOff === this.#poweredOff.has(host)) return;
        if (isOff) {
          this.#poweredOff.add(host);
          return lab.powerOff(host);
        }
        this.#poweredOff.delete(host);
        this.#cuts = null;
        return lab.powerOn(host);
      }),
    );
  }

  #impair(effects: readonly Effect[]): Promise<void> {
    this.#impairments = JSON.stringify(effects);
    return this.#lab.impair((kind) => effects.filter(({ state }) => state === kind).map(({ host }) => host));
  }

  async #applyCuts(active: readonly Active[]): Promise<void> {
    const sourcesOf = (host: Host) =>
      (["application", ...hostsOf(this.#lab.setup)] as const).filter((from) => from !== host);
    const links = active.flatMap(({ fault, effects }) =>
      effects.flatMap((effect): Link[] => {
        const { state, host } = effect;
        if (fault.kind === "reject")
          return state === "cut" ? [] : sourcesOf(host).map((from) => [from, host, fault.ports, "reset"]);
        if (state === "blocked") return sourcesOf(host).map((from) => [from, host, "redis"]);
        if (state === "hidden") return [["application", host]];
        return state === "cut" ? [[host, effect.to]] : [];
      }),
    );
    if (links.join() === this.#cuts) return;
    this.#cuts = links.join();
    await this.#lab.cut(links);
  }

  async #applyProgram(host: Host, program: Program, hits: readonly Hit[]): Promise<void> {
    const lab = this.#lab;
    const exits = hits.filter(({ state }) => state === "down").map(({ fault }) => fault);
    const wanted = exits.length > 0 ? "down" : hits.length > 0 ? "stalled" : "running";
    const before = this.#stateOf(host, program);
    this.#states.set(`${host} ${program}`, wanted);
    if (program === "redis" && exits.some((fault) => fault.kind === "crash" && fault.isWiped))
      this.#wiped.add(host);
    if (exits.some(({ kind }) => kind === "remove")) this.#replaced.add(host);
    if (wanted === before) return;
    if (wanted === "down") {
      // A stalled process would not handle SIGTERM.
      const isGraceful =
        before === "running" && exits.every(({ kind }) => kind === "stop" || kind === "remove");
      return lab.signal(host, program, isGraceful ? "SIGTERM" : "SIGKILL");
    }
    if (before === "down") {
      const isWiped = program === "redis" && this.#wiped.delete(host);
      const isNew = program === "redis" && this.#replaced.delete(host);
      await lab.launch(host, program, isNew ? { isWiped: true, isFenced: true } : { isWiped });
    }
    if (wanted === "stalled" || before === "stalled")
      lab.signal(host, program, wanted === "stalled" ? "SIGSTOP" : "SIGCONT");
  }

  #stateOf(host: Host, program: Program): ProgramState {
    return this.#states.get(`${host} ${program}`) ?? "running";
  }
}

function hitsOn(host: Host, program: Program, faults: readonly Active[]): readonly Hit[] {
  return faults.flatMap(({ fault, effects }) =>
    effects
      .filter((effect) => "program" in effect && effect.host === host && effect.program === program)
      .map(({ state }) => ({ fault, state })),
  );
}
