/**
 * Compares three clusterduck Raft members with three etcd members: write latency, throughput, and how long writes are
 * unavailable after the leader is killed or stopped. Both use loopback, the same disk and the same gRPC library.
 * Run: node --import tsx test/bench/raft.ts [--seconds 3] [--trials 15] [--rounds 5] [--brief 1] [--baseline CHECKOUT] [--json].
 * `--brief 1` measures only one client and SIGTERM. Those rows include the floor that Node.js allows. Needs etcd.
 */
import { RaftTier } from "../support/raft-tier.js";
import { bundleProgram } from "./support/bundle-program.js";
import { EtcdTier } from "../support/etcd-tier.js";
import { loadAverage, usageOfAll } from "./support/process-usage.js";
import { median, percentile, readComparison, rounded, textTable } from "./support/figures.js";

const { numbers, isJson, builds } = readComparison(process.argv.slice(2), {
  seconds: 3,
  trials: 15,
  rounds: 5,
  brief: 0,
});
const isBrief = numbers.brief !== 0;
const VALUE = "x".repeat(256);
const DEFAULT_TIMING = { heartbeatMs: 100, electionMs: 1_000 };
const FAST_TIMING = { heartbeatMs: 10, electionMs: 100 };
/** After a fault, each surviving member is sent a write at this interval. */
const PROBE_EVERY_MS = 10;
const PROBE_TIMEOUT_MS = 300;

type Timing = typeof DEFAULT_TIMING;
type Target = { put(key: string, value: string, timeoutMs?: number): Promise<unknown> };
type Member = Target & {
  readonly pid: number | null;
  readonly isRunning: boolean;
  kill(name: "SIGKILL" | "SIGTERM"): Promise<void>;
  start(): void | Promise<void>;
};
type Tier = { readonly members: readonly Member[]; leader(): Promise<Member>; close(): Promise<void> };
type Subject = { readonly name: string; readonly start: (timing: Timing) => Promise<Tier> };

const OURS = await Promise.all(
  builds.map(async (build) =>
    nodeSubject(build.name, await bundleProgram("test/support/raft-member-program.ts", build)),
  ),
);
const FLOOR = nodeSubject("Node floor", await bundleProgram("test/bench/support/raft-floor-program.ts"));
const SUBJECTS: readonly Subject[] = [
  ...OURS,
  { name: "etcd", start: (timing) => EtcdTier.start(timing) },
  FLOOR,
];

const figures = new Map<string, Map<string, number[]>>();

await measureLoad();
if (!isBrief) {
  for (const subject of OURS) await measureInProcess(subject.name, await subject.start(DEFAULT_TIMING));
  await measureFailover("SIGKILL to next write, default timing, ms", "SIGKILL", DEFAULT_TIMING);
  await measureFailover("SIGKILL to next write, 10/100 ms, ms", "SIGKILL", FAST_TIMING);
}
await measureFailover("SIGTERM to next write, default timing, ms", "SIGTERM", DEFAULT_TIMING);
report();

function nodeSubject(name: string, program: string) {
  const start = (timing: Timing) =>
    RaftTier.start({ size: 3, snapshotEntries: 10_000, program: [program], ...timing });
  return { name, start };
}

async function measureLoad(): Promise<void> {
  const tiers = await Promise.all(
    SUBJECTS.map(async ({ name, start }) => ({ name, tier: await start(DEFAULT_TIMING) })),
  );
  // Warm up both systems and the client.
  for (const { tier } of tiers) {
    for (const clients of [512, 1, 1]) await runLoad(await tier.leader(), clients);
  }
  for (let round = 0; round < numbers.rounds; round++) {
    for (const clients of isBrief ? [1] : [1, 64, 512]) {
      for (const { name, tier } of tiers) {
        // The floor does not batch writes.
        if (name === FLOOR.name && clients > 1) continue;
        const cpuBeforeMs = cpuMsOf(tier);
        const { rate, latenciesMs, writes } = await runLoad(await tier.leader(), clients);
        record(`${clients} clients, writes/s`, name, rate);
        record(`${clients} clients, p50 ms`, name, median(latenciesMs));
        record(`${clients} clients, p99 ms`, name, percentile(latenciesMs, 0.99));
        // Unlike latency and throughput, CPU time hardly depends on other load on the machine.
        record(
          `${clients} clients, CPU of the members, µs/write`,
          name,
          ((cpuMsOf(tier) - cpuBeforeMs) / writes) * 1_000,
        );
      }
    }
  }
  for (const { tier } of tiers) await tier.close();
}

/**
 * Measures writes the way coordinators make them: from inside the leader's process, or from inside a follower that
 * forwards them over the Raft stream. etcd's clients have only the unary call, which costs more than the write itself.
 */
