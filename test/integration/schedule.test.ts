/** Tests the check scheduler against real processes and sockets: pauses, kills, restarts and a stalled observer. */
import assert from "node:assert/strict";
import { spawn, type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { afterEach, test } from "node:test";
import type { HealthCheck, CheckContext } from "../../agent/checks/check.js";
import { createSchedule, type ScheduleOptions } from "../../agent/checks/schedule/scheduler.js";
import { ProcessWatcher } from "../../agent/checks/schedule/processes/process-watcher.js";
import { createHostLoadSource } from "../../agent/checks/schedule/overload/host-load.js";
import { OVERLOAD_DEFAULTS } from "../../agent/checks/schedule/overload/overload.js";
import { systemClock } from "../../common/async/clock.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";
import { seededRandom } from "../support/seeded-random.js";
import { longTest } from "../support/effort.js";
import { VirtualClock } from "../support/virtual-clock.js";
import { fakeCheckConfig } from "../support/fake-service.js";
import { freePort } from "../support/free-port.js";
import { blockEventLoop } from "../support/stall.js";
import { until } from "../support/until.js";
import { socketPairCheck, openSocketPairs, type SocketPair } from "../support/socket-pairs.js";

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0).reverse()) cleanup();
});

/** An echo server. `process.argv[1]` is its port or socket path. It prints "ready" once it listens. */
const ECHO = `
  const net = require("node:net");
  const where = process.argv[1];
  net.createServer((s) => { s.on("error", () => {}); s.pipe(s); })
    .listen(where.startsWith("/") ? { path: where } : { port: Number(where), host: "127.0.0.1" }, () => console.log("ready"));
`;
/** Two cluster workers that share one listening socket. Prints "ready" and the workers' pids. */
const CLUSTER = `
  const cluster = require("node:cluster"), net = require("node:net");
  if (cluster.isPrimary) {
    const first = cluster.fork(), second = cluster.fork();
    let left = 2;
    cluster.on("listening", () => { if (--left === 0) console.log("ready " + first.process.pid + " " + second.process.pid); });
  } else net.createServer((s) => s.pipe(s)).listen(Number(process.argv[1]), "127.0.0.1");
`;

