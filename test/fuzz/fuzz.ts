/**
 * Sends almost valid messages to all interfaces of the real programs concurrently. Checks that the programs stay alive,
 * never block the event loop for long, do not leak memory, and still report the correct state afterwards.
 */
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { until } from "../support/until.js";
import { Chance } from "./chance.js";
import type { FuzzInterface, OpenInterface } from "./fuzz-interface.js";
import { openAgents } from "./interfaces/agent.js";
import { openConfigurations } from "./interfaces/configuration.js";
import { openDiscovery } from "./interfaces/discovery.js";
import { openHttp } from "./interfaces/http.js";
import { openJoins } from "./interfaces/join.js";
import { openRaw } from "./interfaces/raw.js";
import { openReceivers } from "./interfaces/receivers.js";
import { openSentinel } from "./interfaces/sentinel.js";
import { openEnvoys, openMembers, openOperators } from "./interfaces/grpc-services.js";
import { startFuzzTarget } from "./target.js";
import type { FuzzTarget } from "./target.js";
import { readResourceUsage } from "./resource-usage.js";
import type { ResourceUsage } from "./resource-usage.js";

const INTERFACES: readonly OpenInterface[] = [
  openAgents,
  openMembers,
  openEnvoys,
  openOperators,
  openHttp,
  openSentinel,
  openConfigurations,
  openRaw,
  openDiscovery,
  openJoins,
  openReceivers,
];

export type FuzzOptions = {
  /** The seed of the first conversation on each interface. Each later conversation uses the next number. */
  readonly seed: number;
  readonly durationMs: number;
  /** Names of the interfaces to fuzz. Empty means all. */
  readonly only: readonly string[];
  /** Whether long event loop turns are findings. They depend on the machine's speed. */
  readonly checksSpeed: boolean;
  readonly onProgress: (line: string) => void;
};

export type FuzzReport = {
  /** The problems found, each with the seeds that reproduce it. */
  readonly findings: readonly string[];
  /** Number of conversations by interface. */
  readonly conversations: ReadonlyMap<string, number>;
  /** Resource usage samples by program, oldest first. */
  readonly usage: ReadonlyMap<string, readonly ResourceUsage[]>;
};

/** The CPU time that one event loop turn may use. */
const LONGEST_TURN_MS = 100;
/** Concurrent conversations on each interface. */
const LANES = 4;
const SAMPLES = 12;
const SAMPLE_INTERVAL_MAX_MS = 10_000;

export async function fuzz(t: Pick<TestContext, "after">, options: FuzzOptions): Promise<FuzzReport> {
  const { seed, durationMs, only, checksSpeed, onProgress } = options;
  const target = await startFuzzTarget(t, seed);
  const interfaces = (await Promise.all(INTERFACES.map((open) => open(target)))).filter(
    ({ name }) => only.length === 0 || only.includes(name),
  );
  const findings: string[] = [];
  const usage = new Map<string, ResourceUsage[]>([...target.pids.keys()].map((name) => [name, []]));
  const next = new Map(interfaces.map(({ name }) => [name, seed]));
  const deadlineMs = performance.now() + durationMs;
  let isOver = (): boolean => performance.now() >= deadlineMs || findings.length > 20;
  // Discard the first sample, which covers startup.
  for (const pid of target.pids.values()) await readResourceUsage(pid, target.watchFolder);

  const workers = Array.from({ length: LANES }, () => interfaces)
    .flat()
    .map(async (fuzzed) => {
      while (!isOver()) {
        const number = next.get(fuzzed.name) ?? seed;
        next.set(fuzzed.name, number + 1);
        await runConversation(fuzzed, number, findings);
      }
    });
  let before = new Map(next);
  let reportedCount = 0;
  while (!isOver()) {
    await delay(Math.min(durationMs / SAMPLES, SAMPLE_INTERVAL_MAX_MS));
    const since = [...before].map(([name, from]) => `${name} ${from} to ${next.get(name)}`).join(", ");
    before = new Map(next);
    for (const [name, pid] of target.pids) {
      const sample = await readResourceUsage(pid, target.watchFolder).catch(() => null);
      if (sample === null) {
        isOver = () => true;
        findings.push(
          `${name} is gone after ${since}:\n${target.programs.get(name)?.text().slice(-4_000) ?? ""}`,
        );
      } else {
        usage.get(name)?.push(sample);
        if (checksSpeed && sample.longestTurnMs > LONGEST_TURN_MS)
          findings.push(
            [
              `${name}: a turn of ${Math.round(sample.longestTurnMs)} ms within ${since}`,
              ...sample.stacks,
            ].join("\n  "),
          );
      }
    }
    onProgress([describe(usage), ...findings.slice(reportedCount)].join("\n"));
    reportedCount = findings.length;
  }
  await Promise.all(workers);
  for (const { close } of interfaces) close();
  findings.push(...findLeaks(usage));
  findings.push(...(await checkFinalState(target)));
  const conversations = new Map([...next].map(([name, number]) => [name, number - seed]));
  return { findings, conversations, usage };
}

