import assert from "node:assert/strict";
import { test } from "node:test";
import { silentLogger } from "../../../common/logging/logger.js";
import type { Logger } from "../../../common/logging/logger.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { MemberTrouble, MemberStatus } from "../../log/replicated-log.js";
import { TierWatch } from "./tier-watch.js";

test("the leader logs a member's full disk once, and logs it as missing only when it stops reporting", async () => {
  const clock = new VirtualClock();
  const events: string[] = [];
  const record = (event: string): void => void events.push(event);
  const logger = { debug: record, info: record, warn: record, error: record } as unknown as Logger;
  const peer = (id: string, silentMs: number): MemberStatus => ({
    id,
    role: "voter",
    address: "",
    silentMs,
    matchIndex: null,
  });
  let silentMs = 0;
  let trouble: MemberTrouble | null = null;
  const watch = new TierWatch({
    id: "c1",
    log: {
      leadership: () => ({ leaderId: "c1", term: 3, isLeader: true }),
      onLeadership: () => () => undefined,
      status: () => ({
        commitIndex: 1,
        firstIndex: 1,
        bytes: 0,
        members: [peer("c1", 0), peer("c2", silentMs)],
      }),
    },
    clock,
    logger,
  });
  watch.setReportSource((id) => (id === "c2" && trouble !== null ? { trouble } : {}));
  await clock.advance(10_000);

  silentMs = 60_000;
  for (let free = 0; free < 6; free++) {
    trouble = {
      kind: "disk-full",
      sinceMs: 5,
      message: `Its disk is full: ${free} bytes are free`,
      hint: "",
    };
    await clock.advance(1_000);
  }
  assert.deepEqual(events, ["tier.member_problem"]);
  trouble = null;
  await clock.advance(2_000);
  silentMs = 0;
  await clock.advance(2_000);

  assert.deepEqual(events, ["tier.member_problem", "tier.member_missing", "tier.member_back"]);
  watch.close();
});

test("a message read just after a stall counts as old as the stall, and a later one as fresh", async () => {
  const { clock, watch, hear } = follower();
  const ageMs = (): number => clock.wallMs() - (watch.knownAtMs() ?? 0);
  await clock.advance(5_000);
  hear();
  const before = ageMs();

  clock.stall(6_000);
  hear();
  const afterStall = ageMs();
  await clock.advance(100);
  hear();
  const waiting = ageMs();
  await clock.advance(1_000);
  const silent = ageMs();
  hear();

  assert.deepEqual([before, afterStall, waiting, silent, ageMs()], [0, 6_000, 6_100, 7_100, 0]);
  watch.close();
});

/** The watch of c1, a follower of c2. */
function follower() {
  const clock = new VirtualClock();
  let heardAtMs = clock.monotonicMs();
  const peers = () =>
    [0, clock.monotonicMs() - heardAtMs, 0].map((silentMs, at) => ({
      id: `c${at + 1}`,
      role: "voter" as const,
      address: "",
      silentMs,
      matchIndex: null,
    }));
  const watch = new TierWatch({
    id: "c1",
    clock,
    logger: silentLogger,
    log: {
      leadership: () => ({ leaderId: "c2", term: 3, isLeader: false }),
      onLeadership: () => () => undefined,
      status: () => ({ commitIndex: 1, firstIndex: 1, bytes: 0, members: peers() }),
    },
  });
  return { clock, watch, hear: () => void (heardAtMs = clock.monotonicMs()) };
}

test("with etcd, missing members affect neither elections nor the freshness of the state", async () => {
  const clock = new VirtualClock();
  const member = { role: "voter", address: "", matchIndex: null } as const;
  let leaderId: string | null = "c1";
  const watch = new TierWatch({
    id: "c1",
    log: {
      leadership: () => ({ leaderId, term: 3, isLeader: leaderId === "c1" }),
      onLeadership: () => () => undefined,
      status: () => ({
        commitIndex: 1,
        firstIndex: 1,
        bytes: 0,
        storeSilentMs: 20,
        members: [
          { ...member, id: "c1", silentMs: 0 },
          { ...member, id: "c2", silentMs: null, awayMs: 600_000 },
          { ...member, id: "c3", silentMs: null, awayMs: 600_000 },
        ],
      }),
    },
    clock,
    logger: silentLogger,
  });
  await clock.advance(60_000);

  assert.equal(watch.knownAtMs(), clock.wallMs() - 20);
  leaderId = null;
  assert.match(watch.noLeaderReport().message, /an election is in progress, 1 of 1/);
  assert.equal(watch.missingSummary(), "", "without the store nothing is known of them");
  assert.equal(watch.isQuorumLost(), false);
  watch.close();
});
