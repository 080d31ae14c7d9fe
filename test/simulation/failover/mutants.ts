/** Bugs that the failover simulation must detect. Each replaces one piece of text in one source file. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "../mutant-tree.js";
import type { MutatedSource } from "../mutant-tree.js";

type Mutant = readonly [name: string, file: string, from: string, to: string];

const FAILOVER = "coordinator/failover";
const FENCER = "agent/fencing/fencer.ts";

export const MUTANTS: readonly Mutant[] = [
  ["an agent ignores the end of a lease", FENCER, `await this.#fence("expired");`, "return;"],
  ["a restarted server is not fenced", FENCER, `if (hasRestarted) return this.#fence("restarted");`, ""],
  [
    "a restarted server finishes a full sync",
    "redis/driver.ts",
    `"KILL", "TYPE", "replica"`,
    `"SETNAME", "x"`,
  ],
  [
    "the leader does not wait for a lease to expire",
    `${FAILOVER}/plan-promotion.ts`,
    "if (unconfirmed.length > 0 &&",
    "if (false &&",
  ],
  [
    "a diverged dataset is overwritten",
    `${FAILOVER}/plan-repairs.ts`,
    "if (status.keys === 0 ||",
    "if (true ||",
  ],
  ["every replica is eligible", `${FAILOVER}/candidates.ts`, "return recorded === null ||", "return true ||"],
  [
    "the replica with the least data is promoted",
    `${FAILOVER}/candidates.ts`,
    "(theirs[at] ?? 0) - value",
    "value - (theirs[at] ?? 0)",
  ],
  [
    "a busy primary counts as stuck",
    "agent/fencing/local-redis.ts",
    `< BUSY_MEMORY_MS ? "busy"`,
    `< BUSY_MEMORY_MS ? "stuck"`,
  ],
];

/** @throws Error unless the text to replace occurs exactly once. */
export function mutate([, file, from, to]: Mutant): MutatedSource {
  const [before = "", after, ...more] = readFileSync(join(ROOT, file), "utf8").split(from);
  if (after === undefined || more.length > 0) throw new Error(`"${from}" is not in ${file} exactly once`);
  return { file, text: before + to + after };
}
