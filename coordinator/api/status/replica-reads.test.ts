import assert from "node:assert/strict";
import { test } from "node:test";

import { runningModules } from "../../../test/support/running-modules.js";
import { ScriptedState } from "../../../test/support/scripted-state.js";
import { VirtualClock } from "../../../test/support/virtual-clock.js";
import { clusterNodes } from "../../state/state.js";
import type { ControlContext } from "../context.js";
import { replicaReadsOf } from "./replica-reads.js";

type Scene = {
  /** The frontends of an HAProxy. Default: there is none. */
  readonly frontends?: string;
  readonly isStandby?: boolean;
  readonly agent?: object;
  readonly context?: Partial<ControlContext>;
};

const PRIMARY_ONLY = "{cache: {bind: 6379, role: primary}}";

/** The reads of the primary, of a healthy replica, and of a replica that is down. */
function readsIn({ frontends, isStandby = true, agent = {}, context }: Scene): readonly (string | null)[] {
  const clusters = "{cache: {type: redis, nodes: [a:1, b:1, c:1], health_checks: [{type: info}]}}";
  const balancer = `{type: haproxy, mode: file, path: /h.cfg, reload: none, clusters: [cache], frontends: ${frontends}}`;
  const script = new ScriptedState(
    frontends === undefined ? clusters : `${clusters}\nbalancers: {edge: ${balancer}}`,
  );
  script.decide("cache/a:1", "healthy", { role: "primary" });
  script.decide("cache/b:1", "healthy", { role: "replica", standby: isStandby ? "it is a replica" : "" });
  script.decide("cache/c:1", "down", { role: "replica" });
  const whole = {
    replica: { state: script.state },
    fleet: { sessions: () => [agent] },
    clock: new VirtualClock(),
    sentinelAddress: () => "",
    modules: runningModules(),
    ...context,
  } as unknown as ControlContext;
  return clusterNodes(script.state, "cache").map((node) => replicaReadsOf(node, whole));
}

test("a replica gets reads only through a frontend or a Service that includes it", () => {
  const withReaders = "{cache: {bind: 6379, role: primary}, r: {bind: 6380, cluster: cache, role: replica}}";
  const scenes: readonly (readonly [Scene, string])[] = [
    [{}, "none"],
    [{ frontends: PRIMARY_ONLY }, "none"],
    [{ frontends: PRIMARY_ONLY, isStandby: false }, "none"],
    [{ frontends: "{cache: {bind: 6379}}" }, "none"],
    [{ frontends: "{cache: {bind: 6379}}", isStandby: false }, "routed"],
    [{ frontends: "{}", isStandby: false }, "routed"],
    [{ frontends: withReaders }, "routed"],
    [{ context: { modules: runningModules({ routesReads: (cluster) => cluster === "cache" }) } }, "routed"],
  ];

  for (const [scene, reads] of scenes)
    assert.deepEqual(readsIn(scene), [null, reads, null], JSON.stringify(scene));
});

test("Sentinel, and discovery that clients use for the cluster, only offer a replica", () => {
  const ofReplica = (scene: Scene) => readsIn({ frontends: PRIMARY_ONLY, ...scene })[1];

  assert.equal(ofReplica({ context: { sentinelAddress: () => "10.0.0.1:26379" } }), "offered");
  assert.equal(ofReplica({ agent: { servesSentinel: true } }), "offered");
  assert.equal(ofReplica({ agent: { discoveryUsage: { clusters: ["cache"] } } }), "offered");
  assert.equal(ofReplica({ agent: { discoveryUsage: { clusters: ["web"] } } }), "none");
});
