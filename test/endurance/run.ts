/** Runs the coordinators under load and injected faults, then checks durability and consistency. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { seededRandom } from "../support/seeded-random.js";
import { realDisk } from "../../coordinator/log/storage/disk.js";
import { readDirectory } from "../../coordinator/log/storage/read-directory.js";
import { checkLinearizability } from "../support/linearizability/checker.js";
import { formatHistory } from "../support/linearizability/history.js";
import { restoreMachine, savedState } from "../support/snapshots.js";
import { until } from "../support/until.js";
import { Clients, clustersFor } from "./clients.js";
import { memberIdsOf, startNamespaceTier } from "./namespace-tier.js";
import type { NamespaceMember, NamespaceTier } from "./namespace-tier.js";
import { injectFaults } from "./nemesis.js";
import type { NemesisFaultName } from "./nemesis.js";

export type EnduranceOptions = {
  readonly seed: number;
  /** How long faults are injected. Startup and recovery take additional time. */
  readonly durationMs: number;
  readonly log: (line: string) => void;
  /** Saves the history to this file as JSON lines. */
  readonly historyFile?: string | undefined;
  /** Saves the coordinators' logs in this folder, which must exist. */
  readonly logFolder?: string | undefined;
};

export type EnduranceReport = {
  readonly seed: number;
  readonly operations: number;
  readonly acknowledgedWrites: number;
  /** Number of injected faults of each kind. */
  readonly faults: Partial<Record<NemesisFaultName, number>>;
  readonly terms: number;
  /** The longest interval between two acknowledged writes of any clients. */
  readonly longestGapMs: number;
  /** Time from the last fault until every coordinator had accepted a write, and until all had caught up. */
  readonly takenByAllMs: number;
  readonly caughtUpMs: number;
  /** How often a member stopped accepting entries because its disk was full, and how often it refused to start. */
  readonly fullDisks: number;
  readonly refusedStarts: number;
  readonly snapshots: number;
  readonly comparedEntries: number;
  readonly failures: Readonly<Record<string, number>>;
};

/** The run found a violation. If the run completed, the message ends with the report. */
export class EnduranceFailure extends Error {
  override readonly name = "RunFailure";
}

const SIZE = 5;
const CLIENTS = 8;
const SNAPSHOT_ENTRIES = 400;
/** Time after the last fault within which every coordinator must accept a write. Catching up may take twice this. */
const HEALS_WITHIN_MS = 20_000;
const STARTS_WITHIN_MS = 60_000;

/** @throws RunFailure */
export async function runUnderFaults(options: EnduranceOptions): Promise<EnduranceReport> {
  const { seed, durationMs, log } = options;
  const random = seededRandom(seed);
  const smallDiskOf = memberIdsOf(SIZE)[Math.floor(random() * SIZE)] ?? "";
  const loadMs = durationMs + HEALS_WITHIN_MS;
  const clusters = clustersFor(loadMs);
  const tier = await startNamespaceTier({
    size: SIZE,
    clusters,
    smallDiskOf,
    snapshotEntries: SNAPSHOT_ENTRIES,
  });
  let clients: Clients | null = null;
  try {
    await waitUntilWritable(tier, STARTS_WITHIN_MS, "begin");
    clients = new Clients({ tier, count: CLIENTS, seed, durationMs: loadMs });
    const lanes = [seededRandom(seed + 1_000_003), seededRandom(seed + 2_000_003)] as const;
    const injected = await injectFaults({ tier, randoms: lanes, durationMs, log });
    await Promise.all(tier.members.map((member) => member.started(STARTS_WITHIN_MS)));
    const healedMs = performance.now();
    await waitUntilWritable(tier, HEALS_WITHIN_MS, "healed");
    const takenByAllMs = performance.now() - healedMs;
    await clients.end();
    const caughtUpMs = await waitUntilCaughtUp(tier, healedMs);
    if (options.historyFile !== undefined) writeFileSync(options.historyFile, formatHistory(clients.history));
    const problems = [
      ...tier.members.flatMap(({ unexpectedExits }) => unexpectedExits),
      ...(await lostNodes(tier, clients)),
      ...(await differingStates(tier)),
      ...linearizabilityProblems(clients, options),
    ];
    const terms = await termOf(tier);
    const codes = await Promise.all(tier.members.map((member) => member.stop()));
    if (codes.some((code) => code !== 0)) problems.push(`exit codes at the end: ${codes.join(", ")}`);
    const logs = await compareLogs(tier.members);
    problems.push(...logs.problems);
    const fullDisks = tier.onSmallDisk.count("raft.disk_full");
    const isFilled = injected.some(({ name, toMs }) => name === "fullDisk" && toMs < durationMs);
    if (isFilled && fullDisks === 0) problems.push("a full disk kept no member from taking entries");
    const { fromMs, toMs } = clients.longestGap;
    const report: EnduranceReport = {
      seed,
      operations: clients.history.length,
      acknowledgedWrites: clients.acknowledgedWrites,
      faults: counts(injected.map(({ name }) => name)),
      terms,
      longestGapMs: Math.round(toMs - fromMs),
      takenByAllMs: Math.round(takenByAllMs),
      caughtUpMs: Math.round(caughtUpMs),
      fullDisks,
      refusedStarts: tier.members.reduce((sum, { refusedStarts }) => sum + refusedStarts, 0),
      snapshots: logs.snapshots,
      comparedEntries: logs.compared,
      failures: Object.fromEntries([...clients.failures].sort()),
    };
    if (problems.length > 0)
      throw new EnduranceFailure(`${problems.join("\n\n")}\n${JSON.stringify(report)}`);
    return report;
  } finally {
    // After a failure the clients would keep running and prevent the process from exiting.
    await clients?.end().catch(() => undefined);
    const { logFolder } = options;
    if (logFolder !== undefined) {
      for (const member of tier.members) writeFileSync(join(logFolder, `${member.id}.log`), member.output());
    }
    await tier.close();
  }
}

