/** Brings the hosts to the state that the active faults describe. A program or a link works again when its last fault has ended. */
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { NO_NETWORK_FAULTS } from "../../support/netns.js";
import type { NetworkFaults } from "../../support/netns.js";
import type { Host } from "../schedule.js";
import type { ClientConditions } from "./clients.js";
import type { Ending } from "./history.js";
import type { TrafficHosts, TrafficService } from "./hosts.js";
import { HOSTS, PROXIES, PROXY_HOST, REQUESTS_PER_SECOND, SERVER_PORTS } from "./schedule.js";
import type { Span, TrafficSetup } from "./schedule.js";

const SERVER = fileURLToPath(new URL("server-program.mjs", import.meta.url));
const SERVICES = ["server", ...PROXIES, "coordinator", "agent"] as const;
/** The time that a request takes on each host, relative to the mean. An overload begins on the slowest server. */
const SLOWNESS: Readonly<Record<Host, number>> = { h1: 1, h2: 1.2, h3: 0.8, h4: 1.1, h5: 0.9 };
/** After the proxies were down, clients return this long after the programs of their host have started. */
const RETURN_AFTER_MS = 1_500;

type State = "running" | "stall" | "stop" | "crash";

export class TrafficInjector {
  readonly #hosts: TrafficHosts;
  readonly #setup: TrafficSetup;
  readonly #states = new Map<`${Host} ${TrafficService}`, State>();
  readonly #poweredOff = new Set<Host>();
  #active: readonly Span[] = [];
  /** The links that are cut, as text. Null if a rebooted host has forgotten its rules. */
  #cuts: string | null = "";
  #pausedUntilMs = 0;
  #hasLimits = true;

  constructor(hosts: TrafficHosts, setup: TrafficSetup) {
    this.#hosts = hosts;
    this.#setup = setup;
  }

