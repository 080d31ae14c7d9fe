/** The five hosts of a traffic schedule, with their disks, processes and logs. Needs the namespaces of chaos-program.ts. */
import { execFile, spawn } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

import { atEnd } from "../../support/at-end.js";
import { DATA_PARENT } from "../../support/data-parent.js";
import { needProgram } from "../../support/needs.js";
import type { Network } from "../../support/netns.js";
import { killIfRunning } from "../../support/processes.js";
import type { CleanupContext } from "../../support/redis-hosts.js";
import { ServiceHost } from "../../support/service-host.js";
import { SmallDisk } from "../../support/small-disk.js";
import type { LogLine } from "../real/managers.js";
import type { Host } from "../schedule.js";
import { CONTROL_HOSTS, HOSTS } from "./schedule.js";
import type { Proxy } from "./schedule.js";

export type TrafficService = "server" | "agent" | "coordinator" | Proxy;

const WITH_HOSTNAME = ["unshare", "--uts", "sh", "-c", 'hostname "$0" && exec "$@"'];
const DISK_MEBIBYTES = 1_024;

export class TrafficHosts {
  /** No fault fills this folder. Each host's own folder is inside it. */
  readonly folder = mkdtempSync(join(DATA_PARENT, "duck-traffic-"));
  readonly network: Network;
  readonly disks = new Map<Host, SmallDisk>();
  readonly env: NodeJS.ProcessEnv = { ...process.env, HOME: this.folder };
  /** The programs' output. */
  readonly log: LogLine[] = [];
  /** The lines of the timeline. */
  readonly events: LogLine[] = [];
  /** The services that exited on a full disk. The systemd units start them again. */
  readonly outOfSpace = new Set<`${Host} ${TrafficService}`>();
  readonly #hosts = new Map<Host, ServiceHost<TrafficService>>();
  readonly #starting = new Set<`${Host} ${TrafficService}`>();

  constructor(context: CleanupContext, network: Network) {
    this.network = network;
    atEnd(context, () => rmSync(this.folder, { recursive: true, force: true, maxRetries: 20 }));
    for (const name of HOSTS)
      this.#hosts.set(name, new ServiceHost(context, network, name, join(this.folder, name)));
    for (const name of CONTROL_HOSTS) {
      const disk = new SmallDisk(this.at(name).folder, DISK_MEBIBYTES);
      disk.mount();
      atEnd(context, () => disk.unmount());
      this.disks.set(name, disk);
    }
    atEnd(context, () => Promise.all(HOSTS.map((name) => this.powerOff(name))));
    if (/ 1$/.test(readFileSync("/proc/self/uid_map", "utf8").trim())) this.#wrapNginx();
  }

  at(name: Host): ServiceHost<TrafficService> {
    return this.#hosts.get(name) as ServiceHost<TrafficService>;
  }

  /** Replaces a file in `folder` atomically, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.folder, name);
    writeFileSync(`${path}.new`, text);
    renameSync(`${path}.new`, path);
    return path;
  }

  note(text: string, wallMs = Date.now()): void {
    this.events.push({ wallMs, text });
  }

  /** Replaces the hosts' addresses by their names. */
  named(text: string): string {
    return text.replaceAll(
      /\d+\.\d+\.\d+\.\d+/g,
      (ip) => HOSTS.find((name) => this.at(name).ip === ip) ?? ip,
    );
  }

  /** @param started What the service logs once it has started. */
  install(name: Host, service: TrafficService, command: readonly string[], started?: string): void {
    const [host, key] = [this.at(name), `${name} ${service}` as const];
    const [program = "", ...args] = [...host.prefix, ...WITH_HOSTNAME, name, ...command];
    host.install(service, () => {
      // Linux shares the CPU between sessions, so a program that starts does not starve the others.
      const child = spawn(program, args, {
        stdio: ["ignore", "ignore", "pipe"],
        detached: true,
        env: this.env,
      });
      this.outOfSpace.delete(key);
      if (started !== undefined) this.#starting.add(key);
      createInterface({ input: child.stderr }).on("line", (line) => {
        if (started !== undefined && line.includes(started)) this.#starting.delete(key);
        this.log.push({
          wallMs: Date.now(),
          text: `${key} ${line.replaceAll(/"(time|program|part)":"[^"]*",/g, "")}`,
        });
      });
      child.on("exit", (code) => {
        this.#starting.delete(key);
        if (code === 1 && this.disks.get(name)?.isFull) this.outOfSpace.add(key);
        if (code !== null && code !== 0) this.note(`EXIT of ${key} with code ${code}`);
      });
      return {
        ended: new Promise((resolve) => child.on("exit", resolve)),
        signal: (signal) => {
          // A proxy's workers die with it.
          if (child.kill(signal) && signal === "SIGKILL" && child.pid !== undefined)
            killIfRunning(-child.pid);
        },
      };
    });
  }

  isStarting(name: Host, service: TrafficService): boolean {
    return this.#starting.has(`${name} ${service}`);
  }

  /** Also kills what the services have started, such as a trigger. */
  async powerOff(name: Host): Promise<void> {
    const host = this.at(name);
    await host.powerOff();
    const { stdout } = await promisify(execFile)("ip", ["netns", "pids", ...host.prefix.slice(-1)]);
    for (const pid of stdout.match(/\d+/g) ?? []) killIfRunning(Number(pid));
  }

  /** As root, nginx switches to another user, and an ordinary user's namespace has none. So it must not run as root there. */
  #wrapNginx(): void {
    const folder = join(this.folder, "bin");
    mkdirSync(folder);
    const path = needProgram("nginx").replaceAll(/[^\w/.-]/gu, "\\$&");
    writeFileSync(
      join(folder, "nginx"),
      `#!/bin/sh\nexec unshare --map-user=1 --map-group=1 ${path} "$@"\n`,
      { mode: 0o755 },
    );
    this.env["PATH"] = `${folder}:${process.env["PATH"]}`;
  }
}