/** Resolves when a write through each single coordinator has succeeded. */
async function waitUntilWritable(tier: NamespaceTier, withinMs: number, phase: string): Promise<void> {
  const deadlineMs = performance.now() + withinMs;
  await Promise.all(
    tier.members.map(async ({ id }) => {
      for (let attempt = 1; ; attempt++) {
        const client = tier.client([id]);
        try {
          const addr = `${phase}-${id}.example:80`;
          await client.control.addNode(
            { node: { cluster: "growing", addr }, isIdempotent: true },
            { timeoutMs: 5_000 },
          );
          return;
        } catch (thrown) {
          if (performance.now() > deadlineMs) {
            throw new EnduranceFailure(
              `${id} took no write within ${withinMs} ms (${phase}): ${String(thrown)}`,
            );
          }
          await delay(50);
        } finally {
          client.close();
        }
      }
    }),
  );
}

/** Waits until all members report the same applied index. Returns the time since `healedMs`. */
async function waitUntilCaughtUp(tier: NamespaceTier, healedMs: number): Promise<number> {
  for (;;) {
    const indexes = await Promise.all(tier.members.map(({ id }) => appliedIndexOf(tier, id)));
    if (new Set(indexes).size === 1 && indexes[0] !== null) return performance.now() - healedMs;
    if (performance.now() > healedMs + HEALS_WITHIN_MS * 2)
      throw new EnduranceFailure(`Coordinators have not caught up: ${indexes.join(", ")}`);
    await delay(100);
  }
}

async function appliedIndexOf(tier: NamespaceTier, id: string): Promise<bigint | null> {
  return queryMember(tier, id, async ({ control }) => {
    const status = await control.getStatus({}, { timeoutMs: 5_000 });
    return status.appliedIndex;
  });
}

async function termOf(tier: NamespaceTier): Promise<number> {
  const [first] = tier.members;
  const term = await queryMember(tier, first?.id ?? "", async ({ control }) => {
    const status = await control.getStatus({}, { timeoutMs: 5_000 });
    return status.term;
  });
  return Number(term ?? 0n);
}

/** Checks that every member lists every acknowledged node. */
async function lostNodes(tier: NamespaceTier, { addedNodes }: Clients): Promise<readonly string[]> {
  const lists = await Promise.all(
    tier.members.map(async ({ id }) => {
      const nodes = await queryMember(tier, id, ({ control }) =>
        control.listNodes({ cluster: "growing" }, { timeoutMs: 10_000 }).then((response) => response.nodes),
      );
      if (nodes === null) return [`${id} does not list its nodes`];
      const listed = new Set(nodes.map(({ addr }) => addr));
      const lost = [...addedNodes].filter((addr) => !listed.has(addr));
      return lost.length === 0 ? [] : [`${id} lacks acknowledged nodes: ${lost.join(", ")}`];
    }),
  );
  return lists.flat();
}

