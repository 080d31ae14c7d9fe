import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { machineReplica } from "../../test/support/machine-replica.js";
import { removeMember } from "./remove-member.js";

test("a founder that died before it reported its identity is recorded as removed", async () => {
  const replica = machineReplica(new VirtualClock());
  const changes: unknown[] = [];
  const member = {
    id: "c3",
    role: "voter",
    address: "10.0.0.3:9910",
    silentMs: null,
    matchIndex: null,
  } as const;
  const log = {
    status: () => ({ commitIndex: 1, firstIndex: 1, bytes: 0, members: [member] }),
    changeMembership: async (change: unknown) => void changes.push(change),
  };

  await removeMember({ log, replica }, "c3", "leader");

  assert.deepEqual(changes, [{ kind: "remove", id: "c3" }]);
  const record = replica.state.members.get("c3");
  assert.equal(record?.raftAddress, "10.0.0.3:9910");
  assert.notEqual(record.removedAtMs, null);
});
