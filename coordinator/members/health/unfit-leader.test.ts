import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../../common/logging/logger.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { MemberHealth } from "./tier-health.js";
import { handOverWhenUnfit } from "./unfit-leader.js";

const LOW = { kind: "disk-low", sinceMs: 0, message: "", hint: "" };
const UNFIT = [{ isSelf: true }, { warning: LOW }, { state: "missing" }, { role: "learner" }] as const;

/** The targets of ten minutes' transfers, if the leadership always comes back. */
async function transfers(fault: string | null, members: readonly Partial<MemberHealth>[]) {
  const clock = new VirtualClock();
  const targets: (string | null)[] = [];
  const base = {
    id: "unfit",
    role: "voter",
    address: "",
    isSelf: false,
    state: "answers",
    silentMs: 0,
    unheardMs: 0,
    matchIndex: 1,
  } as const;
  handOverWhenUnfit({
    log: {
      leadership: () => ({ isLeader: true, leaderId: "c1", term: 1 }),
      transferLeadership: async (to) => void targets.push(to),
    },
    watch: { members: () => members.map((each) => ({ ...base, ...each })), leadershipMs: () => 60_000 },
    fault: () => fault,
    clock,
    logger: silentLogger,
  });
  await clock.advance(600_000);
  return targets;
}

test("a leader with a fault hands over to a healthy voter, with growing pauses", async () => {
  const targets = await transfers("full", [...UNFIT, { id: "fit" }]);

  assert.deepEqual([...new Set(targets)], ["fit"]);
  assert.ok(targets.length > 1 && targets.length < 10);
});

test("a leader stays if it has no fault, or if no other coordinator is better", async () => {
  assert.deepEqual([await transfers(null, [{ id: "fit" }]), await transfers("full", UNFIT)], [[], []]);
});
