/** A traffic schedule is plain data: an HTTP service on five hosts, and the faults and changes that hit it. */
import type { Host } from "../schedule.js";

/** Each runs a web server. */
export const HOSTS = ["h1", "h2", "h3", "h4", "h5"] as const;
/** Each also runs a coordinator and an agent. */
export const CONTROL_HOSTS = ["h1", "h2", "h3"] as const;
/** Also runs all proxies, and serves DNS. */
export const PROXY_HOST = "h1";
/** Every web server listens on both, so that a change can replace all addresses. The cluster starts with the first. */
export const SERVER_PORTS = [8080, 8081] as const;

export const MANAGED = ["haproxy", "nginx", "envoy"] as const;
export const PROXIES = [...MANAGED, "plain-haproxy", "plain-nginx"] as const;
export type Proxy = (typeof PROXIES)[number];

/** To each proxy. */
export const REQUESTS_PER_SECOND = 20;
/** How long the traffic is judged after the last change. */
const TAIL_MS = 10_000;

export type TrafficSetup = {
  /** The cluster's nodes at the start. */
  readonly servers: readonly Host[];
  /** The share of their capacity that the traffic uses. */
  readonly loadPercent: number;
  /** The host of the Raft leader at the start. */
  readonly leader: Host;
  /** How long a run of the trigger takes. */
  readonly triggerMs: number;
};

export type TrafficAction =
  /** SIGKILL, SIGTERM and SIGSTOP. */
  | { readonly kind: "crash" | "stop" | "stall"; readonly program: "server" | "agent" | "coordinator" }
  /** The servers respond with 503. */
  | { readonly kind: "fail"; readonly what: "checks" | "requests" | "checks and requests" }
  /** The servers slow down, until their initial share of the traffic needs this much of their capacity. */
  | { readonly kind: "overload"; readonly loadPercent: number }
  /** Another client sends requests on which every server closes the connection. */
  | { readonly kind: "poison" }
  /** Drops the packets from `peers`: all, all in both directions, or those to the web server. */
  | { readonly kind: "cut"; readonly peers: readonly Host[]; readonly scope: "in" | "both" | "server" }
  | { readonly kind: "powerLoss" | "fullDisk" | "proxyRestart" }
  /** A script restarts the servers one at a time. Each is down for half of its turn. */
  | { readonly kind: "deploy"; readonly rounds: number }
  /** The operator makes the fault's hosts the cluster's nodes. */
  | { readonly kind: "nodes"; readonly port: number }
  /** The operator mistypes the check's URL, or adds a harmless setting that reloads HAProxy and nginx. */
  | { readonly kind: "wrongCheck" | "settings" }
  /** The operator stops all coordinators, and restores one from a snapshot of the start. The others stay down. */
  | { readonly kind: "restore" };

export type TrafficFault = TrafficAction & {
  readonly hosts: readonly Host[];
  readonly atMs: number;
  /** A `lasting` fault never ends. */
  readonly durationMs: number | "lasting";
  /** The fault is present and absent in turn, each for this long. */
  readonly flapMs?: number;
  /** Left out by shrinking. */
  readonly isOmitted?: true;
};

export type TrafficSchedule = {
  readonly seed: number;
  readonly setup: TrafficSetup;
  readonly faults: readonly TrafficFault[];
};

/** An uninterrupted part of the fault with this number. */
export type Span = TrafficAction & {
  readonly number: number;
  readonly hosts: readonly Host[];
  readonly fromMs: number;
  readonly untilMs: number;
};

export function spansOf({ faults }: TrafficSchedule): readonly Span[] {
  return faults.flatMap((fault, at): Span[] => {
    const { atMs, durationMs, hosts, isOmitted } = fault;
    const span = { ...fault, number: at + 1, fromMs: atMs, untilMs: Infinity };
    if (isOmitted) return [];
    if (durationMs === "lasting") return [span];
    const turns = (count: number, downMs: number): Span[] =>
      Array.from({ length: count }, (_, turn) => ({
        ...span,
        fromMs: atMs + 2 * turn * downMs,
        untilMs: atMs + Math.min(durationMs, (2 * turn + 1) * downMs),
      }));
    if (fault.kind !== "deploy") {
      const downMs = fault.flapMs ?? durationMs;
      return turns(Math.ceil(durationMs / downMs / 2), downMs);
    }
    const count = fault.rounds * hosts.length;
    return turns(count, durationMs / count / 2).map((each, turn) => ({
      ...each,
      kind: "stop",
      program: "server",
      hosts: hosts.filter((_, index) => index === turn % hosts.length),
    }));
  });
}

/** Omitted faults count, so that shrinking does not shorten the faults that never end. */
export function lengthMs({ faults }: TrafficSchedule): number {
  return (
    TAIL_MS +
    Math.max(0, ...faults.map(({ atMs, durationMs }) => atMs + (durationMs === "lasting" ? 0 : durationMs)))
  );
}