async function start(
  program: string,
  where: number | string,
): Promise<{ child: ChildProcess; words: string[] }> {
  const child = spawn(process.execPath, ["-e", program, String(where)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  cleanups.push(() => void child.kill("SIGKILL"));
  assert.ok(child.stdout !== null);
  const [line] = (await once(child.stdout, "data")) as [Buffer];
  return { child, words: line.toString().trim().split(" ") };
}

/** A check that writes a byte and reads it back. It keeps one connection, and opens more while a reply is overdue. */
function echoCheck({ address, onConnectionLost }: CheckContext): HealthCheck {
  const idle: Socket[] = [];
  const all = new Set<Socket>();
  let isClosed = false;
  return {
    run: (signal) =>
      new Promise<Observation>((resolve) => {
        const startedMs = performance.now();
        const latencyMs = (): number => performance.now() - startedMs;
        let isOver = false;
        const finish = (observation: Observation): void => {
          isOver = true;
          signal.removeEventListener("abort", onAbort);
          resolve(observation);
        };
        const socket = idle.pop() ?? connect(address.kind === "unix" ? { path: address.path } : address);
        const isNew = !all.has(socket);
        all.add(socket);
        const onAbort = (): void => void socket.destroy();
        signal.addEventListener("abort", onAbort);
        socket.removeAllListeners("close").removeAllListeners("data");
        if (isNew)
          socket.on("error", (error: NodeJS.ErrnoException) => {
            const reason = error.code === "ECONNREFUSED" || error.code === "ENOENT" ? "refused" : "reset";
            if (!isOver) finish({ outcome: "failed", reason, detail: error.message, latencyMs: latencyMs() });
          });
        socket.on("data", () => {
          idle.push(socket);
          if (!isOver) finish({ outcome: "passed", latencyMs: latencyMs() });
        });
        socket.on("close", () => {
          all.delete(socket);
          const place = idle.indexOf(socket);
          if (place !== -1) idle.splice(place, 1);
          if (!isOver)
            finish({ outcome: "failed", reason: "closed", detail: "closed", latencyMs: latencyMs() });
          else if (!isClosed) onConnectionLost();
        });
        socket.write(".");
      }),
    close: () => {
      isClosed = true;
      for (const socket of all) socket.destroy();
    },
  };
}

type Observed = { readonly report: ObservationReport; readonly atMs: number };

function watch(nodes: readonly ScheduledNode[], over: Partial<ScheduleOptions> = {}): Observed[] {
  const { clock = systemClock } = over;
  const seen: Observed[] = [];
  const schedule = createSchedule({
    clock,
    random: seededRandom(7),
    createCheck: echoCheck,
    execChecks: {},
    processWatcher: null,
    // Disable overload detection, so that other load on this machine does not extend the measured timeouts.
    hostLoadSource: null,
    onReports: (batch) => seen.push(...batch.map((report) => ({ report, atMs: clock.monotonicMs() }))),
    ...over,
  });
  cleanups.push(() => schedule.close());
  schedule.assign(nodes);
  return seen;
}

/** Uses real sockets and processes with virtual time, so that measurements do not depend on the machine's speed. */
function watchInVirtualTime(addr: string, over: Partial<ScheduleOptions> = {}) {
  const clock = new VirtualClock();
  const counts = { pending: 0, lost: 0 };
  const createCheck = (context: CheckContext): HealthCheck => {
    const onConnectionLost = (): void => {
      counts.lost += 1;
      context.onConnectionLost();
    };
    const check = echoCheck({ ...context, onConnectionLost });
    const run: HealthCheck["run"] = async (signal) => {
      counts.pending += 1;
      const observation = await check.run(signal);
      counts.pending -= 1;
      // Report no latency, because the scheduler waits longer for a service that is usually slow.
      return { ...observation, latencyMs: 0 };
    };
    return { ...check, run };
  };
  const seen = watch([nodeAt(addr)], { ...over, clock, createCheck });
  /** Advances the clock only while no check is waiting. Use it only while the service responds. */
  const advanceUntil = async (isDone: () => boolean, limitMs: number): Promise<void> => {
    for (let passedMs = 0; ; passedMs += 10) {
      await until(() => counts.pending === 0, "the service responds");
      if (isDone()) return;
      assert.ok(passedMs < limitMs, `not within ${limitMs} virtual ms`);
      await clock.advance(10);
    }
  };
  return { clock, seen, counts, advanceUntil };
}

function nodeAt(addr: string, over = {}): ScheduledNode {
  return { node: { cluster: "echo", addr }, epoch: 1, clusterType: "tcp", checks: [fakeCheckConfig(over)] };
}

/** Returns a process watcher that has found the process listening on `addr`. */
async function watcherFor(addr: string): Promise<ProcessWatcher> {
  const watcher = new ProcessWatcher({ scanGapMs: 50 });
  cleanups.push(() => watcher.close());
  watcher.watch([addr]);
  await until(() => watcher.evidence(addr).state === "running", `the process behind ${addr} is known`);
  return watcher;
}

const skip = process.platform !== "linux" && "needs /proc";

test("kill -9 is reported as a process exit shortly after the connection closes", { skip }, async () => {
  const port = await freePort();
  const { child } = await start(ECHO, port);
  const addr = `127.0.0.1:${port}`;
  const watcher = await watcherFor(addr);
  const { seen, counts, advanceUntil } = watchInVirtualTime(addr, { processWatcher: watcher });
  await advanceUntil(() => seen.length >= 1, 5_000);

  child.kill("SIGKILL");
  await Promise.all([once(child, "exit"), until(() => counts.lost > 0, "the connection closes")]);
  await advanceUntil(() => seen.some(({ report }) => report.hasProcessExited), 240);

  const exitReport = seen.find(({ report }) => report.hasProcessExited);
  assert.ok(exitReport?.report.observation.outcome === "failed");
  assert.match(exitReport.report.observation.detail, /process \d+ exited, and nothing is listening/);
});

test(
  "a restart by a supervisor withdraws the exit evidence, and the new process is then watched",
  { skip },
  async () => {
    const port = await freePort();
    const { child } = await start(ECHO, port);
    const addr = `127.0.0.1:${port}`;
    const watcher = await watcherFor(addr);
    child.kill("SIGKILL");
    await until(() => watcher.evidence(addr).state === "exited", "evidence of the exit");

    const second = await start(ECHO, port);
    assert.equal(watcher.evidence(addr).state, "running");
    watcher.rescan(addr);
    await until(
      () => watcher.evidence(addr).detail === `process ${second.child.pid} is running`,
      "the new process is known",
    );

    second.child.kill("SIGKILL");
    await until(() => watcher.evidence(addr).state === "exited", "evidence of the second exit");
  },
);

test("one worker's death is not an exit while other workers serve the port", { skip }, async () => {
  const port = await freePort();
  const { child, words } = await start(CLUSTER, port);
  const addr = `127.0.0.1:${port}`;
  const watcher = await watcherFor(addr);

  process.kill(Number(words[1]), "SIGKILL");
  await systemClock.sleep(50);
  assert.equal(watcher.evidence(addr).state, "running");

  process.kill(Number(words[2]), "SIGKILL");
  child.kill("SIGKILL");
  await until(() => watcher.evidence(addr).state === "exited", "all are gone");
});

test(
  "a live process that closes its port is not evidence of an exit, nor is a port that never had a listener",
  { skip },
  async () => {
    const port = await freePort();
    const server = createServer().listen(port, "127.0.0.1");
    await once(server, "listening");
    const addr = `127.0.0.1:${port}`;
    const watcher = await watcherFor(addr);

    server.close();
    await once(server, "close");

    assert.equal(watcher.evidence(addr).state, "running");
    assert.match(watcher.evidence(addr).detail, new RegExp(`process ${process.pid} is running`));
    assert.equal(watcher.evidence("127.0.0.1:1").state, "unknown");
    watcher.watch([addr, "192.0.2.1:80"]);
    await systemClock.sleep(200);
    assert.equal(watcher.evidence("192.0.2.1:80").state, "unknown");
  },
);

test("process exits are also detected behind Unix sockets", { skip }, async () => {
  const path = `/tmp/clusterduck-schedule-${process.pid}.sock`;
  const { child } = await start(ECHO, path);
  const watcher = await watcherFor(`unix:${path}`);

  child.kill("SIGKILL");

  await until(() => watcher.evidence(`unix:${path}`).state === "exited", "the exit");
});

test("a paused process has failed three times about 1.25 s after its first unanswered check", async () => {
  const port = await freePort();
  const { child } = await start(ECHO, port);
  const { clock, seen, advanceUntil } = watchInVirtualTime(`127.0.0.1:${port}`);
  await advanceUntil(() => seen.length >= 2, 5_000);
  assert.ok(seen.every(({ report }) => report.observation.outcome === "passed"));

  child.kill("SIGSTOP");
  const isThird = ({ report }: Observed): boolean =>
    report.observation.outcome === "failed" && report.consecutive === 3;
  await clock.advanceUntil(() => seen.some(isThird), 5_000, 10);
  child.kill("SIGCONT");
  await advanceUntil(() => seen.at(-1)?.report.observation.outcome === "passed", 5_000);

  const doubt = seen.find(({ report }) => report.isDoubt);
  assert.ok(doubt !== undefined);
  const firstMs = doubt.report.takenAtMs - doubt.report.observation.latencyMs;
  const tookMs = (seen.find(isThird)?.atMs ?? NaN) - firstMs;
  assert.ok(tookMs >= 1_240 && tookMs < 1_300, `${tookMs} ms`);
});

/** Overload detection would extend the timeouts beyond the stalls, and jitter would desynchronize the checks. */
const UNSTRETCHED = {
  random: () => 0.5,
  overloadRules: { ...OVERLOAD_DEFAULTS, loopDelayMs: Infinity },
} as const;

/** How late a timeout may fire: one slot of the timer wheel, plus a margin. */
const LATENESS_MS = 14;

const isSlow = ({ report: { observation } }: Observed): boolean =>
  observation.outcome === "passed" &&
  (observation.warnings ?? []).some((words) => words.startsWith("slow: the response took"));

longTest("an observer that stalls while 300 replies are waiting reports no timeout", async () => {
  const checks = Array.from({ length: 300 }, (_, index) =>
    fakeCheckConfig({ id: String(index), everyMs: 300, timeoutMs: 50, fall: 1 }),
  );
  const { lines, close } = await openSocketPairs(checks.length);
  cleanups.push(close);
  const requests: SocketPair[] = [];
  const probes = {
    aborted: 0,
    onAsked: (line: SocketPair) => {
      // Timers run after an immediate and before any I/O, so they find every timeout expired and every reply unread.
      if (requests.push(line) === 1)
        setImmediate(() => {
          for (const { far } of requests.splice(0)) far.write(".");
          blockEventLoop(50 + LATENESS_MS);
        });
    },
  };
  const seen = watch([{ ...nodeAt("127.0.0.1:1"), checks }], {
    ...UNSTRETCHED,
    createCheck: ({ config }) => socketPairCheck(lines[Number(config.id)] as SocketPair, "data", probes),
  });

  const passed = (): Observed[] => seen.filter(({ report }) => report.observation.outcome === "passed");
  await until(() => passed().length >= 1_500, "five rounds of replies");

  assert.equal(probes.aborted, 0, "replies that lay in their sockets were given up");
  assert.ok(seen.every(({ report }) => report.observation.outcome !== "failed"));
  const early = passed().filter((each) => !isSlow(each)).length;
  assert.equal(early, 0, `${early} of ${passed().length} replies were read before their timeout passed`);
});

test("a timeout that expires while another is being evaluated gets the same time to read its reply", async () => {
  const timeoutsMs = [50, 300];
  const { lines, close } = await openSocketPairs(timeoutsMs.length);
  cleanups.push(close);
  let requests = 0;
  const probes = {
    aborted: 0,
    onAsked: () => {
      if (++requests !== lines.length) return;
      const startedMs = performance.now();
      const answer = (index: number): void => {
        lines[index]?.far.end("the answer");
        blockEventLoop(startedMs + (timeoutsMs[index] ?? NaN) + LATENESS_MS - performance.now());
      };
      // The first timeout expires between the two immediates, and the second after them.
      setImmediate(() => {
        setImmediate(() => answer(1));
        answer(0);
      });
    },
  };
  const checks = timeoutsMs.map((timeoutMs, index) =>
    fakeCheckConfig({ id: String(index), timeoutMs, fall: 1 }),
  );
  let assignedMs: number | null = performance.now();
  const seen = watch([{ ...nodeAt("127.0.0.1:1"), checks }], {
    ...UNSTRETCHED,
    // Freeze the clock during the assignment, so that both checks start at the same time.
    clock: { ...systemClock, monotonicMs: () => assignedMs ?? performance.now() },
    createCheck: ({ config }) => socketPairCheck(lines[Number(config.id)] as SocketPair, "end", probes),
  });
  assignedMs = null;

  await until(() => seen.filter(isSlow).length + probes.aborted >= lines.length, "both replies");

  assert.equal(probes.aborted, 0, "a reply that lay in its socket was given up");
});

test("the loopback canary responds, and the overload source does not keep the process alive", async () => {
  const source = createHostLoadSource();
  cleanups.push(() => source.close());

  const samples: (number | null)[] = [];
  await until(() => {
    samples.push(source.sample().canaryMs);
    return samples.some((sample) => sample !== null && sample < 2_000);
  }, "an echo");

  assert.ok(source.sample().cpuPressure >= -1);
});
