import assert from "node:assert/strict";
import type { TestContext } from "node:test";

import { atEnd } from "./at-end.js";
import type { CoordinatorTier } from "./coordinator-tier.js";
import { runHint } from "./follow-hint.js";
import { runProgram } from "./program.js";

/** Runs the `duckctl coordinators add NEW_ID` of a hint, then the join command that it prints, and starts the result. */
export async function addCoordinatorAsHinted(
  t: TestContext,
  tier: Pick<CoordinatorTier, "duckctl" | "prepare">,
  hint: string,
  id: string,
): Promise<void> {
  const printed = await runHint(tier, hint, { only: /coordinators add/, fill: { NEW_ID: id, ID: id } });
  const [, token, args = ""] = /DUCK_JOIN_TOKEN=(\S+) duck-coordinator (join .*)/.exec(printed) ?? [];
  const member = await tier.prepare(id);
  const env = { ...process.env, DUCK_JOIN_TOKEN: token };
  const joining = runProgram("duck-coordinator", [...args.split(" "), "-c", member.file], env);
  atEnd(t, () => joining.kill());
  assert.equal(await joining.ended, 0, joining.text());
  await member.start();
}
