/** Plays client traffic in virtual time, from the proxies' counters to the committed rotation. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { NO_REQUESTS } from "../../../common/model/requests.js";
import { SCRIPT_START_MS, ScriptedState } from "../../../test/support/scripted-state.js";
import { seededRandom } from "../../../test/support/seeded-random.js";
import { activeAddrs } from "../../state/state.js";
import { RequestHistory } from "./request-history.js";
import { RequestPlanner } from "./request-planner.js";

/** What a proxy counts for one request. */
const OUTCOMES = {
  ok: ["sent", "balanced", "succeeded"],
  error: ["sent", "balanced", "failed"],
  stickyError: ["sent", "failed"],
  hang: ["sent", "balanced"],
  lateAnswer: ["succeeded"],
  haproxyCannotConnect: ["sent", "balanced", "unreached"],
  envoyCannotConnect: ["failed"],
  skipped: [],
} as const;

/** An outcome, or an error rate. */
type Behaviour = (node: number, proxy: number) => keyof typeof OUTCOMES | number;
type Counts = Record<keyof typeof NO_REQUESTS, number>;

const addrOf = (node: number): string => `n:${node}`;
const keyOf = (node: number): string => `web/${addrOf(node)}`;
const only =
  (nodes: readonly number[], outcome: ReturnType<Behaviour>): Behaviour =>
  (node) =>
    nodes.includes(node) ? outcome : "ok";

/** A cluster that has served for ten seconds. Each node in rotation gets `perSecond` requests through each proxy. */
function serve({ size = 3, ejects = true, perSecond = 3, proxies = 1, seed = 1 } = {}) {
  const nodes = Array.from({ length: size }, (_, at) => at + 1);
  const yamlOf = (isOn: boolean): string =>
    JSON.stringify({ web: { type: "http", policy: { eject_outliers: isOn }, nodes: nodes.map(addrOf) } });
  const script = new ScriptedState(yamlOf(ejects)).decide(nodes.map(keyOf), "healthy");
  const { state } = script;
  const random = seededRandom(seed);
  const zeros = (): Counts[][] =>
    Array.from({ length: proxies }, () => nodes.map(() => ({ ...NO_REQUESTS })));
  let [second, epoch, counters, history] = [0, 0, zeros(), new RequestHistory()];
  const nowMs = (): number => SCRIPT_START_MS + second * 1_000;
  let planner = new RequestPlanner(history, nowMs());

  function step(behaviour: Behaviour): void {
    script.at(++second * 1_000);
    const due = Math.floor(second * perSecond) - Math.floor((second - 1) * perSecond);
    const active = new Set(activeAddrs(state, "web"));
    const readings = counters.map((all, proxy) => {
      const servers = all.map((counts, at) => {
        for (let sent = 0; sent < due; sent++) {
          const wanted = behaviour(at + 1, proxy);
          const outcome = typeof wanted === "string" ? wanted : random() < wanted ? "error" : "ok";
          if (active.has(addrOf(at + 1)) || outcome === "lateAnswer")
            for (const name of OUTCOMES[outcome]) counts[name]++;
        }
        return { ...counts, backend: "web", server: keyOf(at + 1) };
      });
      const nodeOf = ({ server }: { readonly server: string }) => state.nodes.get(server);
      return { proxy: String(proxy), counters: { epoch: String(epoch), servers }, nodeOf, isHashed: false };
    });
    history.record(readings, nowMs());
    for (const command of planner.plan(state, nowMs())) script.apply(command);
  }

  const events = () => state.events.filter(({ type }) => type === "requests");
  const web = {
    script,
    events,
    play: (seconds: number, behaviour: Behaviour = () => "ok"): void => {
      for (let left = seconds; left > 0; left--) step(behaviour);
    },
    phases: () => events().map(({ data }) => data["phase"]),
    out: () => nodes.filter((node) => state.nodes.get(keyOf(node))?.rotation.place !== "in"),
    failuresOf: (node: number) => state.nodes.get(keyOf(node))?.requestFailures,
    setEjection: (isOn: boolean) => script.configure(yamlOf(isOn)),
    resetCounters: (isReload: boolean): void => {
      counters = zeros();
      epoch += Number(isReload);
    },
    changeLeader: (): void => {
      history = new RequestHistory();
      planner = new RequestPlanner(history, nowMs());
    },
  };
  web.play(10);
  return web;
}

