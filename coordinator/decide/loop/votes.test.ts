import assert from "node:assert/strict";
import { test } from "node:test";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { untilAborted } from "../../../common/async/any-signal.js";
import { silentLogger } from "../../../common/logging/logger.js";
import { HealthVoteSchema } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import type { MemberVote } from "../context.js";
import { VoteDeduplicator, VoteSender } from "./vote-sender.js";
import { decodeVote, encodeVote } from "./vote-wire.js";

const NODE = { cluster: "web", addr: "10.0.0.1:80" };

function aVote(changes: Partial<MemberVote> = {}): MemberVote {
  const verdict = changes.verdict ?? "healthy";
  return {
    epoch: 3,
    policyRevision: 7,
    verdict,
    isInformed: true,
    isConclusive: false,
    cause: "",
    ballot: {
      voter: "c2",
      verdict,
      rule: "agent a1: passed 5 times in a row",
      evidence: [
        {
          observer: "a1",
          check: "http",
          outcome: verdict === "healthy" ? "passed" : "failed",
          reason: verdict === "healthy" ? null : "timedOut",
          detail: verdict === "healthy" ? "" : "no reply within 1000 ms",
          ageMs: 12,
          latencyMs: 3.5,
          consecutive: 5,
          threshold: 2,
          isConclusive: false,
          isAbstaining: false,
        },
      ],
    },
    ...changes,
  };
}

test("a vote and its evidence survive encoding and decoding", () => {
  for (const vote of [aVote(), aVote({ verdict: "down", isConclusive: true, cause: "http: timedOut" })]) {
    const bytes = toBinary(HealthVoteSchema, create(HealthVoteSchema, encodeVote({ node: NODE, vote })));

    assert.deepEqual(decodeVote(fromBinary(HealthVoteSchema, bytes), "c2"), { node: NODE, vote });
  }
});

test("a vote in the name of another coordinator is rejected", () => {
  const wire = create(HealthVoteSchema, encodeVote({ node: NODE, vote: aVote() }));

  assert.throws(() => decodeVote(wire, "c3"), {
    code: "INVALID_ARGUMENT",
    message: /"c3" sent a vote in the name of "c2"/,
  });
});

test("a healthy vote is repeated only after half a minute, even if its streak grows", () => {
  const sent = new VoteDeduplicator();
  const later = aVote({ ballot: { ...aVote().ballot, rule: "agent a1: passed 6 times in a row" } });

  assert.equal(sent.claimSend({ node: NODE, vote: aVote() }, 0), true);
  assert.equal(sent.claimSend({ node: NODE, vote: later }, 1_000), false);
  assert.equal(sent.claimSend({ node: NODE, vote: later }, 30_000), true);
});

test("a change that affects the tally or its explanation is sent immediately", () => {
  const changes: readonly Partial<MemberVote>[] = [
    { verdict: "down" },
    { verdict: "down", isConclusive: true },
    { verdict: "down", isConclusive: true, cause: "refused" },
    { epoch: 4 },
    { policyRevision: 8 },
    { isInformed: false },
    { reportedRole: "primary" },
    { reportedRole: "replica" },
  ];
  const sent = new VoteDeduplicator();
  sent.claimSend({ node: NODE, vote: aVote() }, 0);

  for (const each of changes) assert.equal(sent.claimSend({ node: NODE, vote: aVote(each) }, 1), true);
});

test("a down vote is repeated sooner, so that the evidence in a decision is fresh", () => {
  const sent = new VoteDeduplicator();
  const vote = aVote({ verdict: "down" });
  sent.claimSend({ node: NODE, vote }, 0);

  assert.equal(sent.claimSend({ node: NODE, vote }, 1_000), false);
  assert.equal(sent.claimSend({ node: NODE, vote }, 1_500), true);
});

test("the vote on a removed node is sent again when the node returns", () => {
  const sent = new VoteDeduplicator();
  sent.claimSend({ node: NODE, vote: aVote() }, 0);

  sent.forget(() => true);

  assert.equal(sent.claimSend({ node: NODE, vote: aVote() }, 1), true);
});

test("the vote stream moves to a renewed certificate without waiting for a heartbeat", async () => {
  const clock = new VirtualClock();
  const streams = [];
  const to = () => {
    const renewal = new AbortController();
    return {
      outdated: renewal.signal,
      async *report(_, { signal }) {
        streams.push({ signal, renewal });
        yield { message: { case: "welcome" } };
        await untilAborted(signal);
      },
    };
  };
  const log = { leadership: () => ({ leaderId: "c1", term: 1 }), onLeadership: () => () => undefined };
  const sender = new VoteSender({
    log,
    state: { nodes: new Map() },
    clients: { to },
    clock,
    logger: silentLogger,
  });
  const areOpen = () => streams.map(({ signal }) => !signal.aborted);
  await clock.advance(1);

  streams[0].renewal.abort();
  await clock.advance(1);
  assert.deepEqual(areOpen(), [false, true]);

  sender.close();
  await clock.advance(10_000);
  assert.deepEqual(areOpen(), [false, false]);
});