async function measureInProcess(name: string, tier: RaftTier): Promise<void> {
  const leader = await tier.leader();
  const follower = tier.members.find((member) => member !== leader) ?? leader;
  const places = [
    ["the leader", leader],
    ["a follower", follower],
  ] as const;
  const valueBytes = VALUE.length;
  for (const [, member] of places) await member.load({ callers: 64, seconds: 3, valueBytes });
  for (let round = 0; round < numbers.rounds; round++) {
    for (const callers of [1, 64, 512]) {
      for (const [place, member] of places) {
        const { seconds } = numbers;
        const { writes, latenciesMs } = await member.load({ callers, seconds, valueBytes });
        record(`${callers} callers inside ${place}, writes/s`, name, writes / seconds);
        record(`${callers} callers inside ${place}, p50 ms`, name, median(latenciesMs));
      }
    }
  }
  await tier.close();
}

function cpuMsOf(tier: Tier): number {
  return usageOfAll(tier.members.flatMap(({ pid }) => pid ?? [])).cpuMs;
}

type LoadResult = { readonly rate: number; readonly latenciesMs: readonly number[]; readonly writes: number };

async function runLoad(target: Target, clients: number): Promise<LoadResult> {
  let writes = 0;
  const latenciesMs: number[] = [];
  const warmUpMs = 500;
  const beganAtMs = performance.now();
  const endsAtMs = beganAtMs + warmUpMs + numbers.seconds * 1_000;
  const client = async (id: number): Promise<void> => {
    for (let turn = 0; performance.now() < endsAtMs; turn++) {
      const startedAtMs = performance.now();
      await target.put(`key-${id}-${turn % 100}`, VALUE, 10_000);
      writes++;
      if (startedAtMs - beganAtMs > warmUpMs) latenciesMs.push(performance.now() - startedAtMs);
    }
  };
  await Promise.all(Array.from({ length: clients }, (_, id) => client(id)));
  return { rate: latenciesMs.length / numbers.seconds, latenciesMs, writes };
}

async function measureFailover(label: string, signal: "SIGKILL" | "SIGTERM", timing: Timing): Promise<void> {
  const subjects = SUBJECTS.filter((subject) => subject !== FLOOR || signal === "SIGTERM");
  const tiers = await Promise.all(
    subjects.map(async ({ name, start }) => ({ name, tier: await start(timing) })),
  );
  for (let trial = 0; trial < numbers.trials; trial++) {
    for (const { name, tier } of tiers) record(label, name, await failover(tier, signal));
  }
  for (const { tier } of tiers) await tier.close();
}

/** Milliseconds from the signal until any member accepts a write that was sent after it. */
async function failover(tier: Tier, signal: "SIGKILL" | "SIGTERM"): Promise<number> {
  const leader = await tier.leader();
  const others = tier.members.filter((member) => member !== leader && member.isRunning);
  await leader.put("before", VALUE, 10_000);
  // Confirm that every member responds, then inject the fault at a random point of the timers.
  for (const other of others) await other.put("before", VALUE, 10_000);
  await sleep(Math.random() * 300);
  const beganAtMs = performance.now();
  const exited = leader.kill(signal);
  const tookMs = await Promise.any(others.map((other) => firstWrite(other, beganAtMs)));
  await exited;
  await leader.start();
  await sleep(1_500);
  return tookMs;
}

async function firstWrite(target: Target, beganAtMs: number): Promise<number> {
  let hasSucceeded = false;
  return new Promise((resolve) => {
    const probe = async (): Promise<void> => {
      while (!hasSucceeded) {
        // Probes overlap, because a write that was sent too early may hang until its timeout.
        void target.put("probe", VALUE, PROBE_TIMEOUT_MS).then(
          () => {
            hasSucceeded = true;
            resolve(performance.now() - beganAtMs);
          },
          () => undefined,
        );
        await sleep(PROBE_EVERY_MS);
      }
    };
    void probe();
  });
}

function record(label: string, subject: string, value: number): void {
  const bySubject = figures.get(label) ?? new Map<string, number[]>();
  figures.set(label, bySubject);
  bySubject.set(subject, [...(bySubject.get(subject) ?? []), value]);
  if (!isJson) process.stderr.write(`${label}: ${subject} ${rounded(value)}\n`);
}

function report(): void {
  if (isJson) {
    const plain = Object.fromEntries(
      [...figures].map(([label, values]) => [label, Object.fromEntries(values)]),
    );
    process.stdout.write(`${JSON.stringify(plain, null, 2)}\n`);
    return;
  }
  const rows = [...figures].map(([label, values]) => [
    label,
    ...SUBJECTS.map(({ name }) => {
      const all = values.get(name);
      if (all === undefined) return "";
      return `${rounded(median(all), median(all) < 10 ? 2 : 1)} (${rounded(Math.min(...all))} to ${rounded(Math.max(...all))})`;
    }),
  ]);
  process.stdout.write(`Load average ${loadAverage()}\n`);
  process.stdout.write(textTable(["median (min to max)", ...SUBJECTS.map(({ name }) => name)], rows));
}

function sleep(durationMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, durationMs));
}