test("by default an outlier is reported within 15 s, once, and stays in rotation", () => {
  const web = serve({ ejects: false });

  web.play(12, only([2], "error"));
  assert.match(web.events()[0]?.message ?? "", /\d+ of \d+ requests failed in .*, compared with 0 of \d+/);
  const { index } = web.script.state;
  web.play(300, only([2], "error"));

  assert.equal(web.script.state.index, index);
  assert.deepEqual(web.out(), []);
  web.script.apply({ type: "rotate", clusters: ["web"] });
  assert.match(
    web.script.state.events.at(-1)?.message ?? "",
    /n:2 in web is failing requests .* 2 of 3 nodes/,
  );
  web.play(15);
  assert.deepEqual(web.phases(), ["reported", "resolved"]);
});

for (const [name, options, bad, outcome, seconds] of [
  ["one of two", { size: 2 }, [2], "error", 12],
  ["two of three", {}, [1, 3], "error", 12],
  ["one that fails half", { perSecond: 5 }, [2], 0.5, 12],
  ["one that answers only its check", {}, [2], "hang", 12],
  ["one behind three proxies", { proxies: 3 }, [2], "error", 12],
  ["one with a request per second", { perSecond: 1 }, [2], "error", 12],
  ["one with a request every five seconds", { perSecond: 0.2 }, [2], "error", 60],
  ["one of 2,000", { size: 2_000, perSecond: 1 }, [77], "error", 8],
] as const) {
  test(`outliers are ejected: ${name}`, () => {
    const web = serve(options);

    web.play(seconds, only(bad, outcome));

    assert.deepEqual(web.out(), bad);
    assert.ok(!web.phases().includes("shared"));
  });
}

test("four outliers of five are ejected, and return only for short trials", () => {
  const web = serve({ size: 5, perSecond: 10 });
  const bad = [1, 2, 3, 4];

  const seconds = Array.from({ length: 120 }, () => {
    web.play(1, only(bad, "error"));
    return web.out();
  });

  assert.ok(seconds.slice(0, 12).some((out) => out.join() === bad.join()));
  for (const node of bad)
    assert.ok(seconds.filter((out) => !out.includes(node)).length <= 12, `node ${node}`);
  assert.ok(!seconds.flat().includes(5) && !web.phases().includes("shared"));
});

test("each ejection lasts longer, also under a new leader, and a repaired node stays in rotation", () => {
  const web = serve();

  for (let round = 0; round < 10; round++) {
    web.play(27, only([2], "error"));
    web.changeLeader();
  }

  const times = web.events().map(({ atMs }) => atMs);
  const [first = 0, trial = 0, second = 0, , third = 0] = times
    .slice(1)
    .map((atMs, at) => atMs - (times[at] ?? 0));
  assert.ok(trial * 5 < first && first < second && second < third, times.join());
  assert.ok(!web.phases().includes("resolved"));
  web.play(320);
  assert.deepEqual([web.out(), web.failuresOf(2)], [[], undefined]);
});

test("the setting takes effect on a node that fails already", () => {
  const web = serve({ ejects: false });
  web.play(12, only([2], "error"));

  web.setEjection(true);
  web.play(1, only([2], "error"));
  assert.deepEqual(web.out(), [2]);
  web.setEjection(false);
  assert.deepEqual(web.out(), []);
});

test("errors that all nodes share are reported once and remove nothing", () => {
  for (const [size, perSecond, rate] of [
    [1, 5, 1],
    [2, 3, 0.5],
    [3, 3, 1],
    [3, 50, 0.2],
    [5, 1, 0.9],
    [200, 0.5, 0.3],
  ] as const) {
    const web = serve({ size, perSecond, seed: size });

    web.play(120, () => rate);
    web.play(40);

    assert.deepEqual(web.phases(), ["shared", "resolved"], `${size} nodes fail ${rate}`);
  }
});

