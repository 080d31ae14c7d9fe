import { spawn } from "node:child_process";
import type { ChildProcessByStdio } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { Readable, Writable } from "node:stream";

export type FinishedCommand = { readonly exitCode: number; readonly output: string };

/** A shell that keeps its directory, variables and background jobs from one command to the next. */
export class Terminal {
  readonly #shell: ChildProcessByStdio<Writable, Readable, null>;
  #output = "";
  #commands = 0;

  constructor(options: { readonly cwd: string; readonly env: Readonly<Record<string, string>> }) {
    this.#shell = spawn("bash", ["--noprofile", "--norc"], { ...options, stdio: ["pipe", "pipe", "ignore"] });
    this.#shell.stdout.setEncoding("utf8").on("data", (text: string) => (this.#output += text));
    this.#shell.stdin.on("error", () => undefined);
  }

  /** Sends a command to the shell, and returns a handle to its output and exit code. */
  type(command: string): RunningCommand {
    const mark = `--- command ${++this.#commands} ended with`;
    const from = this.#output.length;
    // Redirect stdin, so that a program that prompts does not consume the following commands.
    this.#shell.stdin.write(`{ ${command}\n} </dev/null 2>&1\nprintf '\\n%s %s\\n' '${mark}' "$?"\n`);
    return {
      output: () => this.#output.slice(from).split(`\n${mark}`)[0] ?? "",
      finished: () => {
        const code = new RegExp(`\n${mark} (\\d+)\n`).exec(this.#output.slice(from))?.[1];
        return code === undefined
          ? null
          : { exitCode: Number(code), output: this.#output.slice(from).split(`\n${mark}`)[0] ?? "" };
      },
    };
  }

  /** Simulates Ctrl-C by sending SIGINT to the foreground command, which is the shell's newest child. */
  interrupt(): void {
    const shell = this.#shell.pid ?? 0;
    const children = readFileSync(`/proc/${shell}/task/${shell}/children`, "utf8").trim().split(" ");
    const newest = Number(children.at(-1));
    if (!(newest > 0)) throw new Error("nothing runs in the first terminal");
    process.kill(newest, "SIGINT");
  }

  async close(): Promise<void> {
    if (this.#shell.exitCode !== null || this.#shell.signalCode !== null) return;
    const ended = once(this.#shell, "exit");
    this.#shell.kill("SIGKILL");
    await ended;
  }
}

export type RunningCommand = {
  /** The output so far. */
  readonly output: () => string;
  /** Null while the command is running. */
  readonly finished: () => FinishedCommand | null;
};
