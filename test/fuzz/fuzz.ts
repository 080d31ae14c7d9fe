/**
 * Talks to the real programs through every entrance at once, with messages that are almost right, and watches them: they
 * live, no turn of theirs takes long, their memory does not grow, and afterwards they tell the truth.
 */
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { until } from "../support/until.js";
import { Chance } from "./chance.js";
import type { Entrance, OpenEntrance } from "./entrance.js";
import { openAgents } from "./entrances/agent.js";
import { openConfigurations } from "./entrances/configuration.js";
import { openDiscovery } from "./entrances/discovery.js";
import { openHttp } from "./entrances/http.js";
import { openJoins } from "./entrances/join.js";
import { openRaw } from "./entrances/raw.js";
import { openReceivers } from "./entrances/receivers.js";
import { openSentinel } from "./entrances/sentinel.js";
import { openEnvoys, openMembers, openOperators } from "./entrances/services.js";
import { startTarget } from "./target.js";
import type { Target } from "./target.js";
import { usageOf } from "./watched.js";
import type { Usage } from "./watched.js";

const ENTRANCES: readonly OpenEntrance[] = [
  ...[openAgents, openMembers, openEnvoys, openOperators],
  ...[openHttp, openSentinel, openConfigurations, openRaw, openDiscovery, openJoins, openReceivers],
];

export type FuzzOptions = {
  /** Of the first conversation at every entrance; the next one has the next number. */
  readonly seed: number;
  readonly durationMs: number;
  /** Names of entrances; empty: all. */
  readonly only: readonly string[];
  /** Processor time of one turn, beyond which it is a finding. */
  readonly longestTurnMs: number;
  readonly onLook: (line: string) => void;
};

export type FuzzReport = {
  /** What should not have happened, with the seeds under which it did. */
  readonly findings: readonly string[];
  /** By entrance. */
  readonly conversations: ReadonlyMap<string, number>;
  /** By program, oldest first. */
  readonly usage: ReadonlyMap<string, readonly Usage[]>;
};

/** What is asked of a coordinator. */
export const LONGEST_TURN_MS = 100;
/** Conversations at one time at each entrance. */
const LANES = 4;
const LOOKS = 12;
const LOOK_EVERY_MAX_MS = 10_000;

export async function fuzz(t: Pick<TestContext, "after">, options: FuzzOptions): Promise<FuzzReport> {
  const { seed, durationMs, only, longestTurnMs, onLook } = options;
  const target = await startTarget(t, seed);
  const entrances = (await Promise.all(ENTRANCES.map((open) => open(target)))).filter(
    ({ name }) => only.length === 0 || only.includes(name),
  );
  const findings: string[] = [];
  const usage = new Map<string, Usage[]>([...target.pids.keys()].map((name) => [name, []]));
  const next = new Map(entrances.map(({ name }) => [name, seed]));
  const deadlineMs = performance.now() + durationMs;
  let isOver = (): boolean => performance.now() >= deadlineMs || findings.length > 20;
  // The start is no part of it.
  for (const pid of target.pids.values()) await usageOf(pid, target.watchFolder);

  const talks = Array.from({ length: LANES }, () => entrances)
    .flat()
    .map(async (entrance) => {
      while (!isOver()) {
        const number = next.get(entrance.name) ?? seed;
        next.set(entrance.name, number + 1);
        await talk(entrance, number, findings);
      }
    });
  let before = new Map(next);
  let told = 0;
  while (!isOver()) {
    await delay(Math.min(durationMs / LOOKS, LOOK_EVERY_MAX_MS));
    const since = [...before].map(([name, from]) => `${name} ${from} to ${next.get(name)}`).join(", ");
    before = new Map(next);
    for (const [name, pid] of target.pids) {
      const found = await usageOf(pid, target.watchFolder).catch(() => null);
      if (found === null) {
        isOver = () => true;
        findings.push(
          `${name} is gone after ${since}:\n${target.programs.get(name)?.text().slice(-4_000) ?? ""}`,
        );
      } else {
        usage.get(name)?.push(found);
        if (found.longestTurnMs > longestTurnMs)
          findings.push(
            [
              `${name}: a turn of ${Math.round(found.longestTurnMs)} ms within ${since}`,
              ...found.stacks,
            ].join("\n  "),
          );
      }
    }
    onLook([describe(usage), ...findings.slice(told)].join("\n"));
    told = findings.length;
  }
  await Promise.all(talks);
  for (const { close } of entrances) close();
  findings.push(...growthOf(usage), ...(await whatIsWrongAfter(target)));
  const conversations = new Map([...next].map(([name, number]) => [name, number - seed]));
  return { findings, conversations, usage };
}

async function talk({ name, talk: say }: Entrance, number: number, findings: string[]): Promise<void> {
  try {
    await say(new Chance(number));
  } catch (thrown) {
    findings.push(`${name} ${number}: ${String(thrown)}`);
  }
}

/** Histories fill at first. After the middle, the least that a program holds is no more than the most until then, and a fifth. */
function growthOf(usage: FuzzReport["usage"]): readonly string[] {
  return [...usage].flatMap(([name, seen]) => {
    const held = seen.map(({ heldBytes }) => heldBytes);
    const middle = Math.floor(held.length / 2);
    const [before, after] = [Math.max(...held.slice(0, middle)), Math.min(...held.slice(middle))];
    return middle > 0 && after > 1.2 * before ? [`${name} grows: ${held.join(", ")} bytes`] : [];
  });
}

function describe(usage: FuzzReport["usage"]): string {
  return [...usage]
    .map(([name, seen]) => {
      const { longestTurnMs = 0, heldBytes = 0, rssBytes = 0 } = seen.at(-1) ?? {};
      return `${name}: ${Math.round(longestTurnMs)} ms, ${Math.round(heldBytes / 1e6)} of ${Math.round(rssBytes / 1e6)} MB`;
    })
    .join("; ");
}

/** They wrote nothing but their log, and still know how things stand. */
async function whatIsWrongAfter({
  tier,
  programs,
  well,
  members,
  played,
}: Target): Promise<readonly string[]> {
  const wrong = [...programs].flatMap(([name, { text, events }]) => [
    ...(text() === "" ? [] : [`${name} wrote: ${text().slice(0, 4_000)}`]),
    // It was so when they began, and one of them was taken away.
    ...events
      .filter(
        ({ level, event }) => (level === "error" && event !== "tier.no_leader") || event === "worker.lost",
      )
      .map((line) => `${name}: ${JSON.stringify(line).slice(0, 2_000)}`),
  ]);
  const ask = async (
    what: string,
    args: readonly string[],
    isTrue: (out: string) => boolean,
  ): Promise<void> => {
    for (const { id } of members) {
      let last = "";
      const look = async (): Promise<boolean> => {
        const { out, err } = await tier.ask(id, ...args);
        last = `${out}${err}`;
        return isTrue(out);
      };
      await until(look, "").catch(() => void wrong.push(`${id} does not say ${what}, but ${last}`));
    }
  };
  await ask("that the well node is healthy", ["nodes", "get", "well", well], (out) =>
    out.includes("healthy"),
  );
  await ask("who is missing", ["status"], (out) => new RegExp(`${played}.* (missing|unreachable)`).test(out));
  return wrong;
}
