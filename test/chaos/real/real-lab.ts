/** A lab of network namespaces with real servers. Needs root, or the root user of a user namespace. */
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { atEnd, withCleanup } from "../../support/at-end.js";
import { DATA_PARENT } from "../../support/data-parent.js";
import { needProgram } from "../../support/needs.js";
import { NO_NETWORK_FAULTS, TEST_HOST, createNetwork } from "../../support/netns.js";
import type { Network, NetworkFaults } from "../../support/netns.js";
import { REDIS_PORT, RedisHost, SENTINEL_PORT } from "../../support/redis-hosts.js";
import type { CleanupContext, Service } from "../../support/redis-hosts.js";
import { until } from "../../support/until.js";
import type { Lab, LabClient, LaunchOptions, Link, Operation, Run, StatusOutput } from "../lab.js";
import { play } from "../play.js";
import { LAYOUTS, PACKET_LOSS_PERCENT, hostsOf } from "../schedule.js";
import type { Host, Impairment, Layout, Program, Schedule, Setup } from "../schedule.js";
import { readBackups } from "./backups.js";
import { RealClient } from "./client.js";
import { startClusterduck, startSentinel } from "./managers.js";
import type { LogLine, Manager } from "./managers.js";
import { RemoteClient } from "./remote-client.js";
import { RealServer } from "./server.js";

const FSYNC_EVERY_MS = 1_000;
/** The first command to a server that hangs would hold up the schedule. */
const COMMAND_TIMEOUT_MS = 1_000;
/** It ends at a fixed time, so a server that was stalled does not stay busy after the fault. */
const BUSY_SCRIPT = `repeat local now = redis.call("TIME") until now[1] * 1000 + now[2] / 1000 >= tonumber(ARGV[1])`;

type Parts = {
  readonly context: CleanupContext;
  readonly folder: string;
  readonly network: Network;
  readonly hosts: ReadonlyMap<Host, RedisHost>;
  readonly servers: ReadonlyMap<Host, RealServer>;
  readonly system: Manager;
};

/** Plays a schedule on new hosts, and removes them afterwards. */
export function playReal(schedule: Schedule, manager: Lab["manager"], checkout: string | null): Promise<Run> {
  const { setup } = schedule;
  // Sentinel needs a primary to start from, and would never promote a server that starts fenced.
  const own =
    manager === "sentinel" ? { ...setup, startsFenced: false, primary: setup.primary ?? "h1" } : setup;
  return withCleanup(async (context) => play(schedule, await startLab(context, own, manager, checkout)));
}

async function startLab(
  context: CleanupContext,
  setup: Setup,
  manager: Lab["manager"],
  checkout: string | null,
): Promise<Lab> {
  needProgram(`${setup.server}-server`);
  const folder = mkdtempSync(join(DATA_PARENT, "duck-chaos-"));
  atEnd(context, () => rmSync(folder, { recursive: true, force: true, maxRetries: 20 }));
  const network = await createNetwork(hostsOf(setup));
  atEnd(context, () => network.close());
  const hosts = new Map(
    hostsOf(setup).map((name) => [name, new RedisHost(context, network, name, join(folder, name))]),
  );
  const hostAt = (host: Host): RedisHost => hosts.get(host) as RedisHost;
  const layout: Layout = LAYOUTS[setup.layout];
  const sourceOf = (host: Host): RedisHost | undefined =>
    setup.primary === null || host === setup.primary ? undefined : hostAt(setup.primary);
  const servers = new Map(
    layout.servers.map((host) => [host, new RealServer(hostAt(host), setup, sourceOf(host))]),
  );
  for (const server of servers.values()) server.launch({ isFenced: setup.primary === null });
  const syncing = setInterval(() => servers.forEach((server) => server.sync()), FSYNC_EVERY_MS);
  atEnd(context, () => clearInterval(syncing));
  const system = await (manager === "sentinel" ? startSentinel : startClusterduck)(
    context,
    setup,
    hostAt,
    checkout,
  );
  return new RealLab(setup, manager, { context, folder, network, hosts, servers, system });
}

