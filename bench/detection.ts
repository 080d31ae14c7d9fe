/**
 * Measures the time from a fault to the committed decision, the finished trigger and the rerouting of traffic, and the
 * same for recovery. The baseline is HAProxy with its built-in checks of the same servers.
 * Run `npm run build`, then: node --import tsx bench/detection.ts [--trials 30] [--kill 0] [--stop 0] [--refuse 0]
 * [--json]
 * `--kill 0` skips that fault. Needs haproxy and redis-server.
 */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { readStatus } from "../agent/status.js";
import { freePort } from "../test/support/free-port.js";
import { startHaproxy } from "../test/support/haproxy.js";
import { EventLog } from "./support/event-log.js";
import { SERVICE_FAULTS, startRedisService, startWebService } from "./support/faulty-service.js";
import type { ServiceFault, FaultyService } from "./support/faulty-service.js";
import { percentile, readOptions, rounded, textTable } from "./support/figures.js";
import { loadAverage } from "./support/process-usage.js";
import { startBenchTier } from "./support/tier.js";
import { Traffic } from "./support/traffic.js";

const { numbers, isJson } = readOptions(process.argv.slice(2), {
  trials: 30,
  kill: 1,
  stop: 1,
  refuse: 1,
});
const SELECTED_FAULTS = SERVICE_FAULTS.filter((fault) => numbers[fault] !== 0);

const KINDS = ["http", "redis"] as const;
type Kind = (typeof KINDS)[number];
const SERVERS = 3;
/** With three servers, a request reaches the faulty one every 30 ms. */
const REQUEST_INTERVAL_MS = 10;
/** The proxy avoids the faulty server once no request has failed for this long (ten chances to hit it). */
const ERROR_FREE_MS = 300;
/** A phase that is not reached within this time counts as missing. */
const PHASE_TIMEOUT_MS = 20_000;

/** Milliseconds from the fault or the recovery to each phase; null if the phase was not reached. */
type Phases = {
  readonly cut: number | null;
  readonly trigger: number | null;
  readonly ours: number | null;
  readonly theirs: number | null;
};
type Trial = {
  readonly kind: Kind;
  readonly fault: ServiceFault;
  /** The agent's observer overload level at the end of the fault. A higher level extends its timeouts. */
  readonly selfDoubt: number;
  readonly away: Phases;
  readonly back: Phases;
};

type Shared = { readonly events: EventLog; readonly agentState: string };

/** The servers of one type, with traffic through the HAProxy we manage (`ours`) and the baseline (`theirs`). */
type Lane = {
  readonly kind: Kind;
  readonly services: readonly FaultyService[];
  readonly ours: Traffic;
  readonly theirs: Traffic;
};

const PHASE_NAMES = {
  cut: "decision committed",
  trigger: "trigger finished",
  ours: "our HAProxy",
  theirs: "HAProxy's own checks",
} as const;

const loads: number[] = [loadAverage()];
const closers: (() => Promise<void> | void)[] = [];
try {
  const { lanes, shared } = await setUp();
  const trials = (await Promise.all(lanes.map((lane) => runLane(lane, shared)))).flat();
  loads.push(loadAverage());
  report(trials);
} finally {
  for (const closer of closers.reverse()) await closer();
}

/** Starts the servers, both proxies, the coordinator and the agent. Returns once both proxies reach every server. */
async function setUp(): Promise<{ lanes: readonly Lane[]; shared: Shared }> {
  const services: Record<Kind, FaultyService[]> = { http: [], redis: [] };
  for (const kind of KINDS) {
    for (let at = 0; at < SERVERS; at++) {
      const service = await (kind === "http" ? startWebService() : startRedisService());
      services[kind].push(service);
      closers.push(() => service.stop());
    }
  }
  const ports = {
    ours: { http: await freePort(), redis: await freePort() },
    theirs: { http: await freePort(), redis: await freePort() },
  };
  const tier = await startBenchTier(clustersYaml(services, ports.ours));
  closers.push(() => tier.stop());
  const events = new EventLog(tier.address);
  closers.push(() => events.close());
  for (const [name, text] of [
    [
      "ours",
      "global\ndefaults\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\nfrontend f\n  mode http\n  bind unix@FOLDER/start.sock\n  http-request return status 503\n",
    ],
    ["theirs", baselineConfig(services, ports.theirs)],
  ] as const) {
    const file = join(tier.folder, `${name}.cfg`);
    await writeFile(file, text.replaceAll("FOLDER", tier.folder));
    const haproxy = await startHaproxy({
      files: [file],
      masterSocket: join(tier.folder, `${name}-master.sock`),
    });
    closers.push(() => haproxy.stop());
  }
  await tier.startAgent();
  const lanes = KINDS.map((kind) => {
    const [ours, theirs] = (["ours", "theirs"] as const).map((which) => {
      const traffic = new Traffic({ port: ports[which][kind], kind, everyMs: REQUEST_INTERVAL_MS });
      closers.push(() => traffic.close());
      return traffic;
    }) as [Traffic, Traffic];
    return { kind, services: services[kind], ours, theirs };
  });
  await untilAllReachable(lanes);
  return { lanes, shared: { events, agentState: join(tier.folder, "agent") } };
}

