/**
 * Mutation testing of the Raft simulation. Injects known bugs into a copy of the core, one at a time, and runs seeds
 * until one fails. Prints `caught` with the seed and the rule, or `survived`.
 * Usage: npm run mutants [-- WORD ...] runs the mutants whose names contain one of the words.
 * Exits with 1 if a mutant survives. MUTANT_SEEDS is the number of seeds to try (default 400).
 */
import { availableParallelism } from "node:os";
import { withMutatedTree, runNode, ROOT } from "../mutant-tree.js";
import type { MutatedSource } from "../mutant-tree.js";
import { mutate, MUTANTS } from "./mutants.js";
import type { Mutant } from "./mutants.js";
import type { RaftSimulationMode } from "./run.js";

const SCENARIOS = ["elections.test.ts", "replication.test.ts", "members.test.ts"];
const HUNT = "test/simulation/raft/hunt-program.ts";
const SEEDS = Number(process.env["MUTANT_SEEDS"] ?? "400");

const filters = process.argv.slice(2);
const chosen = MUTANTS.filter(
  ({ name }) => filters.length === 0 || filters.some((filter) => name.includes(filter)),
);
/** Both surviving and stale mutants fail the run, because neither shows that the bug is detected. */
const survivors: string[] = [];
const stale: string[] = [];
const queue = [...chosen];
await Promise.all(Array.from({ length: availableParallelism() }, work));
const caught = chosen.length - survivors.length - stale.length;
process.stdout.write(`${caught} of ${chosen.length} caught\n`);
process.exitCode = caught === chosen.length && caught > 0 ? 0 : 1;

async function work(): Promise<void> {
  for (let mutant = queue.shift(); mutant !== undefined; mutant = queue.shift()) {
    const { name } = mutant;
    const source = mutate(mutant);
    if (source === null) {
      stale.push(name);
      process.stdout.write(`stale     ${name}: what it replaces is not in the core exactly once\n`);
      continue;
    }
    const detection = await hunt(mutant, source);
    if (detection === null) survivors.push(name);
    process.stdout.write(
      detection === null
        ? `survived  ${name}  ${mutant.mode === "scenarios" ? "its scenario" : `${SEEDS} seeds`}\n`
        : `caught    ${name}  ${detection.where}  ${detection.rule}\n`,
    );
  }
}

type Detection = { readonly where: string; readonly rule: string };

async function hunt({ mode, name }: Mutant, source: MutatedSource): Promise<Detection | null> {
  if (mode !== "scenarios") return withMutatedTree(source, (folder) => simulate(folder, mode));
  // A scenario that also fails without the mutant proves nothing.
  if ((await runScenario(ROOT, name)) !== null) throw new Error(`The scenario of "${name}" fails by itself`);
  return withMutatedTree(source, (folder) => runScenario(folder, name));
}

async function simulate(folder: string, mode: RaftSimulationMode): Promise<Detection | null> {
  const line = JSON.parse(await runNode(folder, [HUNT, mode, "1", String(SEEDS)])) as {
    readonly found: string | null;
    readonly seed?: number;
  };
  return line.found === null ? null : { where: `${mode} seed ${line.seed}`, rule: line.found };
}

/** Runs the scenarios whose titles start with the mutant's bug id. One of them must fail. */
async function runScenario(folder: string, name: string): Promise<Detection | null> {
  const [bug = ""] = name.split(":");
  const files = SCENARIOS.map((file) => `test/simulation/raft/scenarios/${file}`);
  const report = await runNode(folder, [
    "--test",
    "--test-reporter=tap",
    `--test-name-pattern=^${bug}:`,
    ...files,
  ]);
  const failed = /^not ok \d+ - (.*)$/m.exec(report)?.[1];
  return failed === undefined ? null : { where: "its scenario", rule: failed };
}