test("rare errors, a short burst, a stall, counter resets and a new leader write nothing", () => {
  const web = serve({ perSecond: 20 });
  const { index } = web.script.state;

  web.play(120, () => 0.02);
  web.play(3, only([2], "error"));
  web.play(20);
  web.play(4, only([3], "hang"));
  web.changeLeader();
  for (const isReload of [true, false]) {
    web.play(10);
    web.resetCounters(isReload);
  }
  web.play(10);

  assert.equal(web.script.state.index, index);
});

test("frequent reloads do not hide an outlier", () => {
  const web = serve();

  for (let second = 0; second < 12; second++) {
    web.resetCounters(true);
    web.play(1, only([2], "error"));
  }

  assert.deepEqual(web.out(), [2]);
});

test("the errors of a sticky client, of one proxy and of a primary are only reported", () => {
  const [sticky, proxy, primary] = [serve(), serve({ proxies: 2 }), serve()];
  primary.script.decide(keyOf(2), "healthy", { role: "primary" });

  sticky.play(90, only([2], "stickyError"));
  proxy.play(90, (node, through) => (node === 2 && through === 0 ? "error" : "ok"));
  primary.play(90, only([2], "error"));

  const all = [sticky, proxy, primary];
  for (const web of all) assert.deepEqual(web.phases(), ["reported"]);
  assert.deepEqual(
    all.map((web) => web.failuresOf(2)?.obstacle),
    ["pinned", "otherProxy", "primary"],
  );
});

test("a node to which the only busy proxy cannot connect is no outlier", () => {
  for (const outcome of ["haproxyCannotConnect", "envoyCannotConnect", "skipped"] as const) {
    const web = serve();

    web.play(5, only([2], "hang"));
    web.play(90, only([2], outcome));

    assert.deepEqual(web.phases(), [], outcome);
  }
});

test("nodes that serve most requests are ejected only within the removal budget", () => {
  const web = serve({ perSecond: 100 });

  web.play(25, only([1, 2], 0.3));

  assert.equal(web.out().length, 1);
});

test("an ejection ends early if the errors move to the other nodes", () => {
  const web = serve({ perSecond: 50 });
  web.play(8, only([2], 0.5));
  assert.deepEqual(web.out(), [2]);

  web.play(8, () => 0.4);

  assert.deepEqual(web.out(), []);
});

test("bad requests that round robin happens to send to one node do not keep it out", () => {
  const web = serve({ size: 2, perSecond: 10 });
  const alternating = (): void => web.play(1, web.out().length === 0 ? only([2], "error") : () => 1);
  for (let second = 0; second < 40; second++) alternating();
  const { index } = web.script.state;

  for (let second = 0; second < 100; second++) alternating();

  assert.deepEqual([web.out(), web.script.state.index], [[], index]);
});

test("within the budget, a second outlier does not end the ejection of the first", () => {
  const web = serve({ size: 6, perSecond: 10 });

  web.play(10, only([1], "error"));
  web.play(12, only([1, 2], "error"));

  assert.deepEqual(web.phases(), ["ejected", "ejected"]);
});

test("a report ends when the traffic does", () => {
  const web = serve();

  web.play(12, only([2], "error"));
  web.play(120, () => "skipped");

  assert.deepEqual([web.out(), web.failuresOf(2)], [[], undefined]);
});

for (const [bad, outcome] of [
  [[1, 2, 3], "error"],
  [[1, 2], "hang"],
] as const) {
  test(`no safeguard keeps down nodes whose last requests failed, and they return without delay: ${outcome}`, () => {
    const web = serve({ size: 5, perSecond: 2, ejects: false });

    for (let outage = 0; outage < 2; outage++) {
      web.play(1, only(bad, outcome));
      web.script.decide(bad.map(keyOf), "down");
      web.play(1, only(bad, "skipped"));
      assert.deepEqual(web.out(), bad);
      web.changeLeader();
      web.play(600);
      assert.deepEqual(web.out(), bad);

      web.script.decide(bad.map(keyOf), "healthy");
      assert.deepEqual(web.out(), []);
      web.play(5);
    }
    assert.deepEqual(new Set(web.phases()), new Set(["down"]));
  });
}

test("with a wrong check, neither some errors nor a common outage remove a node", () => {
  const web = serve();
  web.script.decide([1, 2, 3].map(keyOf), "down");

  web.play(120, () => 0.2);
  web.play(10, () => "error");
  web.play(1, only([2, 3], "error"));
  web.play(10);

  assert.deepEqual(web.out(), []);
});

