import assert from "node:assert/strict";
import { test } from "node:test";

import { create } from "@bufbuild/protobuf";

import { FailoverSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { describeFailover } from "./describe-failover.js";
import { FAILOVER_LIST } from "./listings.js";

const DONE = { cluster: "cache", to: "a:1", outcome: "done", summary: "SUMMARY" } as const;

test("the choice of the initial primary shows no data loss", () => {
  const initial = create(FailoverSchema, { ...DONE, kind: "initial", by: "first choice", note: "as found" });

  assert.doesNotMatch(describeFailover(initial), /Data loss/);
  assert.match(describeFailover(initial), /^SUMMARY\n {2}Note: as found\n/);
});

test("a failover shows its reason and backups, and says when the loss is unknown", () => {
  const backup = { addr: "b:1", coordinator: "c1", path: "/data/b.rdb", keys: 1_000n, bytes: 24_500n };
  const failover = create(FailoverSchema, {
    ...DONE,
    kind: "failover",
    reason: "b:1 exited",
    backups: [backup],
    steps: [
      { text: "The dataset of b:1 was saved to /data/b.rdb on coordinator c1" },
      { text: "b:1 replicates" },
    ],
  });

  const text = describeFailover(failover);

  assert.equal(text.match(/b\.rdb/g)?.length, 1, "the backup is listed once");
  assert.match(text, /b:1 replicates/);
  assert.match(text, /Reason: b:1 exited\n.*Data loss: unknown/s);
  assert.match(
    text,
    /Backup: the dataset of b:1 \(1000 keys, 24\.5 kB\) was saved to \/data\/b\.rdb on coordinator c1/,
  );
});

test("confirmed writes are called proven only with a complete proof, and are left out without wait_replicas", () => {
  const lines = ["complete", "surviving", "none", "from a newer version"].map((proof) => {
    const confirmedWrites = { waitReplicas: 2, proof, detail: "Why." };
    return /Confirmed writes: (.*)/.exec(
      describeFailover(create(FailoverSchema, { ...DONE, confirmedWrites })),
    )?.[1];
  });

  assert.deepEqual(lines, [
    "proven complete (wait_replicas: 2). Why.",
    "complete unless a restart lost some (wait_replicas: 2). Why.",
    "not proven complete (wait_replicas: 2). Why.",
    "not proven complete (wait_replicas: 2). Why.",
  ]);
  assert.doesNotMatch(describeFailover(create(FailoverSchema, DONE)), /Confirmed/);
});

test("a record from an older coordinator still names the new primary and the outcome", () => {
  const old = create(FailoverSchema, { ...DONE, summary: "" });

  assert.match(describeFailover(old), /^cache: promotion of a:1: done\n/);
});

test("an automatic failover has no requester, and its steps are timed in seconds", () => {
  const steps = [{ at: { seconds: 107n, nanos: 335_000_000 }, text: "promoted" }];
  const fields = { kind: "failover", by: "failover: auto", began: { seconds: 100n }, steps };

  const text = describeFailover(create(FailoverSchema, { ...DONE, ...fields }));

  assert.match(text, /Started automatically: 1970.*\+7\.3 s {2}promoted/s);
  assert.doesNotMatch(text, /Requested by|AOF/);
});

test("the list tells an unknown loss from none", () => {
  const column = FAILOVER_LIST.columns({})["DATA-LOST"];

  assert.deepEqual(
    [{ kind: "failover" }, { kind: "initial" }, { kind: "failover", lostBytes: 53n }].map((fields) =>
      column(create(FailoverSchema, { ...DONE, ...fields })),
    ),
    ["unknown", "-", "53 bytes"],
  );
});
