/**
 * Runs simulations and judges in child processes, one at a time in each. Two simulations in one process would not be
 * repeatable, and a judge would stall the clients of the real schedules that are still playing.
 */
import { fork } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { fileURLToPath } from "node:url";

import type { History } from "./history.js";
import type { Judgement } from "./judge/judge.js";
import type { Run } from "./lab.js";
import type { Schedule } from "./schedule.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

export type Task = Schedule | readonly [history: History, sentinel: History | undefined];

export class Simulators {
  readonly #idle: ChildProcess[] = [];
  readonly #root: string;

  /** @param root The tree whose code is simulated. */
  constructor(root: string = ROOT) {
    this.#root = root;
  }

  /** Rejects if the simulation fails, or if the product's code ends its process. */
  play(schedule: Schedule): Promise<Run> {
    return this.#call(schedule);
  }

  judge(history: History, sentinel?: History): Promise<Judgement> {
    return this.#call([history, sentinel]);
  }

  #call<Result>(task: Task): Promise<Result> {
    const child =
      this.#idle.pop() ??
      fork("test/chaos/simulator-program.ts", {
        cwd: this.#root,
        execArgv: ["--import", "tsx"],
        serialization: "advanced",
      });
    return new Promise((resolve, reject) => {
      const onExit = (code: number | null, signal: string | null): void =>
        reject(new Error(`the simulation exited with ${signal ?? `exit code ${code}`}`));
      child.once("exit", onExit).once("message", (reply: Result | string) => {
        this.#idle.push(child.off("exit", onExit));
        if (typeof reply === "string") reject(new Error(reply));
        else resolve(reply);
      });
      child.send(task);
    });
  }

  /** Call when no simulation is running. */
  close(): void {
    for (const child of this.#idle.splice(0)) child.disconnect();
  }
}