test("a late answer shows that a down node is merely slow", () => {
  const web = serve({ size: 5 });
  web.script.decide([1, 2].map(keyOf), "down");
  const [kept = 0] = [1, 2].filter((node) => !web.out().includes(node));
  web.play(3, only([kept], "hang"));
  assert.deepEqual(web.out(), [1, 2]);

  web.play(1, only([kept], "lateAnswer"));

  assert.equal(web.out().length, 1);
});

test("a finding from before a node's recovery is ignored", () => {
  const web = serve();
  web.script.decide(keyOf(2), "down");
  const { addr, epoch, cutIndex } = web.script.state.nodes.get(keyOf(2)) ?? assert.fail();
  const counts = { requests: 3, failed: 3 };
  const failures = { ...counts, peers: counts, windowMs: 1, phase: "down", ejections: 0 } as const;

  web.script.decide(keyOf(2), "healthy");
  web.script.apply({ type: "noteRequests", cluster: "web", findings: [{ addr, epoch, cutIndex, failures }] });

  assert.equal(web.failuresOf(2), undefined);
});

/** Five nodes that serve although all fail their checks. */
function serveWithWrongCheck() {
  const web = serve({ size: 5, ejects: false });
  web.script.decide([1, 2, 3, 4, 5].map(keyOf), "down", { symptom: "erring" });
  web.play(10);
  return web;
}

test("with a wrong check, all nodes return soon after each rolling deploy", () => {
  const web = serveWithWrongCheck();

  for (let deploy = 0; deploy < 4; deploy++) {
    for (const node of [1, 2, 3, 4]) web.play(3, only([node], "error"));
    web.play(10);

    assert.deepEqual(web.out(), []);
  }
});

test("with a wrong check, broken nodes are tried rarely, but immediately when the last node fails", () => {
  const web = serveWithWrongCheck();
  let secondsIn = 0;
  for (let second = 0; second < 300; second++) {
    web.play(1, only([1, 2, 3, 4], "error"));
    secondsIn += Number(web.out().length < 4);
  }
  assert.ok(secondsIn < 30, `${secondsIn} s`);

  web.play(10, only([5], "error"));

  assert.ok(
    web.out().every((node) => node === 5),
    `Out: ${web.out().join()}`,
  );
});

test("a general overload does not leave all traffic to the last node that answers", () => {
  const web = serve({ size: 5 });
  web.script.decide([1, 2, 3, 4].map(keyOf), "down");
  web.play(10, only([1, 2, 3, 4], "hang"));
  web.script.decide(keyOf(5), "down");

  for (let second = 0; second < 60; second++) {
    web.play(1, only([1, 2, 3, 4], "hang"));
    assert.ok(web.out().length <= 2, `Out: ${web.out().join()}`);
  }
  web.play(70);

  assert.deepEqual(web.out(), []);
});

test("broken nodes are out again after a short outage of the healthy ones", () => {
  const web = serve({ size: 5 });
  web.script.decide([1, 2, 3].map(keyOf), "down");
  web.play(120, only([1, 2, 3], "error"));

  web.script.decide([4, 5].map(keyOf), "down");
  web.play(3, () => "error");
  web.script.decide([4, 5].map(keyOf), "healthy");
  web.play(120, only([1, 2, 3], "skipped"));

  assert.deepEqual(web.out(), [1, 2, 3]);
});

for (const down of [[2], [1, 2]]) {
  test(`a node that serves most requests returns when the budget is exceeded: ${down.length} of 2 down`, () => {
    const web = serve({ size: 2, perSecond: 200 });
    web.play(12, only([1], 0.2));
    assert.deepEqual(web.out(), [1]);

    web.script.decide(down.map(keyOf), "down");
    web.play(1, (node) => (node === 1 ? 0.2 : "hang"));

    assert.ok(!web.out().includes(1), `Out: ${web.out().join()}`);
  });
}

test("beyond the budget, a node that fails every request gets only rare and short trials", () => {
  const web = serve();
  web.play(12, only([1], "error"));

  web.script.decide(keyOf(2), "down");
  let secondsIn = 0;
  for (let second = 0; second < 300; second++) {
    web.play(1, only([1], "error"));
    secondsIn += Number(!web.out().includes(1));
  }

  assert.ok(secondsIn <= 15, `${secondsIn} s`);
});

