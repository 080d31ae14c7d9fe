import assert from "node:assert/strict";
import { test } from "node:test";
import { fc } from "../../../test/support/properties.js";
import { clusterIdOf, nextBootstrapStep } from "./bootstrap-protocol.js";
import type { Founder, BootstrapStep, FoundingView } from "./bootstrap-protocol.js";

const founder = (id: string, diskId = `disk-${id}`): Founder => ({ id, address: `${id}:9910`, diskId });
const view = (id: string, changes: Partial<FoundingView> = {}): FoundingView => ({
  self: founder(id),
  expect: 3,
  known: [],
  promised: null,
  clusterId: "",
  members: [],
  ...changes,
});

test("coordinators wait for each other, promise one list, and create the tier when all have promised", () => {
  const list = ["c1", "c2", "c3"].map((id) => founder(id));

  assert.deepEqual(
    { ...nextBootstrapStep(view("c1"), [view("c2")]), known: [] },
    { kind: "wait", known: [], missing: 1 },
  );
  assert.deepEqual(nextBootstrapStep(view("c1"), [view("c3"), view("c2")]), {
    kind: "promise",
    founders: list,
  });
  const promised = view("c1", { promised: list });
  assert.equal(nextBootstrapStep(promised, [view("c2", { promised: list }), view("c3")]).kind, "wait");
  assert.deepEqual(
    nextBootstrapStep(promised, [view("c2", { promised: list }), view("c3", { promised: list })]),
    {
      kind: "create",
      clusterId: clusterIdOf(list),
      founders: list,
    },
  );
});

test("a coordinator that a peer only mentions becomes known, but does not count as present", () => {
  const step = nextBootstrapStep(view("c1"), [view("c2", { known: [founder("c3")] })]);

  assert.equal(step.kind, "wait");
  assert.deepEqual(step.kind === "wait" && step.known.map(({ id }) => id), ["c1", "c2", "c3"]);
});

test("a founder that missed the end of bootstrap finishes it later, if it still has its data directory", () => {
  const list = ["c1", "c2", "c3"].map((id) => founder(id));
  const running = view("c2", { clusterId: clusterIdOf(list), members: list, promised: list });

  assert.equal(nextBootstrapStep(view("c1", { promised: list }), [running]).kind, "create");
  const wiped = nextBootstrapStep(view("c1", { self: founder("c1", "new-disk") }), [running]);
  assert.match(describeStep(wiped), /lost its data directory.*coordinators remove c1/);
  const stranger = nextBootstrapStep(view("c4"), [running]);
  assert.equal(stranger.kind, "join");
  assert.deepEqual(stranger.addresses, ["c2:9910", "c1:9910", "c3:9910"]);
  assert.match(describeStep(stranger.refusal), /already belongs to coordinator tier \S+.*coordinators add/);
  const promisedElse = nextBootstrapStep(view("c4", { promised: [founder("c4"), founder("c5")] }), [running]);
  assert.match(describeStep(promisedElse), /already belongs to coordinator tier \S+/);
});

test("an inconsistent bootstrap is refused with a remedy", () => {
  const twins = nextBootstrapStep(view("c1"), [
    view("c1", { self: { ...founder("c1", "d2"), address: "other:1" } }),
  ]);
  assert.match(describeStep(twins), /Two coordinators have the ID "c1": at c1:9910 and at other:1/);
  const counts = nextBootstrapStep(view("c1"), [view("c2", { expect: 5 })]);
  assert.match(describeStep(counts), /expects 5 coordinators, but this one expects 3/);
  const many = nextBootstrapStep(view("c1"), [view("c2"), view("c3"), view("c4")]);
  assert.match(describeStep(many), /Found 4 coordinators .*expected 3/);
  const list = ["c1", "c2", "c3"].map((id) => founder(id));
  const relapsed = nextBootstrapStep(view("c1", { promised: list }), [
    view("c2", { promised: list }),
    view("c3", { self: founder("c3", "new-disk") }),
  ]);
  assert.match(
    describeStep(relapsed),
    /"c3" confirmed a different member list.*remove their data directories/,
  );
});

