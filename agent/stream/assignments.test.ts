import assert from "node:assert/strict";
import { test } from "node:test";
import { create } from "@bufbuild/protobuf";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { AssignmentSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ReceivedAssignment } from "./assignments.js";
import { NO_ASSIGNMENT, applyAssignment, mergeAssignments, withSharedChecks } from "./assignments.js";

const node = (addr: string, epoch = 1n) => ({
  node: { cluster: "web", addr },
  epoch,
  clusterType: "tcp",
  checks: [],
});

function apply(
  assignmentOf: ReceivedAssignment,
  init: MessageInitShape<typeof AssignmentSchema>,
): ReceivedAssignment | null {
  return applyAssignment(assignmentOf, create(AssignmentSchema, init));
}

function assignmentOf(revision: number, ...addrs: string[]): ReceivedAssignment {
  const made = apply(NO_ASSIGNMENT, {
    revision: BigInt(revision),
    isFull: true,
    nodes: addrs.map((addr) => node(addr, BigInt(revision))),
  });
  assert.ok(made !== null);
  return made;
}

test("a full assignment replaces all nodes, and a delta adds and removes nodes", () => {
  const first = assignmentOf(5, "a:1", "b:1");

  const second = apply(first, {
    revision: 6n,
    baseRevision: 5n,
    nodes: [node("c:1")],
    removed: [{ cluster: "web", addr: "a:1" }],
  });

  assert.deepEqual([...(second?.nodes.keys() ?? [])], ["web/b:1", "web/c:1"]);
  assert.equal(second?.revision, 6);
});

test("a delta against another revision is not applied", () => {
  assert.equal(apply(assignmentOf(5, "a:1"), { revision: 8n, baseRevision: 7n, nodes: [node("b:1")] }), null);
});

test("the newest revision of a node wins, and disconnected coordinators are ignored", () => {
  const merged = mergeAssignments([
    { isConnected: true, assignment: assignmentOf(7, "a:1", "b:1") },
    { isConnected: true, assignment: assignmentOf(9, "a:1") },
    { isConnected: false, assignment: assignmentOf(3, "gone:1") },
  ]);

  assert.deepEqual(
    merged?.map(({ node: { addr }, epoch }) => [addr, epoch]),
    [
      ["a:1", 9],
      ["b:1", 7],
    ],
  );
});

test("the last assignments apply while all coordinators are disconnected, and no assignment merges to null", () => {
  assert.equal(mergeAssignments([{ isConnected: false, assignment: assignmentOf(3, "a:1") }])?.length, 1);
  assert.equal(mergeAssignments([{ isConnected: true, assignment: NO_ASSIGNMENT }]), null);
  assert.deepEqual(mergeAssignments([{ isConnected: true, assignment: assignmentOf(4) }]), []);
});

test("nodes share their checks only if all settings are equal", () => {
  const nodes = ["/a", "/b", "/a"].map((url, at) => ({
    node: { cluster: "web", addr: `127.0.0.1:${8_000 + at}` },
    epoch: 1,
    clusterType: "http" as const,
    checks: [
      { id: "c", type: "http" as const, options: { url }, everyMs: 1, timeoutMs: 1, fall: 1, rise: 1 },
    ],
  }));

  const shared = withSharedChecks(nodes);

  assert.deepEqual(shared, nodes);
  assert.equal(shared[2]?.checks, shared[0]?.checks);
});