async function untilAllReachable(lanes: readonly Lane[]): Promise<void> {
  const deadlineMs = performance.now() + 60_000;
  for (const { kind, services, ours, theirs } of lanes) {
    for (const { port } of services) {
      while (ours.reachesSince(port, 0) === null || theirs.reachesSince(port, 0) === null) {
        if (performance.now() > deadlineMs) throw new Error(`No proxy reaches the ${kind} server at ${port}`);
        await sleep(50);
      }
    }
  }
}

async function runLane(lane: Lane, shared: Shared): Promise<readonly Trial[]> {
  const trials: Trial[] = [];
  for (let round = 0; round < numbers.trials; round++) {
    for (const fault of SELECTED_FAULTS) {
      const service = lane.services[round % SERVERS] as FaultyService;
      // Inject the fault at a random point in the check interval.
      await sleep(1_000 + Math.random() * 1_000);
      const trial = await runTrial({ lane, shared, service, fault });
      trials.push(trial);
      process.stderr.write(`${JSON.stringify(trial)}\n`);
    }
  }
  return trials;
}

async function runTrial(options: {
  readonly lane: Lane;
  readonly shared: Shared;
  readonly service: FaultyService;
  readonly fault: ServiceFault;
}): Promise<Trial> {
  const { lane, shared, service, fault } = options;
  const { events, agentState } = shared;
  const { kind, ours, theirs } = lane;
  const addr = `127.0.0.1:${service.port}`;
  const trigger = (sinceMs: number): number | null =>
    events.first(sinceMs, ({ type, cluster }) => type === "run.finished" && cluster === kind)?.atMs ?? null;
  const cut = (sinceMs: number, isDown: boolean): number | null =>
    events.first(
      sinceMs,
      (event) => event.type === "state" && event.addr === addr && (event.to === "healthy") !== isDown,
    )?.atMs ?? null;

  for (const traffic of [ours, theirs]) traffic.forget();
  const brokenMs = await service.injectFault(fault);
  const away = await waitForPhases(brokenMs, {
    cut: () => cut(brokenMs, true),
    trigger: () => trigger(cut(brokenMs, true) ?? Infinity),
    ours: () => ours.avoidsSince(service.port, brokenMs, ERROR_FREE_MS),
    theirs: () => theirs.avoidsSince(service.port, brokenMs, ERROR_FREE_MS),
  });
  const { selfDoubt } = await readStatus(agentState);
  const recoveredMs = await service.recover(fault);
  const back = await waitForPhases(recoveredMs, {
    cut: () => cut(recoveredMs, false),
    trigger: () => trigger(cut(recoveredMs, false) ?? Infinity),
    ours: () => ours.reachesSince(service.port, recoveredMs),
    theirs: () => theirs.reachesSince(service.port, recoveredMs),
  });
  return { kind, fault, selfDoubt: selfDoubt.level, away, back };
}

/** Waits for all phases. Each function in `find` returns the time of its phase, or null until it is reached. */
async function waitForPhases(
  sinceMs: number,
  find: Readonly<Record<keyof Phases, () => number | null>>,
): Promise<Phases> {
  const elapsedMsTo = (name: keyof Phases): number | null => {
    const atMs = find[name]();
    return atMs === null ? null : rounded(atMs - sinceMs);
  };
  for (;;) {
    const elapsed = {
      cut: elapsedMsTo("cut"),
      trigger: elapsedMsTo("trigger"),
      ours: elapsedMsTo("ours"),
      theirs: elapsedMsTo("theirs"),
    };
    const isComplete = Object.values(elapsed).every((value) => value !== null);
    if (isComplete || performance.now() - sinceMs > PHASE_TIMEOUT_MS) return elapsed;
    await sleep(100);
  }
}

