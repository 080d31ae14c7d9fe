import type { Clock } from "../../../common/async/clock.js";
import type { Random } from "../../../common/async/random.js";
import type { Keeper } from "../../../coordinator/triggers/runner.js";
import { EMPTY_OUTCOME } from "../../../common/triggers/actions/action.js";
import type { ActionOutcome } from "../../../common/triggers/actions/action.js";
import type { RunAttempt } from "../../../common/triggers/run-notes.js";
import type { SimulatedProcess } from "../failover/process.js";

const SUCCEEDED: ActionOutcome = { ...EMPTY_OUTCOME, exitCode: 0 };
const WITHDRAWN: ActionOutcome = { ...EMPTY_OUTCOME, isSuccess: false, error: "its order was withdrawn" };
const POLL_INTERVAL_MS = 200;
/** The longest duration of a command. Most are much shorter. */
const COMMAND_MAX_MS = 4_000;

/** The record of a run that the supervisor process has started. */
type RunRecord = { outcome: ActionOutcome | null };
/** The permission to start a run. Orders are compared by object identity, so replacing one withdraws it. */
type Order = { readonly run: string };

/** Models the running commands of a host, their supervisor and their records. All survive a daemon restart. */
export class SimulatedHost {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #onStarted: (input: string) => void;
  readonly #orders = new Map<string, Order>();
  readonly #records = new Map<string, RunRecord>();

  constructor(clock: Clock, random: Random, onStarted: (input: string) => void) {
    this.#clock = clock;
    this.#random = random;
    this.#onStarted = onStarted;
  }

  /** The interface to the supervisor for one daemon process. */
  keeper(process: SimulatedProcess): Keeper & { readonly detach: () => void } {
    const [orders, records] = [this.#orders, this.#records];
    const order = async (run: RunAttempt): Promise<void> => {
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
        const sentOrder = orders.get(name);
        await process.sleep(this.#random() * 5);
        let outcome: ActionOutcome | null = null;
        // The start request is in flight, and the daemon that sent it may die meanwhile.
        this.#clock.after(this.#random() * 50, () => {
          if (sentOrder !== undefined && orders.get(name) === sentOrder) this.#startCommand(name, input);
          else outcome = WITHDRAWN;
        });
        while ((outcome ??= records.get(name)?.outcome ?? null) === null)
          await process.sleep(POLL_INTERVAL_MS);
        return outcome;
      },
      inherited: async (run, signal) => {
        const name = nameOf(run);
        if (orders.has(name) && !records.has(name)) {
          // Replace the order, so that a start request from the previous daemon process finds it withdrawn.
          orders.set(name, { run: run.id });
          return { kind: "notBegun" };
        }
        while (!signal.aborted) {
          const record = records.get(name);
          if (record === undefined) return { kind: "unknown" };
          if (record.outcome !== null) return { kind: "ended", outcome: record.outcome };
          await process.sleep(POLL_INTERVAL_MS, signal);
        }
        return { kind: "stillRunning" };
      },
      forget: async (run) => {
        for (const known of [orders, records]) known.delete(nameOf(run));
      },
      keepOnly: (runs) => {
        const kept = new Set(runs.map(nameOf));
        for (const known of [orders, records])
          for (const name of known.keys()) if (!kept.has(name)) known.delete(name);
      },
      close: async () => undefined,
      detach: () => undefined,
    };
  }

  #startCommand(name: string, input: string): void {
    const record: RunRecord = { outcome: null };
    this.#orders.delete(name);
    this.#records.set(name, record);
    this.#onStarted(input);
    this.#clock.after(this.#random() ** 4 * COMMAND_MAX_MS, () => {
      record.outcome = SUCCEEDED;
    });
  }
}

function nameOf({ id, attempts }: RunAttempt): string {
  return `${id}-${attempts}`;
}
