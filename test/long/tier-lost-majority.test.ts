/** What operators are told while a majority of the coordinators is away, and afterwards. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";

const YAML = `clusters: {web: {type: tcp, nodes: ["127.0.0.1:1"]}}`;

for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
  test(`after ${signal} of two of three the third says at once who is missing, answers, and takes no change`, async (t) => {
    const tier = await startCoordinatorTier(t, { yaml: YAML });
    await tier.settled();
    const leader = await eventually("the leader is on record", async () => {
      const found = await tier.leader();
      return (
        (await tier.duckctl("events", "--type", "leader")).out.includes(`"${found.id}" was elected leader`) &&
        found
      );
    });
    const [other, left] = tier.members.filter((member) => member !== leader);
    assert.ok(other !== undefined && left !== undefined);
    await eventually("the last one knows the nodes", async () =>
      (await tier.ask(left.id, "nodes", "list", "--stale")).out.includes("127.0.0.1:1"),
    );

    // The leader last, or the two others begin an election.
    for (const { program } of [other, leader]) {
      program().signal(signal);
      atEnd(t, () => void program().signal("SIGCONT"));
    }
    const status = await eventually("it has lost its leader", async () => {
      const { out } = await tier.ask(left.id, "status");
      assert.doesNotMatch(out, /[23] of 3 voting coordinators are reachable/);
      return /no leader/.test(out) && out;
    });

    for (const { id } of [leader, other])
      assert.match(
        status,
        new RegExp(`${id} \\(\\S+\\) has been unreachable since \\d\\d:\\d\\d:\\d\\d UTC`),
      );
    assert.match(status, /1 of 3 voting coordinators is reachable, a quorum needs 2/);
    assert.match(status, new RegExp(`Showing stale data from ${left.id} as of`));
    for (const question of [["nodes", "list"], ["clusters", "list"], ["events"], ["explain", "web"]]) {
      const { code, out, err } = await tier.ask(left.id, ...question);
      assert.equal(code, 0, err);
      assert.match(out, /web/);
      assert.match(
        err,
        new RegExp(
          `has been unreachable since .*\\n {2}showing stale data from ${left.id} as of .* ago\\)\\n$`,
        ),
      );
    }
    const change = await tier.duckctl("nodes", "add", "web", "127.0.0.1:2");
    assert.equal(change.code, 4);
    assert.match(change.err, /No leader .* has been unreachable since .*a quorum needs 2/);

    if (signal === "SIGSTOP") {
      // A leader that stood still may go on in its term.
      for (const { program } of [leader, other]) program().signal("SIGCONT");
      await eventually(
        "it takes changes again",
        async () => (await tier.duckctl("nodes", "add", "web", "127.0.0.1:2", "--if-absent")).code === 0,
      );
      return;
    }
    await Promise.all([leader, other].map((member) => member.start()));
    await eventually("the next leader is on record too", async () => {
      const { out } = await tier.duckctl("events", "--since", "1h", "--type", "leader");
      return out.split("\n").filter((line) => line.includes(" was elected leader ")).length >= 2;
    });
  });
}