/** Checks that all members save identical snapshots at the same index. */
async function differingStates(tier: NamespaceTier): Promise<readonly string[]> {
  const save = () =>
    Promise.all(tier.members.map(async ({ id }) => ({ id, snapshot: await snapshotOf(tier, id) })));
  // The coordinators may still be logging leader changes and recovered members, so wait for equal indexes.
  const atOneIndex = async () => {
    const all = await save();
    return new Set(all.flatMap(({ snapshot }) => snapshot?.index ?? [])).size <= 1 && all;
  };
  const saved = await until(atOneIndex, "all save one index", HEALS_WITHIN_MS).catch(save);
  const [first] = saved;
  return saved.flatMap(({ id, snapshot }) => {
    if (snapshot === null) return [`${id} saves no snapshot`];
    if (first === undefined || first.snapshot === null) return [];
    const { index, state } = first.snapshot;
    if (snapshot.index !== index) return [`${id} saved index ${snapshot.index}, ${first.id} ${index}`];
    return snapshot.state === state
      ? []
      : [`${id} and ${first.id} differ at index ${index}: ${differenceOf(snapshot.state, state)}`];
  });
}

/** The first line in which two saved states differ. */
function differenceOf(one: string, other: string): string {
  const others = other.split("\n");
  const lines = one.split("\n");
  const at = lines.findIndex((line, number) => line !== others[number]);
  return `line ${at + 1}: ${lines[at]?.slice(0, 500)}\n${others[at]?.slice(0, 500)}`;
}

async function snapshotOf(
  tier: NamespaceTier,
  id: string,
): Promise<{ readonly index: number; readonly state: string } | null> {
  return queryMember(
    tier,
    id,
    async ({ control }) => {
      const state = await savedState(control);
      return { index: restoreMachine(state).view.index, state: Buffer.from(state).toString() };
    },
    true,
  );
}

function linearizabilityProblems(clients: Clients, { seed }: EnduranceOptions): readonly string[] {
  const result = checkLinearizability(clients.history, { maxSteps: 20_000_000 });
  if (result.kind === "linearizable") return [];
  const key = "key" in result ? result.key : "";
  const file = `/tmp/duck-history-${seed}.jsonl`;
  writeFileSync(file, formatHistory(clients.history.filter((operation) => operation.key === key)));
  return [`${result.kind}: ${JSON.stringify(result).slice(-2_000)}\nthe history of "${key}" is in ${file}`];
}

/** Checks that committed entries with the same index are identical on all disks. */
async function compareLogs(members: readonly NamespaceMember[]): Promise<{
  readonly problems: readonly string[];
  readonly compared: number;
  readonly snapshots: number;
}> {
  const problems: string[] = [];
  const known = new Map<number, { readonly id: string; readonly text: string }>();
  let compared = 0;
  let snapshots = 0;
  for (const { id, dataDir } of members) {
    const { replay, snapshots: files } = await readDirectory(realDisk, dataDir);
    snapshots += files.length;
    if (replay.damage !== null) problems.push(`${id}: ${JSON.stringify(replay.damage)}`);
    for (const { index, term, kind, payload } of replay.entries) {
      if (index > replay.hardState.commit) continue;
      const text = `${term} ${kind} ${Buffer.from(payload).toString("base64")}`;
      const other = known.get(index);
      if (other === undefined) {
        known.set(index, { id, text });
        continue;
      }
      compared++;
      if (other.text !== text) problems.push(`${id} and ${other.id} have different entries ${index}`);
    }
  }
  return { problems, compared, snapshots };
}

/** Sends a request to one member. Returns null if it fails. */
async function queryMember<T>(
  tier: NamespaceTier,
  id: string,
  request: (client: ReturnType<NamespaceTier["client"]>) => Promise<T>,
  isStale = false,
): Promise<T | null> {
  const client = tier.client([id], isStale);
  try {
    return await request(client);
  } catch {
    return null;
  } finally {
    client.close();
  }
}

function counts<T extends string>(names: readonly T[]): Partial<Record<T, number>> {
  const totals: Partial<Record<T, number>> = {};
  for (const name of [...names].sort()) totals[name] = (totals[name] ?? 0) + 1;
  return totals;
}
