/**
 * Measures the time from a fault to the committed decision, the finished trigger and the rerouting of traffic, and the
 * same for recovery. The rival is HAProxy with its built-in checks of the same servers.
 * Run `npm run build`, then: node --import tsx test/bench/detection.ts [--trials 30] [--kill 0] [--stop 0] [--refuse 0]
 * [--pause 0] [--baseline CHECKOUT] [--json]
 * `--kill 0` skips that fault. `--pause MS` suspends the agents for that long every 15 s, as a hypervisor or a fork may.
 * Every build manages its own HAProxy, and all see the same faults. Needs haproxy and redis-server.
 */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { readStatus } from "../../agent/status.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { EventLog } from "./support/event-log.js";
import { SERVICE_FAULTS, startRedisService, startWebService } from "./support/faulty-service.js";
import type { ServiceFault, FaultyService } from "./support/faulty-service.js";
import { median, percentile, readComparison, rounded, textTable } from "./support/figures.js";
import type { Build } from "./support/figures.js";
import { loadAverage } from "./support/process-usage.js";
import { startBenchTier } from "./support/tier.js";
import { Traffic } from "./support/traffic.js";

const { numbers, isJson, builds } = readComparison(process.argv.slice(2), {
  trials: 30,
  kill: 1,
  stop: 1,
  refuse: 1,
  pause: 0,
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
/** With these checks, a new leader acts on no timeout for this long. The trials begin afterwards. */
const WARM_UP_MS = 6_000;
const PAUSE_EVERY_MS = 15_000;

/** Milliseconds from the fault or the recovery to each phase; null if the phase was not reached. */
type Phases = {
  readonly cut: number | null;
  readonly trigger: number | null;
  readonly ours: number | null;
  readonly theirs: number | null;
};
type Trial = {
  readonly build: string;
  readonly kind: Kind;
  readonly fault: ServiceFault;
  /** The agent's observer overload level at the end of the fault. A higher level extends its timeouts. */
  readonly selfDoubt: number;
  readonly away: Phases;
  readonly back: Phases;
};

type ByKind<Value> = Readonly<Record<Kind, Value>>;

/** One build's coordinator and agent, with traffic through the HAProxy that they manage. */
type Side = {
  readonly build: string;
  readonly events: EventLog;
  readonly folder: string;
  readonly traffic: ByKind<Traffic>;
};

/** The servers of one type. `theirs` is the traffic through the HAProxy that checks them itself. */
type Lane = {
  readonly kind: Kind;
  readonly services: readonly FaultyService[];
  readonly sides: readonly Side[];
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
  const lanes = await setUp();
  const trials = (await Promise.all(lanes.map(runLane))).flat();
  loads.push(loadAverage());
  report(trials);
} finally {
  for (const closer of closers.reverse()) await closer();
}

/** Starts the servers, the proxies and the builds. Returns once every proxy reaches every server. */
async function setUp(): Promise<readonly Lane[]> {
  const services: Record<Kind, FaultyService[]> = { http: [], redis: [] };
  for (const kind of KINDS) {
    for (let at = 0; at < SERVERS; at++) {
      const service = await (kind === "http" ? startWebService() : startRedisService());
      services[kind].push(service);
      closers.push(() => service.stop());
    }
  }
  const sides: Side[] = [];
  for (const build of builds) sides.push(await startSide(build, services));
  const ports = { http: await freePort(), redis: await freePort() };
  await startProxy((sides[0] as Side).folder, "theirs", rivalConfig(services, ports));
  const theirs = startTraffic(ports);
  const lanes = KINDS.map((kind) => ({ kind, services: services[kind], sides, theirs: theirs[kind] }));
  await Promise.all([untilAllReachable(lanes), sleep(WARM_UP_MS)]);
  return lanes;
}

async function startSide(
  { name, checkout }: Build,
  services: ByKind<readonly FaultyService[]>,
): Promise<Side> {
  const ports = { http: await freePort(), redis: await freePort() };
  const { address, folder, startAgent, stop } = await startBenchTier(clustersYaml(services, ports), {
    checkout,
  });
  closers.push(stop);
  const events = new EventLog(address);
  closers.push(() => events.close());
  await startProxy(
    folder,
    "ours",
    `global\ndefaults\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\nfrontend f\n  mode http\n  bind unix@${folder}/start.sock\n  http-request return status 503\n`,
  );
  const { child } = await startAgent();
  if (numbers.pause > 0) {
    const timer = setInterval(() => {
      child.kill("SIGSTOP");
      setTimeout(() => child.kill("SIGCONT"), numbers.pause);
    }, PAUSE_EVERY_MS);
    closers.push(() => clearInterval(timer));
  }
  return { build: name, events, folder, traffic: startTraffic(ports) };
}

async function startProxy(folder: string, name: string, config: string): Promise<void> {
  const file = join(folder, `${name}.cfg`);
  await writeFile(file, config);
  const haproxy = await startHaproxy({ files: [file], masterSocket: join(folder, `${name}-master.sock`) });
  closers.push(() => haproxy.stop());
}

function startTraffic(ports: ByKind<number>): ByKind<Traffic> {
  const start = (kind: Kind): Traffic => {
    const traffic = new Traffic({ port: ports[kind], kind, everyMs: REQUEST_INTERVAL_MS });
    closers.push(() => traffic.close());
    return traffic;
  };
  return { http: start("http"), redis: start("redis") };
}

function trafficOf({ kind, sides, theirs }: Lane): readonly Traffic[] {
  return [...sides.map(({ traffic }) => traffic[kind]), theirs];
}

async function untilAllReachable(lanes: readonly Lane[]): Promise<void> {
  const deadlineMs = performance.now() + 60_000;
  for (const lane of lanes) {
    const { kind, services } = lane;
    for (const { port } of services) {
      while (trafficOf(lane).some((traffic) => traffic.reachesSince(port, 0) === null)) {
        if (performance.now() > deadlineMs) throw new Error(`No proxy reaches the ${kind} server at ${port}`);
        await sleep(50);
      }
    }
  }
}

async function runLane(lane: Lane): Promise<readonly Trial[]> {
  const trials: Trial[] = [];
  for (let round = 0; round < numbers.trials; round++) {
    for (const fault of SELECTED_FAULTS) {
      const service = lane.services[round % SERVERS] as FaultyService;
      // Inject the fault at a random point in the check interval.
      await sleep(1_000 + Math.random() * 1_000);
      for (const trial of await runTrial(lane, service, fault)) {
        trials.push(trial);
        process.stderr.write(`${JSON.stringify(trial)}\n`);
      }
    }
  }
  return trials;
}

/** Injects one fault and undoes it. Returns a result for each build. */
async function runTrial(lane: Lane, service: FaultyService, fault: ServiceFault): Promise<readonly Trial[]> {
  const { kind, sides, theirs } = lane;
  const { port } = service;
  const phasesOf = ({ events, traffic }: Side, sinceMs: number, isDown: boolean): Promise<Phases> => {
    const cut = (): number | null =>
      events.first(
        sinceMs,
        ({ type, addr, to }) =>
          type === "state" && addr === `127.0.0.1:${port}` && (to === "healthy") !== isDown,
      )?.atMs ?? null;
    const trigger = (): number | null =>
      events.first(cut() ?? Infinity, ({ type, cluster }) => type === "run.finished" && cluster === kind)
        ?.atMs ?? null;
    const moved = (through: Traffic): number | null =>
      isDown ? through.avoidsSince(port, sinceMs, ERROR_FREE_MS) : through.reachesSince(port, sinceMs);
    return waitForPhases(sinceMs, {
      cut,
      trigger,
      ours: () => moved(traffic[kind]),
      theirs: () => moved(theirs),
    });
  };

  for (const traffic of trafficOf(lane)) traffic.forget();
  const brokenMs = await service.injectFault(fault);
  const failures = await Promise.all(
    sides.map(async (side) => {
      const away = await phasesOf(side, brokenMs, true);
      const { selfDoubt } = await readStatus(join(side.folder, "agent"));
      return { side, selfDoubt: selfDoubt.level, away };
    }),
  );
  // The failure was noticed at a check, so an immediate recovery would always favor the same build's next check.
  await sleep(Math.random() * 1_000);
  const recoveredMs = await service.recover(fault);
  return Promise.all(
    failures.map(async ({ side, selfDoubt, away }) => {
      const back = await phasesOf(side, recoveredMs, false);
      return { build: side.build, kind, fault, selfDoubt, away, back };
    }),
  );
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

function rivalConfig(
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

function rowsOf(build: string, trials: readonly Trial[]) {
  return KINDS.flatMap((kind) =>
    SELECTED_FAULTS.flatMap((fault) =>
      (["away", "back"] as const).flatMap((way) =>
        (Object.keys(PHASE_NAMES) as (keyof Phases)[]).map((phase) => {
          const all = trials
            .filter((trial) => trial.build === build && trial.kind === kind && trial.fault === fault)
            .map((trial) => trial[way][phase]);
          const values = all.filter((value) => value !== null);
          return {
            build,
            kind,
            fault,
            way,
            phase,
            p50Ms: rounded(median(values), 0),
            worstMs: rounded(percentile(values, 1), 0),
            missing: all.length - values.length,
            trials: all.length,
          };
        }),
      ),
    ),
  );
}

function report(trials: readonly Trial[]): void {
  const rows = builds.flatMap(({ name }) => rowsOf(name, trials));
  if (isJson) {
    process.stdout.write(
      `${JSON.stringify({ trials: numbers.trials, loads, figures: rows, each: trials }, null, 2)}\n`,
    );
    return;
  }
  process.stdout.write(
    textTable(
      ["build  service  fault  direction", "phase", "p50 ms", "worst ms", "missing"],
      rows.map(({ build, kind, fault, way, phase, p50Ms, worstMs, missing }) => [
        `${build}  ${kind}  ${fault}  ${way === "away" ? "failure" : "recovery"}`,
        PHASE_NAMES[phase],
        String(p50Ms),
        String(worstMs),
        String(missing),
      ]),
    ),
  );
  process.stdout.write(
    `${numbers.trials} trials each; checks every 1 s, timeout 1 s; load before and after ${loads.join(" and ")}\n`,
  );
}
