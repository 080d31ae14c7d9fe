import type { Clock } from "../../../common/async/clock.js";
import type { Random } from "../../../common/async/random.js";
import type { RunKeeping } from "../../../coordinator/triggers/runner.js";
import { NOTHING_DONE } from "../../../triggers/actions/action.js";
import type { ActionOutcome } from "../../../triggers/actions/action.js";
import type { Attempt } from "../../../triggers/run-notes.js";
import type { SimulatedProcess } from "../failover/process.js";

const SUCCEEDED: ActionOutcome = { ...NOTHING_DONE, exitCode: 0 };
const WITHDRAWN: ActionOutcome = { ...NOTHING_DONE, isSuccess: false, error: "its order was withdrawn" };
const LOOK_EVERY_MS = 200;
/** Most commands are quick. Milliseconds. */
const COMMAND_MAX_MS = 4_000;

/** A run that its keeper has taken. */
type Note = { outcome: ActionOutcome | null };
/** Told from all others by itself alone. */
type Order = { readonly run: string };

/** Commands on a coordinator's host, what keeps them, and the notes about them: all outlive its program. */
export class SimulatedHost {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #onBegun: (input: string) => void;
  readonly #orders = new Map<string, Order>();
  readonly #notes = new Map<string, Note>();

  constructor(clock: Clock, random: Random, onBegun: (input: string) => void) {
    this.#clock = clock;
    this.#random = random;
    this.#onBegun = onBegun;
  }

  /** For one life of the program. */
  keeping(process: SimulatedProcess): RunKeeping & { readonly leave: () => void } {
    const [orders, notes] = [this.#orders, this.#notes];
    const order = async (run: Attempt): Promise<void> => {
      await process.sleep(this.#random() * 5);
      orders.set(nameOf(run), { run: run.id });
    };
    return {
      prepare: async (run) => {
        await order(run);
        return null;
      },
      run: async (run, { input }) => {
        const name = nameOf(run);
        if (!orders.has(name)) await order(run);
        const told = orders.get(name);
        await process.sleep(this.#random() * 5);
        let outcome: ActionOutcome | null = null;
        // The message is on its way, and its sender may die.
        this.#clock.after(this.#random() * 50, () => {
          if (told !== undefined && orders.get(name) === told) this.#take(name, input);
          else outcome = WITHDRAWN;
        });
        while ((outcome ??= notes.get(name)?.outcome ?? null) === null) await process.sleep(LOOK_EVERY_MS);
        return outcome;
      },
      inherited: async (run, signal) => {
        const name = nameOf(run);
        if (orders.has(name) && !notes.has(name)) {
          // Whoever was told to take the other one finds it gone.
          orders.set(name, { run: run.id });
          return { kind: "notBegun" };
        }
        while (!signal.aborted) {
          const note = notes.get(name);
          if (note === undefined) return { kind: "unknown" };
          if (note.outcome !== null) return { kind: "ended", outcome: note.outcome };
          await process.sleep(LOOK_EVERY_MS, signal);
        }
        return { kind: "stillRunning" };
      },
      forget: async (run) => {
        for (const known of [orders, notes]) known.delete(nameOf(run));
      },
      keepOnly: (runs) => {
        const kept = new Set(runs.map(nameOf));
        for (const known of [orders, notes])
          for (const name of known.keys()) if (!kept.has(name)) known.delete(name);
      },
      close: async () => undefined,
      leave: () => undefined,
    };
  }

  #take(name: string, input: string): void {
    const note: Note = { outcome: null };
    this.#orders.delete(name);
    this.#notes.set(name, note);
    this.#onBegun(input);
    this.#clock.after(this.#random() ** 4 * COMMAND_MAX_MS, () => {
      note.outcome = SUCCEEDED;
    });
  }
}

function nameOf({ id, attempts }: Attempt): string {
  return `${id}-${attempts}`;
}
