import { chmodSync, cpSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { parseDocument } from "yaml";

import { freeDnsPort, freePorts } from "../free-port.js";
import { endProcessesOf, markOf, RUN_VARIABLE } from "../processes.js";
import { Terminal } from "./terminal.js";

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

/**
 * The ports that pages use. Each is mapped to a free port, to avoid conflicts with other programs. Both lists are
 * ascending, so output that is sorted by address keeps its order.
 */
const PORTS = [
  6379, 6380, 6401, 6402, 6403, 6411, 6412, 6421, 6422, 7400, 7401, 7402, 7403, 8080, 8081, 8082, 8083, 8100,
  8101, 8102, 8103, 8104, 8105, 8106, 8109, 8484, 8500, 8601, 9910, 9911, 9912, 9913,
];
const DNS_PORT = 8600;
const PROGRAMS = ["duckctl", "duck-coordinator", "duck-agent"];

/**
 * A sandbox for running one page's commands: a copy of the built programs and the examples, a home directory, its own
 * ports and two terminals. `close` removes all its processes and files.
 */
export class Workbench {
  readonly #directory: string;
  readonly #run: string;
  readonly #ports: Map<number, number>;
  readonly first: Terminal;
  readonly second: Terminal;

  private constructor(directory: string, ports: Map<number, number>) {
    this.#directory = directory;
    this.#run = markOf(directory);
    this.#ports = ports;
    prepareClone(this.#clone, (text) => this.localise(text));
    const options = { cwd: this.#clone, env: this.#environment() };
    this.first = new Terminal(options);
    this.second = new Terminal(options);
  }

  static async open(): Promise<Workbench> {
    // Keep the name short, because socket paths below it are limited to 107 bytes.
    const directory = await mkdtemp(join(tmpdir(), "dd-"));
    const free = await freePorts(PORTS.length);
    const ports = new Map(PORTS.map((port, at) => [port, free[at] ?? port]));
    ports.set(DNS_PORT, await freeDnsPort());
    try {
      return new Workbench(directory, ports);
    } catch (thrown) {
      await rm(directory, { recursive: true, force: true, maxRetries: 20 });
      throw thrown;
    }
  }

  /** Replaces the documented ports with this workbench's ports. */
  localise(text: string): string {
    return text.replaceAll(/\b\d{4}\b/g, (word) => String(this.#ports.get(Number(word)) ?? word));
  }

  /** Replaces this workbench's ports with the documented ports. */
  generalise(text: string): string {
    const back = new Map([...this.#ports].map(([page, here]) => [String(here), String(page)]));
    return text.replaceAll(/\b\d{2,5}\b/g, (word) => back.get(word) ?? word);
  }

  write(path: string, text: string): void {
    const file = path.startsWith("~/") ? join(this.#home, path.slice(2)) : join(this.#clone, path);
    mkdirSync(dirname(file), { recursive: true });
    const localised = this.localise(text);
    writeFileSync(file, /\.ya?ml$/.test(path) ? this.#withPorts(localised) : localised);
  }

  async close(): Promise<void> {
    await endProcessesOf(this.#run, this.#directory);
    await Promise.all([this.first.close(), this.second.close()]);
    await rm(this.#directory, { recursive: true, force: true, maxRetries: 20 });
  }

  get #home(): string {
    return join(this.#directory, "home");
  }

  get #clone(): string {
    return join(this.#directory, "clone");
  }

  /** Sets the ports explicitly, because pages rely on the default ports, which may be in use here. */
  #withPorts(text: string): string {
    const document = parseDocument(text);
    const add = (path: readonly string[], value: unknown): void => {
      if (!document.hasIn(path)) document.setIn(path, value);
    };
    add(["coordinator", "listen"], this.#ports.get(7400));
    add(["coordinator", "http"], this.#ports.get(8484));
    add(["agent", "coordinators"], [`127.0.0.1:${this.#ports.get(7400)}`]);
    return document.toString();
  }

  #environment(): Record<string, string> {
    const { PATH = "", LANG = "C.UTF-8" } = process.env;
    mkdirSync(this.#home, { recursive: true });
    return {
      PATH: `${makeShims(join(this.#directory, "bin"), this.#clone)}:${PATH}`,
      HOME: this.#home,
      LANG,
      NO_COLOR: "1",
      DUCK_SERVER: `127.0.0.1:${this.#ports.get(7400)}`,
      [RUN_VARIABLE]: this.#run,
    };
  }
}

function prepareClone(clone: string, localise: (text: string) => string): void {
  if (!existsSync(join(ROOT, "dist", "duck-coordinator.js")))
    throw new Error("the programs are not built: npm run build");
  for (const part of ["bin", "dist", "examples", "package.json"])
    cpSync(join(ROOT, part), join(clone, part), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(clone, "node_modules"));
  const ports = join(clone, "examples", "first-run", "ports.json");
  writeFileSync(ports, localise(readFileSync(ports, "utf8")));
}

/** Creates scripts that stand in for `npx PROGRAM`, `npm start` and the installed commands, without running npm. */
function makeShims(folder: string, clone: string): string {
  mkdirSync(folder);
  const add = (name: string, lines: readonly string[]): void => {
    writeFileSync(join(folder, name), ["#!/bin/sh", ...lines, ""].join("\n"));
    chmodSync(join(folder, name), 0o755);
  };
  const { start } = (JSON.parse(readFileSync(join(ROOT, "package.json"), "utf8")) as Package).scripts;
  add("npm", [`[ "$*" = start ] || { echo "the test runs no npm $*" >&2; exit 99; }`, `exec ${start}`]);
  add("npx", [`program=$1; shift`, `exec node ${clone}/bin/$program.js "$@"`]);
  // A Python in which redis-py is installed.
  add("python", [`exec redis-py "$@"`]);
  for (const name of PROGRAMS) add(name, [`exec node ${clone}/bin/${name}.js "$@"`]);
  return folder;
}

type Package = { readonly scripts: { readonly start: string } };
