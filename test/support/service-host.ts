/** A host (a network namespace) whose services can be signalled and restarted, and which can lose power. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { atEnd } from "./at-end.js";
import type { Network } from "./netns.js";
import { killIfRunning } from "./processes.js";
import type { RunningProgram } from "./program.js";

type ServiceProcess = Pick<RunningProgram, "signal" | "ended">;

/** Methods that take services ignore those that the host does not have. */
export class ServiceHost<Service extends string> {
  readonly name: string;
  readonly ip: string;
  readonly folder: string;
  /** The command prefix that runs a program on this host. */
  readonly prefix: readonly string[];
  protected readonly context: Pick<TestContext, "after">;
  readonly #network: Network;
  readonly #services = new Map<Service, { launch: () => ServiceProcess; running: ServiceProcess }>();

  constructor(context: Pick<TestContext, "after">, network: Network, name: string, folder: string) {
    this.name = name;
    this.ip = network.addressOf(name);
    this.folder = folder;
    this.prefix = network.on(name);
    this.context = context;
    this.#network = network;
    mkdirSync(folder);
    atEnd(context, () => this.stop("SIGKILL", ...this.#services.keys()));
  }

  /** Starts a service, and keeps `launch` for `start`. */
  install(service: Service, launch: () => ServiceProcess): void {
    this.#services.set(service, { launch, running: launch() });
  }

  /** With `isGroup`, all signals but SIGTERM reach the program's children too, as under systemd. */
  installCommand(service: Service, command: readonly string[], { isGroup = false } = {}): void {
    const [program = "", ...args] = [...this.prefix, ...command];
    this.install(service, () => {
      const child = spawn(program, args, { stdio: "ignore", detached: isGroup });
      const ended = once(child, "exit").then(() => child.exitCode);
      const signal = (name: NodeJS.Signals): void => {
        const isRunning = child.exitCode === null && child.signalCode === null;
        if (!isGroup || !isRunning || name === "SIGTERM" || child.pid === undefined) child.kill(name);
        else killIfRunning(-child.pid, name);
      };
      return { signal, ended };
    });
  }

  start(...services: readonly Service[]): void {
    for (const [service, entry] of this.#services)
      if (services.includes(service)) entry.running = entry.launch();
  }

  signal(signal: NodeJS.Signals, ...services: readonly Service[]): void {
    for (const service of services) this.#services.get(service)?.running.signal(signal);
  }

  async stop(signal: "SIGTERM" | "SIGKILL", ...services: readonly Service[]): Promise<void> {
    this.signal(signal, ...services);
    for (const service of services) await this.#services.get(service)?.running.ended;
  }

  async restart(...services: readonly Service[]): Promise<void> {
    await this.stop("SIGTERM", ...services);
    this.start(...services);
  }

  async pause(durationMs: number, ...services: readonly Service[]): Promise<void> {
    this.signal("SIGSTOP", ...services);
    await delay(durationMs);
    this.signal("SIGCONT", ...services);
  }

  partitionFor(durationMs: number): Promise<void> {
    return this.#network.partitionFor(this.name, durationMs);
  }

  /** Takes the link down before it kills the processes, so that no connection is closed. */
  async powerOff(): Promise<void> {
    await this.#network.unplug(this.name);
    await this.stop("SIGKILL", ...this.#services.keys());
  }

  /** Starts no service. */
  powerOn(): Promise<void> {
    return this.#network.reboot(this.name);
  }
}