test("after an operator ends an ejection, only new errors cause another", () => {
  const web = serve();
  web.play(8, only([2], "error"));
  assert.deepEqual(web.out(), [2]);

  const node = { cluster: "web", addr: addrOf(2) };
  web.script.apply({ type: "setOverlay", node, overlay: null, endsPenalties: true });
  web.play(2);
  assert.deepEqual(web.out(), []);

  web.play(8, only([2], "error"));
  assert.deepEqual(web.out(), [2]);
});

test("with a wrong check, a restarted server is not taken out for the failures of its old process", () => {
  const web = serveWithWrongCheck();
  web.play(1, only([2], "error"));
  web.script.decide(keyOf(2), "down", { isConclusive: true });
  web.script.decide(keyOf(2), "down", { symptom: "erring" });

  web.play(2, only([2], "skipped"));

  assert.deepEqual(web.out(), []);
});

test("a spare replaces an ejected node, but not one that is only reported", () => {
  for (const [ejects, out] of [
    [true, [2]],
    [false, [4]],
  ]) {
    const web = serve({ size: 4 });
    const cluster = {
      type: "http",
      min_active_nodes: 3,
      policy: { eject_outliers: ejects },
      nodes: [1, 2, 3, 4].map(addrOf),
    };
    web.script.configure(JSON.stringify({ web: cluster })).override(keyOf(4), "spare");

    web.play(12, only([2], "error"));

    assert.deepEqual(web.out(), out);
  }
});

for (const [name, options, bad, symptom, seconds] of [
  ["most return errors", {}, [1, 2], "erring", 20],
  ["most return errors, with little traffic", { perSecond: 0.5 }, [1, 2], "erring", 70],
  ["two of five hang", { size: 5 }, [1, 2], undefined, 40],
  ["four of five hang", { size: 5 }, [1, 2, 3, 4], undefined, 40],
] as const) {
  test(`down nodes leave the rotation if the proxies skipped them before any failure was counted: ${name}`, () => {
    const web = serve({ ...options, ejects: false });
    web.changeLeader();
    web.script.decide(bad.map(keyOf), "down", { symptom });

    web.play(seconds, only(bad, "skipped"));

    assert.deepEqual(web.out(), bad);
    assert.match(
      web.events()[0]?.message ?? "",
      /no requests to it in .*, while the other nodes served \d+$/,
    );
    const { index } = web.script.state;
    web.play(300);
    assert.equal(web.script.state.index, index);
  });
}

test("panic mode keeps down nodes that serve, or that the others have not been shown to replace", () => {
  const cases: Record<string, [number, Behaviour]> = {
    "a short skip": [8, only([1, 2], "skipped")],
    "one proxy uses them": [90, (node, proxy) => (node === 3 || proxy === 0 ? "ok" : "skipped")],
    "no traffic": [90, () => "skipped"],
    "the other node sheds load": [90, (node) => (node === 3 ? 0.5 : "skipped")],
  };
  for (const [name, [seconds, behaviour]] of Object.entries(cases)) {
    const web = serve({ proxies: 2 });
    web.script.decide([1, 2].map(keyOf), "down", { symptom: "erring" });

    web.play(seconds, behaviour);

    assert.deepEqual(web.out(), [], name);
  }
});

test("skipped nodes return when a wrong check reaches the last node", () => {
  const web = serve();
  web.script.decide([1, 2].map(keyOf), "down", { symptom: "erring" });
  web.play(30, only([1, 2], "skipped"));
  assert.deepEqual(web.out(), [1, 2]);

  web.script.decide(keyOf(3), "down", { symptom: "erring" });
  web.play(1);

  assert.deepEqual(web.out(), []);
});

for (const broken of [[], [1], [2]]) {
  test(`a cluster that has ejected half of its nodes soon regains one that has recovered: ${broken.join() || "none"} still broken`, () => {
    const web = serve({ size: 4 });
    web.play(7, only([1, 2], "error"));
    assert.deepEqual(web.out(), [1, 2]);

    web.play(15, only(broken, "error"));

    assert.ok(web.out().length <= 1 && broken.every((node) => web.out().includes(node)), web.out().join());
  });
}