test("no order of messages creates two tiers that share a founder", () => {
  const ids = ["c1", "c2", "c3", "c4"];
  const exchange = fc.record({ who: fc.constantFrom(...ids), hears: fc.subarray(ids) });
  fc.assert(
    fc.property(fc.array(exchange, { maxLength: 40 }), (exchanges) => {
      const views = new Map(ids.map((id) => [id, view(id)]));
      const founded: (readonly Founder[])[] = [];
      for (const { who, hears } of exchanges) {
        const own = views.get(who);
        if (own === undefined) continue;
        const others = hears.filter((id) => id !== who).flatMap((id) => views.get(id) ?? []);
        const step = nextBootstrapStep(own, others);
        if (step.kind === "promise") views.set(who, { ...own, promised: step.founders });
        if (step.kind === "create") {
          const { clusterId, founders } = step;
          views.set(who, { ...own, clusterId, members: founders });
          founded.push(founders);
        }
      }
      for (const one of founded) {
        for (const other of founded) {
          const isShared = one.some(({ id }) => other.some((each) => each.id === id));
          if (isShared) assert.deepEqual(one, other);
        }
      }
    }),
  );
});

const pod = (id: string, changes: Partial<FoundingView> = {}): FoundingView =>
  view(id, { acceptsRejoin: true, ...changes });
const OLD_LIST = ["c1", "c2", "c3"].map((id) => founder(id));
const WIPED = pod("c3", { self: founder("c3", "new-disk") });
const NEW_LIST = [founder("c1"), founder("c2"), WIPED.self];
const RUNNING = pod("c2", { clusterId: clusterIdOf(OLD_LIST), members: OLD_LIST, promised: OLD_LIST });

test("a coordinator that lost its data directory rejoins only if both sides allow it", () => {
  assert.equal(nextBootstrapStep(WIPED, [RUNNING]).kind, "join");
  assert.equal(nextBootstrapStep({ ...WIPED, promised: NEW_LIST }, [RUNNING]).kind, "join");
  assert.equal(nextBootstrapStep(WIPED, [{ ...RUNNING, acceptsRejoin: false }]).kind, "refuse");
  assert.equal(nextBootstrapStep({ ...WIPED, acceptsRejoin: false }, [RUNNING]).kind, "refuse");
});

test("founders agree on a new list when one loses its data directory, unless the old list was completed", () => {
  const behind = pod("c2", { promised: OLD_LIST });
  const ahead = pod("c1", { promised: NEW_LIST });

  assert.deepEqual(nextBootstrapStep(behind, [ahead, WIPED]), { kind: "promise", founders: NEW_LIST });
  assert.equal(nextBootstrapStep(ahead, [behind, WIPED]).kind, "wait");
  assert.deepEqual(nextBootstrapStep(ahead, [RUNNING, WIPED]), {
    kind: "create",
    clusterId: RUNNING.clusterId,
    founders: OLD_LIST,
  });
});

test("new coordinators wait for the existing ones, even if they are the majority", () => {
  assert.equal(nextBootstrapStep(pod("c4"), [pod("c5")]).kind, "wait");
  assert.equal(nextBootstrapStep(pod("c4"), [pod("c5"), { ...RUNNING, expect: 1 }]).kind, "join");
});

test("no order of messages and lost data directories leaves two tiers, or a bootstrap that is stuck", () => {
  const ids = ["c1", "c2", "c3"];
  const action = fc.record({
    who: fc.constantFrom(...ids),
    misses: fc.constantFrom("", "", "", ...ids),
    faultChoice: fc.nat(5),
  });
  const withoutFaults = [...ids, ...ids, ...ids].map((who) => ({ who, misses: "", faultChoice: 1 }));
  fc.assert(
    fc.property(fc.array(action, { maxLength: 40, size: "max" }), (actions) => {
      const views = new Map(ids.map((id) => [id, pod(id)]));
      const tiers = () => new Set([...views.values()].flatMap(({ clusterId }) => clusterId || []));
      for (const [at, { who, misses, faultChoice }] of [...actions, ...withoutFaults].entries()) {
        if (faultChoice === 0) views.set(who, pod(who, { self: founder(who, `disk-${at}`) }));
        const own = views.get(who);
        if (own?.clusterId !== "") continue;
        const step = nextBootstrapStep(
          own,
          [...views.values()].filter(({ self }) => ![who, misses].includes(self.id)),
        );
        assert.notEqual(step.kind, "refuse");
        if (step.kind === "promise") views.set(who, { ...own, promised: step.founders });
        if (step.kind === "create")
          views.set(who, {
            ...own,
            clusterId: step.clusterId,
            members: step.founders,
            promised: step.founders,
          });
        assert.ok(tiers().size <= 1);
      }
      assert.equal(tiers().size, 1);
    }),
  );
});

function describeStep(step: BootstrapStep): string {
  return step.kind === "refuse" ? `${step.problem}. ${step.remedy}` : step.kind;
}
