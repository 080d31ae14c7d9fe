/** Translates a fault, which names roles, into its effects on hosts. */
import type { Effect } from "./history.js";
import type { Lab } from "./lab.js";
import { LAYOUTS, hostsOf, programsOn } from "./schedule.js";
import type { Fault, Host, Layout, Program, Setup, Target } from "./schedule.js";

/** In a shutdown, Redis has this long to exit before the power goes. */
const EXIT_MS = 500;
/** A killed pod keeps its network for this long, so its sockets are closed. */
const TEARDOWN_MS = 200;

export type Roles = { readonly primary: Host; readonly leader: Host };

export function effectsOf(
  fault: Fault,
  { setup, manager }: Pick<Lab, "setup" | "manager">,
  roles: Roles,
): readonly Effect[] {
  const hosts = resolve(fault.target, setup, roles);
  const hit = (state: "down" | "stalled", programs?: readonly Program[]) =>
    hosts.flatMap((host) =>
      programsOn(setup, host)
        .filter((program) => programs === undefined || isAmong(program, programs, manager))
        .map((program) => ({ state, host, program })),
    );
  switch (fault.kind) {
    case "crash":
    case "stop":
      return hit("down", fault.programs);
    case "stall":
      return hit("stalled", fault.programs);
    case "starve":
      return hit("stalled", fault.programs).map((each) => ({
        ...each,
        state: "starved",
        pauseMs: fault.pauseMs,
      }));
    case "powerLoss":
      return [...hosts.map((host): Effect => ({ state: "off", host })), ...hit("down")];
    case "freeze":
      return [...cuts(hosts, hostsOf(setup), "both"), ...hosts.map(hidden), ...hit("stalled")];
    case "cut": {
      const peers = peersOf(hosts, resolve(fault.peers, setup, roles));
      return [...cuts(hosts, peers, fault.direction), ...minorityOf(setup, hosts, peers).map(hidden)];
    }
    case "reject":
      if (fault.ports === "redis") return effectsOf({ ...fault, kind: "block" }, { setup, manager }, roles);
      return [...cuts(hosts, hostsOf(setup), "both"), ...hosts.map(hidden)];
    case "script":
      return hit("stalled", ["redis"]);
    case "block":
      return hosts
        .filter((host) => programsOn(setup, host).includes("redis"))
        .map((host) => ({ state: "blocked", host }));
    case "remove":
      return hit("down", ["redis"]);
    case "shutdown":
    case "slowDeath":
    case "killPod":
    case "diskStall":
      return stagesOf(fault).flatMap((stage) => effectsOf(stage, { setup, manager }, roles));
    default:
      return hosts.map((host) => ({ state: fault.kind, host }));
  }
}

/** The simple faults that a fault consists of. Each `delayMs` counts from its start. */
export function stagesOf(fault: Fault): readonly Fault[] {
  const first = { ...fault, delayMs: 0 };
  if (fault.kind === "diskStall")
    return [
      { ...first, kind: "slowDisk" },
      { ...first, kind: "stall", programs: ["redis"] },
    ];
  if (fault.kind === "killPod") {
    const programs = ["redis", "agent", "coordinator"] as const;
    return [
      { ...first, kind: "crash", programs, isWiped: false, durationMs: 2 * TEARDOWN_MS },
      { ...fault, kind: "powerLoss", delayMs: TEARDOWN_MS },
    ];
  }
  if (fault.kind !== "shutdown" && fault.kind !== "slowDeath") return [first];
  const { target, after, leadMs, durationMs } = fault;
  const offMs = leadMs + (fault.kind === "shutdown" ? EXIT_MS : 0);
  // Each early stage outlasts the start of the power loss, so that no program runs in between.
  const untilOff = (kind: "stop" | "stall", programs: readonly Program[], delayMs: number): Fault => ({
    kind,
    programs,
    target,
    after,
    delayMs,
    durationMs: offMs - delayMs + 200,
  });
  const early =
    fault.kind === "shutdown"
      ? [untilOff("stop", ["agent", "coordinator"], 0), untilOff("stop", ["redis"], leadMs)]
      : [untilOff("stall", ["agent", "coordinator"], 0)];
  return [...early, { kind: "powerLoss", target, after, delayMs: offMs, durationMs }];
}

function isAmong(program: Program, programs: readonly Program[], manager: Lab["manager"]): boolean {
  const isSentinel = manager === "sentinel" && program !== "redis";
  return isSentinel ? programs.some((each) => each !== "redis") : programs.includes(program);
}

/** A group that is partitioned from other hosts keeps its own links. */
function peersOf(hosts: readonly Host[], peers: readonly Host[]): readonly Host[] {
  const outside = peers.filter((peer) => !hosts.includes(peer));
  return outside.length > 0 ? outside : peers;
}

/** If a cut splits all hosts into two sides, the application is on the side with most coordinators. Returns the other side. */
function minorityOf(setup: Setup, hosts: readonly Host[], peers: readonly Host[]): readonly Host[] {
  const { coordinators }: Layout = LAYOUTS[setup.layout];
  const others = hosts.filter((host) => !peers.includes(host));
  if (others.length === 0 || others.length + peers.length < hostsOf(setup).length) return [];
  return 2 * coordinators.filter((host) => others.includes(host)).length > coordinators.length
    ? peers
    : others;
}

function hidden(host: Host): Effect {
  return { state: "hidden", host };
}

function cuts(hosts: readonly Host[], peers: readonly Host[], direction: "both" | "in" | "out"): Effect[] {
  return hosts.flatMap((host) =>
    peers
      .filter((peer) => peer !== host)
      .flatMap((peer): Effect[] => [
        ...(direction === "in" ? [] : [{ state: "cut", host, to: peer } as const]),
        ...(direction === "out" ? [] : [{ state: "cut", host: peer, to: host } as const]),
      ]),
  );
}

function resolve(target: Target, setup: Setup, { primary, leader }: Roles): readonly Host[] {
  const { servers, zones }: Layout = LAYOUTS[setup.layout];
  const [, ...replicas] = startingAt(servers, servers.indexOf(primary));
  const [ownZone = [], nextZone = [], lastZone = []] = startingAt(
    zones,
    zones.findIndex((zone) => zone.includes(primary)),
  );
  const byTarget: Record<Target, readonly Host[]> = {
    primary: [primary],
    "first replica": replicas.slice(0, 1),
    "second replica": replicas.slice(0, 2).slice(-1),
    "third replica": replicas.slice(2, 3),
    "fourth replica": replicas.slice(3, 4),
    "first half of the replicas": replicas.slice(0, replicas.length / 2),
    "second half of the replicas": replicas.slice(replicas.length / 2),
    replicas,
    leader: [leader],
    "primary's zone": ownZone,
    "next zone": nextZone,
    "last zone": lastZone,
    "all but one zone": [...ownZone, ...nextZone],
    all: hostsOf(setup),
  };
  return byTarget[target];
}

function startingAt<Item>(items: readonly Item[], at: number): readonly Item[] {
  return [...items.slice(at), ...items.slice(0, at)];
}
