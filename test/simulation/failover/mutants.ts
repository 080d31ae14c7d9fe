/** Bugs that the failover simulation must detect. Each replaces one piece of text in one source file. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

import { ROOT } from "../mutant-tree.js";
import type { MutatedSource } from "../mutant-tree.js";

type Mutant = readonly [name: string, file: string, from: string, to: string];

const FAILOVER = "modules/redis/failover";
const FENCING = "modules/redis/fencing";
const SAFETY = "modules/redis/safety";

export const MUTANTS: readonly Mutant[] = [
  [
    "an agent ignores the end of a lease",
    `${SAFETY}/permit.ts`,
    "Math.max(permit.leaseUntilMs, permit.graceUntilMs, failsafeMs)",
    "Infinity",
  ],
  [
    "a restarted server is not fenced",
    `${SAFETY}/fencer.ts`,
    "if (hasRestarted)\n    return event.wasPromoted",
    "if (false)\n    return event.wasPromoted",
  ],
  [
    "a restarted server finishes a full sync",
    "modules/redis/client/driver.ts",
    '"KILL", "TYPE", "replica"',
    '"SETNAME", "x"',
  ],
  [
    "the leader does not wait for a lease to expire",
    `${SAFETY}/gate.ts`,
    "withheldSinceMs !== null && nowMs >= untilMs) return isPresumed",
    "true) return isPresumed",
  ],
  [
    "the leader does not wait for the failsafe to end",
    `${SAFETY}/gate.ts`,
    "writer.leaseUntilMs, failsafeMs)",
    "writer.leaseUntilMs)",
  ],
  [
    "the leader overlooks failsafe queries",
    `${FAILOVER}/probe.ts`,
    "last.failsafeQueries === status.failsafeQueries",
    "true",
  ],
  [
    "a lease is shortened before the agent knows",
    `${FAILOVER}/leases/lease-terms.ts`,
    "(isStored ? before?.leaseMs : before?.leaseMaxMs) ?? 0",
    "0",
  ],
  [
    "a replica is promotable before it is watched",
    `${FAILOVER}/leases/lease-terms.ts`,
    ".filter(isCertain)",
    "",
  ],
  [
    "an agent acknowledges terms before they are durable",
    `${FENCING}/fencers.ts`,
    "id === this.#saved.get(key())?.terms?.id",
    "true",
  ],
  [
    "the lease ignores down_after",
    `${FAILOVER}/leases/lease-terms.ts`,
    "Math.max(policy.downAfterMs, TIMING.leaseMinMs)",
    "TIMING.leaseMinMs",
  ],
  [
    "a replica that is down stays watched",
    `${FAILOVER}/leases/lease-terms.ts`,
    "!hasExited &&",
    "true) || (",
  ],
  [
    "a server without an agent is always presumed dead",
    `${SAFETY}/gate.ts`,
    "nowMs < presumedDeadMs",
    "false",
  ],
  [
    "the leader trusts any server at a node's address",
    `${FAILOVER}/probe.ts`,
    "if (mismatch !== null)",
    "if (false)",
  ],
  ["an agent fences a server on another host", `${FENCING}/local-redis.ts`, "this.#assertOurs(status);", ""],
  [
    "a replica stays attached to a silent host",
    `${FENCING}/upstream-watch.ts`,
    "silentMs >= TIMING.restartMs",
    "false",
  ],
  [
    "a copy of a foreign server is eligible",
    `${FAILOVER}/plan/shortfall.ts`,
    "position === null && (isSameProcess || status.linkDownMs !== null)",
    "false",
  ],
  [
    "a diverged dataset is overwritten",
    `${FAILOVER}/datasets/overwrites.ts`,
    "if (status.keys === 0 ||",
    "if (true ||",
  ],
  [
    "any later primary may overwrite an attached replica",
    `${FAILOVER}/datasets/overwrites.ts`,
    " by ${evidence?.runId}/${evidence?.history[0]?.id}",
    "",
  ],
  ["no replica is eligible", `${FAILOVER}/plan/candidates.ts`, "if (priority === 0)", "if (true)"],
  [
    "every replica is eligible",
    `${FAILOVER}/plan/shortfall.ts`,
    "if (isProvenByLink(view, addr, status)) return unobserved;",
    "return null;",
  ],
  [
    "the replica with the least data is promoted",
    `${SAFETY}/datasets.ts`,
    "left.position - right.position ||",
    "right.position - left.position ||",
  ],
  [
    "a busy primary counts as stuck",
    "modules/redis/fencing/local-redis.ts",
    `< TIMING.secondMs ? "busy"`,
    `< TIMING.secondMs ? "stuck"`,
  ],
];

/** @throws Error unless the text to replace occurs exactly once. */
export function mutate([, file, from, to]: Mutant): MutatedSource {
  const [before = "", after, ...more] = readFileSync(join(ROOT, file), "utf8").split(from);
  if (after === undefined || more.length > 0) throw new Error(`"${from}" is not in ${file} exactly once`);
  return { file, text: before + to + after };
}
