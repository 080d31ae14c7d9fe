import assert from "node:assert/strict";
import { test } from "node:test";
import type { Grant, Role } from "../../../common/auth/roles.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { clusterOf, isNoted, refusalOf } from "./needs.js";

const METHODS = ControlService.methods.map(({ localName }) => localName as ControlMethod);
const all = (role: Role): Grant => ({ role, clusters: null });
const allowed = (grant: Grant) =>
  METHODS.filter((name) => refusalOf(grant, name, clusterOf(name, {})) === null);

test("guests only look, and only an admin brings shell commands, coordinators and tokens in", () => {
  const readsOnly = /^(get|list|watch|explain)/;

  assert.deepEqual(
    allowed(all("guest")).filter((name) => !readsOnly.test(name)),
    [],
  );
  assert.ok(!allowed(all("guest")).includes("getConfig"));
  for (const name of ["applyConfig", "createJoinToken", "createAccessToken", "saveSnapshot"] as const) {
    assert.equal(refusalOf(all("operator"), name, "")?.code, "PERMISSION_DENIED", name);
    assert.equal(refusalOf(all("admin"), name, ""), null, name);
  }
});

test("each role may what the one before it may", () => {
  const [guest, viewer, operator, admin] = (["guest", "viewer", "operator", "admin"] as const).map((role) =>
    allowed(all(role)),
  );

  assert.ok(guest?.every((name) => viewer?.includes(name)));
  assert.ok(viewer?.every((name) => operator?.includes(name)));
  assert.deepEqual(admin, METHODS);
});

test("whoever operates one cluster operates no other, and nothing that all have in common", () => {
  const grant: Grant = { role: "operator", clusters: ["web"] };
  const ask = (name: ControlMethod, request: unknown) => refusalOf(grant, name, clusterOf(name, request));

  assert.equal(ask("setNodeIntent", { node: { cluster: "web", addr: "a:1" } }), null);
  assert.equal(ask("listNodes", { cluster: "" }), null);
  for (const refused of [
    ask("setNodeIntent", { node: { cluster: "shop", addr: "a:1" } }),
    // No cluster is no way around the one that is meant.
    ask("setNodeIntent", { node: { cluster: "", addr: "a:1" } }),
    ask("setNodeIntent", {}),
    ask("listNodes", { cluster: "shop" }),
    ask("explainCluster", { name: "shop" }),
    ask("reloadBalancer", { name: "edge" }),
    ask("applyConfig", {}),
  ])
    assert.equal(refused?.code, "PERMISSION_DENIED");
});

test("what a refusal advises works: nobody makes a token for a guest", () => {
  const grant: Grant = { role: "viewer", clusters: ["web"] };

  const [look, change] = (["listNodes", "addNode"] as const).map((name) => refusalOf(grant, name, "shop"));

  assert.match(look?.hint ?? "", /--role viewer$/);
  assert.match(change?.hint ?? "", /--role operator$/);
});

test("a resync is recorded in the audit log, but its dry run is not", () => {
  assert.equal(isNoted("resyncNode", { isDryRun: false }), true);
  assert.equal(isNoted("resyncNode", { isDryRun: true }), false);
});

test("the guard records the test of a trigger, and leaves a real run to the state machine", () => {
  assert.equal(isNoted("runTrigger", { isTest: true }), true);
  assert.equal(isNoted("runTrigger", { isTest: false }), false);
});
