import assert from "node:assert/strict";
import { test } from "node:test";
import type { Grant, Role } from "../../../common/auth/roles.js";
import type { ControlMethod } from "../../../common/grpc/control-methods.js";
import { ControlService } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { requiredClusterOf, isAuditedByGuard, authorizationError } from "./authorization.js";

const METHODS = ControlService.methods.map(({ localName }) => localName as ControlMethod);
const forAllClusters = (role: Role): Grant => ({ role, clusters: null });
const allowed = (grant: Grant) =>
  METHODS.filter((name) => authorizationError(grant, name, requiredClusterOf(name, {})) === null);

test("guests can only read, and only admins can apply configurations, create tokens and save snapshots", () => {
  const readsOnly = /^(get|list|watch|explain)/;

  assert.deepEqual(
    allowed(forAllClusters("guest")).filter((name) => !readsOnly.test(name)),
    [],
  );
  assert.ok(!allowed(forAllClusters("guest")).includes("getConfig"));
  for (const name of ["applyConfig", "createJoinToken", "createAccessToken", "saveSnapshot"] as const) {
    assert.equal(authorizationError(forAllClusters("operator"), name, "")?.code, "PERMISSION_DENIED", name);
    assert.equal(authorizationError(forAllClusters("admin"), name, ""), null, name);
  }
});

test("only admins choose the command of a rolling restart, and the cluster's operators control it", () => {
  assert.ok(!allowed(forAllClusters("operator")).includes("startRestart"));
  assert.equal(requiredClusterOf("startRestart", { cluster: "web" }), "");
  assert.equal(authorizationError({ role: "operator", clusters: ["web"] }, "controlRestart", "web"), null);
});

test("each role includes the permissions of the role below it", () => {
  const [guest, viewer, operator, admin] = (["guest", "viewer", "operator", "admin"] as const).map((role) =>
    allowed(forAllClusters(role)),
  );

  assert.ok(guest?.every((name) => viewer?.includes(name)));
  assert.ok(viewer?.every((name) => operator?.includes(name)));
  assert.deepEqual(admin, METHODS);
});

test("an operator of one cluster cannot access other clusters or change shared resources", () => {
  const grant: Grant = { role: "operator", clusters: ["web"] };
  const authorize = (name: ControlMethod, request: unknown) =>
    authorizationError(grant, name, requiredClusterOf(name, request));

  assert.equal(authorize("setNodeIntent", { node: { cluster: "web", addr: "a:1" } }), null);
  assert.equal(authorize("listNodes", { cluster: "" }), null);
  for (const refused of [
    authorize("setNodeIntent", { node: { cluster: "shop", addr: "a:1" } }),
    // An empty cluster name must not bypass the check.
    authorize("setNodeIntent", { node: { cluster: "", addr: "a:1" } }),
    authorize("setNodeIntent", {}),
    authorize("listNodes", { cluster: "shop" }),
    authorize("explainCluster", { name: "shop" }),
    authorize("reloadBalancer", { name: "edge" }),
    authorize("applyConfig", {}),
  ])
    assert.equal(refused?.code, "PERMISSION_DENIED");
});

test("the hint of a denial never suggests a guest token, because there are none", () => {
  const grant: Grant = { role: "viewer", clusters: ["web"] };

  const [read, change] = (["listNodes", "addNode"] as const).map((name) =>
    authorizationError(grant, name, "shop"),
  );

  assert.match(read?.message ?? "", /requires the role viewer for/);
  assert.match(read?.hint ?? "", /--role viewer$/);
  assert.match(change?.hint ?? "", /--role operator$/);
});

test("a resync is recorded in the audit log, but its dry run is not", () => {
  assert.equal(isAuditedByGuard("resyncNode", { isDryRun: false }), true);
  assert.equal(isAuditedByGuard("resyncNode", { isDryRun: true }), false);
});

test("the guard records the test of a trigger, and leaves a real run to the state machine", () => {
  assert.equal(isAuditedByGuard("runTrigger", { isTest: true }), true);
  assert.equal(isAuditedByGuard("runTrigger", { isTest: false }), false);
});
