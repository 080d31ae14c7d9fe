/**
 * Shows that the simulation can see: puts bugs into a copy of the tree, one at a time, and runs the scenarios and seeds until
 * one notices. A line for each: node --import tsx test/simulation/failover/mutants-program.ts
 * Exit 1 when one survives. MUTANT_SEEDS: seeds to try, default 300.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { inCopy, output, ROOT } from "../in-copy.js";

const CHANGES = "coordinator/failover/primary-changes.ts";
const GUARD = "agent/guard/redis-guard.ts";

const MUTANTS: readonly (readonly [name: string, file: string, from: string, to: string])[] = [
  ["an agent ignores when a lease ends", GUARD, "if (nowMs < this.#leaseUntilMs) return", "return"],
  ["a fence that was refused is forgotten", GUARD, "if (this.#owed !== null) return", "if (false) return"],
  [
    "a server that has started gives its data away",
    "agent/guard/guarded-redis.ts",
    `tell("KILL", "TYPE", "replica")`,
    "null",
  ],
  [
    "nobody waits for the end of a lease",
    "coordinator/failover/leases.ts",
    "await this.#until(node, overMs - nowMs,",
    "await this.#until(node, 0 * overMs,",
  ],
  [
    "a primary that takes no writes is granted them",
    "coordinator/failover/leases.ts",
    `if (holder === node.addr && state !== "unable") continue;`,
    "",
  ],
  [
    "whoever has the least takes over",
    "coordinator/failover/choose.ts",
    `candidates.find(({ addr }) => judgeCandidate(addr, counted).kind === "possible")`,
    "candidates.at(-1)",
  ],
  [
    "a failover is taken up without a look at the candidate",
    CHANGES,
    `if (choice.kind === "refused") return choice.problem;`,
    "",
  ],
  ["who hangs up is taken for gone", "checks/redis/redis-server.ts", "HANG_UPS_MAX = 2", "HANG_UPS_MAX = 0"],
  ["nobody is fenced before another one leads", CHANGES, "if (guarded.length > 0) {", "if (false) {"],
  [
    "a failover that was broken off is left at that",
    "coordinator/failover/conductor.ts",
    "if (await this.#changes.finish(open, servers))",
    "if (open === undefined)",
  ],
];
const SEEDS = process.env["MUTANT_SEEDS"] ?? "300";
const SCENARIOS = ["--test", "--test-reporter=tap", "test/simulation/failover/scenarios.test.ts"];

for (const [name, file, from, to] of MUTANTS) {
  const [before = "", after, ...more] = readFileSync(join(ROOT, file), "utf8").split(from);
  if (after === undefined || more.length > 0) throw new Error(`"${from}" is not in ${file} exactly once`);
  const found = await inCopy({ file, text: before + to + after }, hunt);
  process.stdout.write(`${found === null ? "survived" : "caught  "}  ${name}  ${found ?? ""}\n`);
  if (found === null) process.exitCode = 1;
}

async function hunt(folder: string): Promise<string | null> {
  const failed = /^not ok \d+ - (.*)$/m.exec(await output(folder, SCENARIOS))?.[1];
  if (failed !== undefined) return `scenario: ${failed}`;
  const [line = ""] = (
    await output(folder, ["test/simulation/failover/hunt-program.ts", "1", SEEDS, "1"])
  ).split("\n");
  const { found, seed } = JSON.parse(line) as { readonly found?: string; readonly seed?: number };
  return found === undefined ? null : `seed ${seed}: ${found}`;
}