/** Node 3 has carried the traffic of two down nodes, which the proxies skip. */
function serveWithSkips() {
  const web = serve({ perSecond: 10 });
  web.script.decide([1, 2].map(keyOf), "down");
  web.play(20, only([1, 2], "skipped"));
  assert.deepEqual(web.out(), [1, 2]);
  return web;
}

test("skipped nodes return while the others fail or build up a backlog, but not when the traffic ends", () => {
  let count = 0;
  const cases: [Behaviour, number[]][] = [
    [() => 0.6, []],
    [() => "hang", []],
    [() => (count++ % 3 === 0 ? "ok" : "hang"), []],
    [() => "haproxyCannotConnect", []],
    [() => "envoyCannotConnect", []],
    [() => "skipped", [1, 2]],
  ];
  for (const [survivor, out] of cases) {
    const web = serveWithSkips();

    for (const seconds of [5, 120]) {
      web.play(seconds, (node, proxy) => (node === 3 ? survivor(node, proxy) : "skipped"));
      assert.deepEqual(web.out(), out, String(survivor));
    }
  }
});

test("a node that keeps collapsing under the traffic of skipped ones is left alone with it only rarely", () => {
  const web = serveWithSkips();
  let collapses = 0;

  for (let second = 0; second < 600; second++) {
    web.play(1, only([1, 2], "skipped"));
    if (web.out().length === 0) continue;
    collapses++;
    web.script.decide(keyOf(3), "down");
    web.play(1);
    assert.deepEqual(web.out(), []);
    web.script.decide(keyOf(3), "healthy");
  }

  assert.ok(collapses <= 5, `${collapses} times`);

  web.script.decide([1, 2].map(keyOf), "healthy");
  web.play(10);
  web.script.decide([1, 2].map(keyOf), "down");
  web.play(20, only([1, 2], "skipped"));
  assert.deepEqual(web.out(), [1, 2], "the next outage starts afresh");
});

test("a long ejection beyond the budget ends early only if the other nodes do not keep up", () => {
  const web = serve({ perSecond: 10 });
  web.script.decide(keyOf(2), "down", { isConclusive: true });
  while (web.failuresOf(1)?.ejections !== 3) web.play(1, only([1], "error"));
  web.play(60);
  assert.deepEqual(web.out(), [1, 2]);

  let count = 0;
  web.play(5, (node) => (node === 3 && count++ % 2 === 0 ? "hang" : "ok"));

  assert.deepEqual(web.out(), [2]);
});

test("some errors, a short pause or a degraded peer do not bring skipped nodes back, but their own response does", () => {
  const web = serveWithSkips();
  const before = web.events().length;

  web.play(1, () => "hang");
  web.play(60);
  web.play(600, () => 0.05);
  web.script.decide(keyOf(3), "degraded");
  web.play(30);
  assert.equal(web.events().length, before);

  web.play(1, only([1], "lateAnswer"));
  assert.deepEqual(web.out(), [2]);
});

for (const faultSeconds of [7, 10, 15, 20, 30, 60, 120]) {
  test(`a needed node that failed for ${faultSeconds} s is then missing no longer than its ejections helped`, () => {
    const web = serve({ perSecond: 10 });
    web.script.decide(keyOf(2), "down");
    const secondsOut = (seconds: number, behaviour?: Behaviour): number =>
      Array.from({ length: seconds }).filter(() => {
        web.play(1, behaviour);
        return web.out().includes(1);
      }).length;

    const saved = secondsOut(faultSeconds, only([1], "error"));
    const missing = secondsOut(300);

    assert.ok(saved > 0 && missing <= saved + 1, `saved ${saved} s, missing for ${missing} s`);
  });
}

for (const outcome of ["error", "hang"] as const) {
  test(`early trials do not prolong an ejection once the budget allows it: ${outcome}`, () => {
    for (const faultSeconds of [15, 25, 45, 120]) {
      const web = serve({ perSecond: 10 });
      web.play(faultSeconds, only([1, 2], outcome));

      web.play(Math.max(30, faultSeconds));

      assert.deepEqual(web.out(), [], `${faultSeconds} s`);
    }
  });
}