class RealLab implements Lab {
  readonly setup: Setup;
  readonly manager: Lab["manager"];
  readonly #parts: Parts;
  readonly #remote = new RemoteClient();
  readonly #originMs = performance.now();
  /** The writes that `WAITAOF` was sent for. */
  readonly #awaited = new Set<number>();
  #networkFaults = NO_NETWORK_FAULTS;

  constructor(setup: Setup, manager: Lab["manager"], parts: Parts) {
    this.setup = setup;
    this.manager = manager;
    this.#parts = parts;
    atEnd(parts.context, () => this.#remote.close());
  }

  nowMs(): number {
    return performance.now() - this.#originMs;
  }

  async sleep(durationMs: number, signal?: AbortSignal): Promise<void> {
    await delay(durationMs, undefined, { signal }).catch(() => undefined);
  }

  async settle(): Promise<void> {
    const { servers, system } = this.#parts;
    const primary = this.setup.primary ?? "h1";
    await system.untilReady(primary);
    await servers.get(primary)?.fill();
    // The data reaches the replicas and the disks.
    await this.sleep(FSYNC_EVERY_MS + 500);
    if (this.setup.persistence !== "rdb") return;
    for (const { host } of servers.values()) await host.call("BGSAVE");
    for (const { host } of servers.values())
      await until(async () => (await host.info("rdb_bgsave_in_progress")) === "0", `${host.name} has saved`);
  }

  connect(host: Host): LabClient {
    const { context } = this.#parts;
    const client = new RealClient({
      path: join(this.#host(host).folder, "redis.sock"),
      addsKeys: this.setup.addsKeys,
      hostAt: (ip) => this.#hostAt(ip),
      onWaitAof: (id) => this.#awaited.add(id),
    });
    atEnd(context, () => client.close());
    return client;
  }

  async findPrimary(host: Host, timeoutMs: number): Promise<Host | null> {
    const addr = `${this.#host(host).ip}:${SENTINEL_PORT}`;
    for (const name of this.#parts.system.names()) {
      const reply = await this.#remote.call(addr, timeoutMs, "SENTINEL", "get-master-addr-by-name", name);
      if (Array.isArray(reply)) return this.#hostAt(String(reply[0]));
    }
    return null;
  }

  async writeRemotely(host: Host, timeoutMs: number): Promise<boolean> {
    return (await this.#remote.call(this.#host(host).addr, timeoutMs, "DEL", "absent")) !== null;
  }

  leader(): Host {
    return this.#parts.system.leader();
  }

  signal(host: Host, program: Program, signal: NodeJS.Signals): void {
    this.#host(host).signal(signal, ...this.#services(program));
  }

  async launch(host: Host, program: Program, options: LaunchOptions): Promise<void> {
    await this.#host(host).stop("SIGKILL", ...this.#services(program));
    if (program === "redis") this.#parts.servers.get(host)?.launch(options);
    else this.#host(host).start(...this.#services(program));
  }

  async untilStarted(host: Host, program: Program): Promise<void> {
    if (program !== "redis") return this.#parts.system.untilStarted(host, program);
    // Another fault may keep the server down for longer than this waits.
    await until(async () => (await this.#host(host).info("loading")) !== "", "a reply").catch(
      () => undefined,
    );
  }

  async powerOff(host: Host): Promise<void> {
    await this.#host(host).powerOff();
    this.#parts.servers.get(host)?.loseUnsyncedData(this.#awaited);
  }

  powerOn(host: Host): Promise<void> {
    return this.#host(host).powerOn();
  }

  cut(links: readonly Link[]): Promise<void> {
    // The operator's commands come from the application's address, and must still arrive.
    const cuts = links.map(([from, to, ports, response]): NetworkFaults["cuts"][number] => {
      const source = from === "application" ? TEST_HOST : from;
      if (ports === "redis") return [source, to, [REDIS_PORT], response];
      return [source, to, from === "application" ? [REDIS_PORT, SENTINEL_PORT] : undefined, response];
    });
    // The first rule that matches applies, and a packet that is dropped gets no reset.
    return this.#change({ cuts: cuts.toSorted((left, right) => Number(!!left[3]) - Number(!!right[3])) });
  }

  impair(hosts: (impairment: Impairment) => readonly Host[]): Promise<void> {
    return this.#change({ lossPercent: hosts("packetLoss").length > 0 ? PACKET_LOSS_PERCENT : 0 });
  }

  #change(faults: Partial<NetworkFaults>): Promise<void> {
    this.#networkFaults = { ...this.#networkFaults, ...faults };
    return this.#parts.network.become(this.#networkFaults);
  }

  switchOver(to: Host): Promise<void> {
    return this.#parts.system.switchOver(to);
  }

  async forceFullSync(primary: Host): Promise<void> {
    await Promise.race([this.#parts.servers.get(primary)?.overflowReplicas(), delay(COMMAND_TIMEOUT_MS)]);
  }

  async deleteKeys(primary: Host, ttlMs: number): Promise<void> {
    await Promise.race([this.#parts.servers.get(primary)?.expireKeys(ttlMs), delay(COMMAND_TIMEOUT_MS)]);
  }

  runScript(host: Host, durationMs: number): Promise<void> {
    void this.#host(host).call("EVAL", BUSY_SCRIPT, "0", String(Date.now() + durationMs));
    return this.sleep(durationMs);
  }

  /** The clients of `connect` use the Unix socket. */
  async disconnect(host: Host): Promise<void> {
    const server = this.#host(host);
    await Promise.race([
      server.call("CLIENT", "KILL", "TYPE", "normal", "LADDR", server.addr),
      delay(COMMAND_TIMEOUT_MS),
    ]);
  }

  async resetStats(host: Host): Promise<void> {
    await Promise.race([this.#host(host).call("CONFIG", "RESETSTAT"), delay(COMMAND_TIMEOUT_MS)]);
  }

  operate(operation: Operation): Promise<boolean> {
    return this.#parts.system.operate(operation);
  }

  async status(host: Host): Promise<StatusOutput> {
    const { text, problems } = await this.#parts.system.status(host);
    return { text, problems: problems.map((problem) => this.#named(problem)) };
  }

  backups(): Promise<readonly (readonly number[])[]> {
    return readBackups(this.#parts.folder, this.setup);
  }

  log(): readonly string[] {
    const { hosts, system } = this.#parts;
    const originWallMs = Date.now() - this.nowMs();
    return [...system.log(), ...[...hosts.values()].flatMap(serverLog)]
      .sort((left, right) => left.wallMs - right.wallMs)
      .map(({ wallMs, text }) => `${((wallMs - originWallMs) / 1_000).toFixed(3)} ${this.#named(text)}`);
  }

  /** Replaces the hosts' addresses by their names. */
  #named(text: string): string {
    const names = new Map([...this.#parts.hosts].map(([name, { ip }]) => [ip, name]));
    return text.replaceAll(/\d+\.\d+\.\d+\.\d+/g, (ip) => names.get(ip) ?? ip);
  }

  #host(host: Host): RedisHost {
    return this.#parts.hosts.get(host) as RedisHost;
  }

  #hostAt(ip: string): Host | null {
    return [...this.#parts.hosts].find(([, each]) => each.ip === ip)?.[0] ?? null;
  }

  #services(program: Program): readonly Service[] {
    const service = program === "redis" ? program : this.#parts.system.serviceOf(program);
    return service === null ? [] : [service];
  }
}

/** The lines of Redis and Sentinel, which look like `81:M 29 Dec 2026 09:30:27.942 * Text`. */
function serverLog({ name, folder }: RedisHost): readonly LogLine[] {
  return readdirSync(folder)
    .filter((file) => file.endsWith(".log"))
    .flatMap((file) =>
      [...readFileSync(join(folder, file), "utf8").matchAll(/^\d+:\w (\d+ \w+ \d+ [\d:.]+) . (.*)$/gm)].map(
        ([, time = "", text]) => ({ wallMs: Date.parse(time), text: `${name} ${file.slice(0, -4)} ${text}` }),
      ),
    );
}
