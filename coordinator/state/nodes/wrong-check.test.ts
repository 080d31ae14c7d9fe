import assert from "node:assert/strict";
import { test } from "node:test";

import { ScriptedState } from "../../../test/support/scripted-state.js";
import { activeAddrs } from "../state.js";

const keys = (names) => [...names].map((name) => `web/${name}:1`);
const config = (names) =>
  `{web: {type: http, nodes: ${JSON.stringify([...names].map((name) => `${name}:1`))}, health_checks: [{type: tcp}]}}`;
const inRotation = ({ state }) => activeAddrs(state, "web").join("").replaceAll(":1", "");
const ERRING = { symptom: "erring" } as const;

function underWrongCheck(level?: number) {
  return new ScriptedState(config("abc"), level)
    .decide(keys("abc"), "healthy")
    .decide(keys("abc"), "down", ERRING);
}

function failRequests(script, name, phase) {
  const { addr, epoch, cutIndex } = script.state.nodes.get(`web/${name}:1`);
  const peers = { requests: 0, failed: 0 };
  const failures = { phase, requests: 9, failed: 9, peers, windowMs: 1_000, ejections: 0 };
  script.apply({ type: "noteRequests", cluster: "web", findings: [{ addr, epoch, cutIndex, failures }] });
}

for (const listed of ["xyz", "abcwxyz"])
  test(`under a wrong check, listing the nodes ${listed} takes no server out before the new ones pass`, () => {
    const script = underWrongCheck().configure(config(listed));

    assert.equal(inRotation(script), "abc");
    assert.equal(inRotation(script.decide(keys("x"), "healthy")), "abcx");
    assert.equal(inRotation(script.decide(keys("yz"), "healthy")), "xyz");
  });

test("the first results of a new cluster start no panic, and older entries replay as before", () => {
  assert.equal(new ScriptedState(config("abcde")).decide(keys("ab"), "down").state.panics.size, 0);
  assert.equal(underWrongCheck(22).configure(config("abcxyz")).state.panics.size, 0);
});

for (const [past, details, expected, passing = ""] of [
  ["had exited", { isConclusive: true }, "abc"],
  ["was unreachable", { symptom: "unreachable" }, "abc"],
  ["had exited, and another passes", { isConclusive: true }, "bc", "b"],
  ["was running", {}, "bc"],
] as const)
  test(`under a wrong check, the rotation is ${expected} once a server responds that failed requests while it ${past}`, () => {
    const script = underWrongCheck().decide(keys("a"), "down", details);
    if (passing !== "") script.decide(keys(passing), "healthy");
    failRequests(script, "a", "down");

    assert.equal(inRotation(script.decide(keys("a"), "down", ERRING)), expected);
  });

test("with a low threshold, unchecked nodes do not turn panic mode on and off", () => {
  const low = (names) => config(names).replace("type: http", "type: http, policy: {panic_threshold: 0.3}");
  const script = new ScriptedState(low("ax")).decide(keys("a"), "healthy").decide(keys("a"), "down", ERRING);

  assert.equal(inRotation(script), "a");
  assert.equal(inRotation(script.configure(low("axy"))), "a");
});

test("a node that passes its checks but fails its requests does not keep a restarted server out", () => {
  const script = underWrongCheck()
    .configure(config("abc").replace("type: http", "type: http, policy: {eject_outliers: true}"))
    .decide(keys("a"), "down", { isConclusive: true })
    .decide(keys("b"), "healthy");
  failRequests(script, "a", "down");
  failRequests(script, "b", "ejected");

  assert.equal(inRotation(script.decide(keys("a"), "down", ERRING)), "ac");
});