function clustersYaml(
  services: Readonly<Record<Kind, readonly FaultyService[]>>,
  ports: Readonly<Record<Kind, number>>,
): string {
  const nodes = (kind: Kind): string =>
    services[kind].map(({ port }) => `{addr: "127.0.0.1:${port}"}`).join(", ");
  const checks = {
    http: "{type: http, url: /, every: 1s, timeout: 1s}",
    redis: '{type: basic, every: 1s, timeout: 1s, commands: [["PING"]]}',
  };
  const cluster = (kind: Kind): string => `  ${kind}:
    type: ${kind}
    nodes: [${nodes(kind)}]
    health_checks: [${checks[kind]}]
    # Dozens of faults in a row would count as flapping, and recoveries would be delayed.
    policy: {damping: false}
    triggers: [{on: [active], do: [{type: shell, commands: ["true"]}]}]
`;
  return `clusters:
${KINDS.map(cluster).join("")}balancers:
  front:
    type: haproxy
    clusters: [${KINDS.join(", ")}]
    mode: file
    path: FOLDER/ours.cfg
    frontends: {http: {bind: "127.0.0.1:${ports.http}"}, redis: {bind: "127.0.0.1:${ports.redis}"}}
    stats_socket: FOLDER/ours-stats.sock
    reload: {master: FOLDER/ours-master.sock}
    # No retries, so that every request to a dead server fails. No slow start for a recovered server.
    options: ["retries 0"]
    slow_start: 0
`;
}

function baselineConfig(
  services: Readonly<Record<Kind, readonly FaultyService[]>>,
  ports: Readonly<Record<Kind, number>>,
): string {
  const servers = (kind: Kind): string =>
    services[kind]
      .map(({ port }) => `  server s${port} 127.0.0.1:${port} check inter 1s fall 3 rise 2\n`)
      .join("");
  const listen = (kind: Kind, lines: readonly string[]): string =>
    `listen ${kind}\n  bind 127.0.0.1:${ports[kind]}\n${lines.map((line) => `  ${line}\n`).join("")}${servers(kind)}`;
  return `global
defaults
  timeout connect 5s
  timeout client 1m
  timeout server 1m
  timeout check 1s
  retries 0
  balance roundrobin
${listen("http", ["mode http", "option httpchk GET /"])}${listen("redis", ["mode tcp", "option redis-check"])}`;
}

function report(trials: readonly Trial[]): void {
  const rows = KINDS.flatMap((kind) =>
    SELECTED_FAULTS.flatMap((fault) =>
      (["away", "back"] as const).flatMap((way) =>
        (Object.keys(PHASE_NAMES) as (keyof Phases)[]).map((phase) => {
          const all = trials
            .filter((trial) => trial.kind === kind && trial.fault === fault)
            .map((trial) => trial[way][phase]);
          const values = all.filter((value) => value !== null);
          return {
            kind,
            fault,
            way,
            phase,
            p50Ms: rounded(percentile(values, 0.5), 0),
            p99Ms: rounded(percentile(values, 0.99), 0),
            missing: all.length - values.length,
            trials: all.length,
          };
        }),
      ),
    ),
  );
  if (isJson) {
    process.stdout.write(
      `${JSON.stringify({ trials: numbers.trials, loads, figures: rows, each: trials }, null, 2)}\n`,
    );
    return;
  }
  process.stdout.write(
    textTable(
      ["service  fault  direction", "phase", "p50 ms", "p99 ms", "missing"],
      rows.map(({ kind, fault, way, phase, p50Ms, p99Ms, missing }) => [
        `${kind}  ${fault}  ${way === "away" ? "failure" : "recovery"}`,
        PHASE_NAMES[phase],
        String(p50Ms),
        String(p99Ms),
        String(missing),
      ]),
    ),
  );
  process.stdout.write(
    `${numbers.trials} trials each; checks every 1 s, timeout 1 s; load before and after ${loads.join(" and ")}\n`,
  );
}
