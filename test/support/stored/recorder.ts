import { execFile, execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { runProgram } from "../program.js";
import type { RunningProgram } from "../program.js";

type Daemon = "duck-agent" | "duck-coordinator";

/** Runs the programs of a checkout in one folder, and copies what they wrote into a fixture. */
export class Recorder {
  readonly folder: string;
  readonly #checkout: string;
  readonly #fixture: string;
  readonly #env: Readonly<Record<string, string | undefined>>;
  readonly #daemons: RunningProgram[] = [];

  constructor(checkout: string, folder: string, fixture: string) {
    this.folder = folder;
    this.#checkout = checkout;
    this.#fixture = fixture;
    this.#env = { PATH: process.env["PATH"], HOME: folder };
    for (const each of [folder, fixture]) mkdirSync(each, { recursive: true });
  }

  write(file: string, text: string): void {
    writeFileSync(join(this.folder, file), text);
  }

  /** @returns The program's stdout. @throws Error unless it exits with 0. */
  async run(name: Daemon | "duckctl", ...args: readonly string[]): Promise<string> {
    const program = join(this.#checkout, "bin", `${name}.js`);
    const options = { cwd: this.folder, env: this.#env };
    return (await promisify(execFile)(process.execPath, [program, ...args], options)).stdout;
  }

  async start(name: Daemon): Promise<void> {
    const daemon = runProgram(
      name,
      ["-c", "clusterduck.yaml"],
      this.#env,
      ["env", "-C", this.folder],
      this.#checkout,
    );
    this.#daemons.push(daemon);
    await daemon.event(({ event }) => event === `${name.replace("duck-", "")}.started`);
  }

  /** Stops the daemons in the order of their start, so that the coordinator does not record the agent as lost. */
  async stop(): Promise<void> {
    for (const daemon of this.#daemons.splice(0)) {
      daemon.signal("SIGTERM");
      await daemon.ended;
    }
  }

  /** Copies a file or directory into the fixture, without sockets and locks. */
  keep(path: string, name = path): void {
    const copy = join(this.#fixture, name);
    execFileSync("cp", ["-a", "--sparse=always", join(this.folder, path), copy]);
    execFileSync("find", [copy, "(", "-type", "s", "-o", "-name", "LOCK", ")", "-delete"]);
  }
}