  startServers(): void {
    for (const host of HOSTS) {
      this.#writeBehaviour(host);
      this.#hosts.install(host, "server", [
        process.execPath,
        SERVER,
        host,
        join(this.#hosts.folder, `${host}.json`),
        ...SERVER_PORTS.map(String),
      ]);
    }
  }

  /** Calls must not overlap. */
  async apply(active: readonly Span[]): Promise<void> {
    this.#active = active;
    for (const host of HOSTS) {
      this.#writeBehaviour(host);
      await this.#applyPower(host);
    }
    this.applyDisks();
    await this.#applyCuts();
    for (const host of HOSTS) for (const service of SERVICES) await this.#applyService(host, service);
  }

  /** Call it repeatedly, so that a full disk stays full when a program deletes a file. */
  applyDisks(): void {
    for (const [host, disk] of this.#hosts.disks) {
      if (this.#has(host, "fullDisk")) {
        if (!disk.isFull) disk.shrink();
        disk.fill();
      } else if (disk.isFull) {
        disk.free();
        disk.resize();
      }
    }
  }

  #has(host: Host, kind: Span["kind"]): boolean {
    return this.#on(host).some((span) => span.kind === kind);
  }

  clientConditions(): ClientConditions {
    const nowMs = performance.now();
    const isRunning = (service: TrafficService): boolean =>
      this.#wanted(PROXY_HOST, service) === "running" && this.#state(PROXY_HOST, service) === "running";
    const isStarting = (service: TrafficService): boolean =>
      isRunning(service) && this.#hosts.isStarting(PROXY_HOST, service);
    if (!isRunning("plain-haproxy") || (nowMs < this.#pausedUntilMs && SERVICES.some(isStarting)))
      this.#pausedUntilMs = nowMs + RETURN_AFTER_MS;
    return {
      isPaused: nowMs < this.#pausedUntilMs,
      isPoisoning: this.#active.some(({ kind }) => kind === "poison"),
      hasAgent: isRunning("agent") && !isStarting("agent"),
    };
  }

  /** Lasting faults can leave too few servers for the traffic, and an overloaded server neither works nor fails. */
  liftCapacityLimits(): void {
    this.#hasLimits = false;
    for (const host of HOSTS) this.#writeBehaviour(host);
  }

  conditionOf(host: Host): Ending["truth"][string] {
    if (this.#wanted(host, "server") !== "running" || this.#fails(host, "checks")) return "fails";
    return this.#fails(host, "requests") ? "fails requests" : "works";
  }

  #writeBehaviour(host: Host): void {
    const { loadPercent, servers } = this.#setup;
    const load =
      Math.max(
        loadPercent,
        ...this.#on(host).map((span) => (span.kind === "overload" ? span.loadPercent : 0)),
      ) / 100;
    const workMs = this.#hasLimits
      ? (load * SLOWNESS[host] * servers.length * 1_000) / REQUESTS_PER_SECOND
      : 0;
    this.#hosts.write(
      `${host}.json`,
      JSON.stringify({
        workMs,
        failsChecks: this.#fails(host, "checks"),
        failsRequests: this.#fails(host, "requests"),
      }),
    );
  }

  async #applyPower(host: Host): Promise<void> {
    if (this.#has(host, "powerLoss") === this.#poweredOff.has(host)) return;
    if (this.#poweredOff.delete(host)) {
      this.#cuts = null;
      return this.#hosts.at(host).powerOn();
    }
    this.#poweredOff.add(host);
    return this.#hosts.powerOff(host);
  }

  async #applyCuts(): Promise<void> {
    const cuts = this.#active.flatMap((span) => (span.kind === "cut" ? linksOf(span) : []));
    if (cuts.join() === this.#cuts) return;
    this.#cuts = cuts.join();
    await this.#hosts.network.become({ ...NO_NETWORK_FAULTS, cuts });
  }

  async #applyService(name: Host, service: TrafficService): Promise<void> {
    const [host, before, wanted] = [
      this.#hosts.at(name),
      this.#state(name, service),
      this.#wanted(name, service),
    ];
    if (wanted === before) return;
    // A stalled process would not handle SIGTERM.
    if (wanted === "stop" && before === "running") host.signal("SIGTERM", service);
    else if (wanted === "stop" || wanted === "crash") await host.stop("SIGKILL", service);
    else {
      if (before === "stop" || before === "crash") {
        await host.stop("SIGKILL", service);
        host.start(service);
      }
      host.signal(wanted === "stall" ? "SIGSTOP" : "SIGCONT", service);
    }
    this.#states.set(`${name} ${service}`, wanted);
  }

  #wanted(host: Host, service: TrafficService): State {
    const isProxy = PROXIES.some((proxy) => proxy === service);
    if (this.#has(host, "powerLoss") || (isProxy && this.#has(host, "proxyRestart"))) return "crash";
    const kinds = this.#on(host).flatMap((span) =>
      "program" in span && span.program === service ? [span.kind] : [],
    );
    return (["crash", "stop", "stall"] as const).find((kind) => kinds.includes(kind)) ?? "running";
  }

  #state(host: Host, service: TrafficService): State {
    const key = `${host} ${service}` as const;
    if (this.#hosts.outOfSpace.has(key) && !this.#has(host, "fullDisk")) return "crash";
    return this.#states.get(key) ?? "running";
  }

  #fails(host: Host, what: "checks" | "requests"): boolean {
    return this.#on(host).some((span) => span.kind === "fail" && span.what.includes(what));
  }

  #on(host: Host): readonly Span[] {
    return this.#active.filter(({ hosts }) => hosts.includes(host));
  }
}

function linksOf({ hosts, peers, scope }: Extract<Span, { kind: "cut" }>): NetworkFaults["cuts"] {
  const inward = hosts.flatMap((host) => peers.map((peer) => [peer, host] as const));
  if (scope === "server") return inward.map((link) => [...link, SERVER_PORTS]);
  return scope === "in" ? inward : [...inward, ...inward.map(([peer, host]) => [host, peer] as const)];
}
