/** What operators see while the coordinators have no quorum, and afterwards. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import { eventually } from "../support/coordinator-tier.js";
import { sharedTier } from "../support/shared-tier.js";

const runningTier = sharedTier({ yaml: `clusters: {web: {type: tcp, nodes: ["127.0.0.1:1"]}}` });

for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
  test(`after ${signal} of two of three coordinators, the third names them, serves stale reads and refuses changes`, async (t) => {
    const tier = await runningTier();
    const leader = await eventually("the leader is on record", async () => {
      const found = await tier.leader();
      return (
        (await tier.duckctl("events", "--type", "leader")).out.includes(`"${found.id}" was elected leader`) &&
        found
      );
    });
    const [other, survivor] = tier.members.filter((member) => member !== leader);
    assert.ok(other !== undefined && survivor !== undefined);
    await eventually("the last one knows the nodes", async () =>
      (await tier.ask(survivor.id, "nodes", "list", "--stale")).out.includes("127.0.0.1:1"),
    );

    // Stop the leader last, or the other two would start an election.
    for (const { program } of [other, leader]) {
      program().signal(signal);
      atEnd(t, () => void program().signal("SIGCONT"));
    }
    const status = await eventually("it has lost its leader", async () => {
      const { out } = await tier.ask(survivor.id, "status");
      assert.doesNotMatch(out, /[23] of 3 voting coordinators are reachable/);
      return /no leader/.test(out) && out;
    });

    for (const { id } of [leader, other])
      assert.match(
        status,
        new RegExp(`${id} \\(\\S+\\) has been unreachable since \\d\\d:\\d\\d:\\d\\d UTC`),
      );
    assert.match(status, /1 of 3 voting coordinators is reachable, a quorum needs 2/);
    assert.match(status, new RegExp(`Showing stale data from ${survivor.id} as of`));
    for (const query of [["nodes", "list"], ["clusters", "list"], ["events"], ["explain", "web"]]) {
      const { code, out, err } = await tier.ask(survivor.id, ...query);
      assert.equal(code, 0, err);
      assert.match(out, /web/);
      assert.match(
        err,
        new RegExp(
          `has been unreachable since .*\\n {2}showing stale data from ${survivor.id} as of .* ago\\)\\n$`,
        ),
      );
    }
    const change = await tier.duckctl("nodes", "add", "web", "127.0.0.1:2");
    assert.equal(change.code, 4);
    assert.match(change.err, /No leader .* has been unreachable since .*a quorum needs 2/);

    if (signal === "SIGSTOP") {
      // A paused leader may continue in its term, so there may be no new election to check.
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