async function runConversation(
  { name, converse: run }: FuzzInterface,
  number: number,
  findings: string[],
): Promise<void> {
  try {
    await run(new Chance(number));
  } catch (thrown) {
    findings.push(`${name} ${number}: ${String(thrown)}`);
  }
}

/**
 * Detects leaks. Bounded histories fill up at first, so memory counts as growing only if the minimum of the second half
 * of the run exceeds the maximum of the first half by 20%.
 */
function findLeaks(usage: FuzzReport["usage"]): readonly string[] {
  return [...usage].flatMap(([name, samples]) => {
    const held = samples.map(({ heldBytes }) => heldBytes);
    const middle = Math.floor(held.length / 2);
    const [before, after] = [Math.max(...held.slice(0, middle)), Math.min(...held.slice(middle))];
    return middle > 0 && after > 1.2 * before ? [`${name} grows: ${held.join(", ")} bytes`] : [];
  });
}

function describe(usage: FuzzReport["usage"]): string {
  return [...usage]
    .map(([name, samples]) => {
      const { longestTurnMs = 0, heldBytes = 0, rssBytes = 0 } = samples.at(-1) ?? {};
      return `${name}: ${Math.round(longestTurnMs)} ms, ${Math.round(heldBytes / 1e6)} of ${Math.round(rssBytes / 1e6)} MB`;
    })
    .join("; ");
}

/** Checks that the programs printed only log events, logged no errors, and still report the correct state. */
async function checkFinalState({
  tier,
  programs,
  healthyAddr,
  members,
  impersonatedId,
}: FuzzTarget): Promise<readonly string[]> {
  const problems = [...programs].flatMap(([name, { text, events }]) => [
    ...(text() === "" ? [] : [`${name} wrote: ${text().slice(0, 4_000)}`]),
    // `tier.no_leader` is expected at startup and when a member is stopped.
    ...events
      .filter(
        ({ level, event }) => (level === "error" && event !== "tier.no_leader") || event === "worker.lost",
      )
      .map((line) => `${name}: ${JSON.stringify(line).slice(0, 2_000)}`),
  ]);
  const expectOutput = async (
    what: string,
    args: readonly string[],
    isTrue: (out: string) => boolean,
  ): Promise<void> => {
    for (const { id } of members) {
      let last = "";
      const poll = async (): Promise<boolean> => {
        const { out, err } = await tier.ask(id, ...args);
        last = `${out}${err}`;
        return isTrue(out);
      };
      await until(poll, "").catch(() => void problems.push(`${id} does not say ${what}, but ${last}`));
    }
  };
  await expectOutput("that the well node is healthy", ["nodes", "get", "well", healthyAddr], (out) =>
    out.includes("healthy"),
  );
  await expectOutput("who is missing", ["status"], (out) =>
    new RegExp(`${impersonatedId}.* (missing|unreachable)`).test(out),
  );
  return problems;
}
