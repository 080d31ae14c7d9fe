/** The traffic judge and the command around it, with made-up histories in place of servers. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { temporaryFolder } from "../../support/at-end.js";
import { parseOptions } from "../options.js";
import { PlayError } from "../play.js";
import { faultNumbers } from "../schedule.js";
import type { ClientRequest, Ending } from "./history.js";
import { huntTraffic } from "./hunt.js";
import type { TrafficHunt } from "./hunt.js";
import { judgeEnding, judgeTraffic } from "./judge.js";
import { MANAGED, PROXIES } from "./schedule.js";
import type { Proxy } from "./schedule.js";

const [A, B] = ["h1:8080", "h2:8080"] as const;
const NAMES_B = [`node shop/${B}: a problem`];

function failed(proxy: Proxy, count: number, changes: Partial<ClientRequest> = {}): ClientRequest[] {
  return Array.from({ length: count }, () => ({
    proxy,
    sentMs: 3_500,
    durationMs: 5,
    outcome: "503",
    server: "h2",
    hasAgent: true,
    ...changes,
  }));
}

/** A works, and is in rotation. The arguments describe B. */
function endingWith(
  truth: Ending["truth"][string],
  state: string,
  active: boolean,
  problems: readonly string[] = [],
) {
  const nodes = [
    { addr: A, state: "healthy", active: true },
    { addr: B, state, active },
  ];
  return {
    truth: { [A]: "works", [B]: truth },
    dns: active ? ["h2", "h1"] : ["h1"],
    triggered: active ? [A, B] : [A],
    status: { nodes, healthy: state === "healthy" ? 2 : 1, headline: "", problems },
  } satisfies Ending;
}

const HEALTHY = endingWith("works", "healthy", true);
const worse = (...parts: ClientRequest[][]): string =>
  judgeTraffic({ requests: parts.flat(), ending: HEALTHY })
    .violations.map(({ rule }) => rule)
    .join();
const untrue = (ending: Ending): string => [...new Set(judgeEnding(ending).map(({ rule }) => rule))].join();

test("each managed proxy may have slightly more bad requests than the plain HAProxy, but not clearly more", () => {
  for (const proxy of MANAGED) {
    assert.equal(worse(failed(proxy, 10)), "");
    assert.equal(worse(failed(proxy, 30)), proxy);
    assert.equal(worse(failed(proxy, 230), failed("plain-haproxy", 200)), "");
    assert.equal(worse(failed(proxy, 280), failed("plain-haproxy", 200)), proxy);
  }
});

test("slow and unfinished requests are bad", () => {
  assert.equal(worse(failed("envoy", 50, { outcome: "200", durationMs: 800 })), "");
  assert.equal(worse(failed("envoy", 50, { outcome: "200", durationMs: 1_000 })), "envoy");
  assert.equal(worse(failed("envoy", 50, { outcome: "unfinished" })), "envoy");
});

test("the plain nginx is the rival only of nginx, and only while the agent is missing", () => {
  const alone = { hasAgent: false };
  const all = MANAGED.flatMap((proxy) => failed(proxy, 100, alone));

  assert.equal(worse(all, failed("plain-nginx", 100, alone)), "haproxy,envoy");
  assert.equal(worse(all, failed("plain-haproxy", 100, alone)), "nginx");
  assert.equal(worse(failed("nginx", 100), failed("plain-nginx", 100)), "nginx");
});

test("requests that are bad at every proxy are counted, and stay in the totals", () => {
  const requests = [
    ...PROXIES.flatMap((proxy) => failed(proxy, 1)),
    ...failed("plain-haproxy", 1, { sentMs: 1 }),
  ];

  const { bad, badEverywhere } = judgeTraffic({ requests, ending: HEALTHY });

  assert.deepEqual([badEverywhere, bad.envoy, bad["plain-haproxy"]], [1, 1, 2]);
});

test("DNS and the trigger must end with the rotation", () => {
  assert.equal(untrue(HEALTHY), "");
  for (const dns of [null, [], ["h1"], ["h1", "h2", "h3"]]) assert.equal(untrue({ ...HEALTHY, dns }), "dns");
  for (const triggered of [null, [], [A], [A, "h2:8081"]])
    assert.equal(untrue({ ...HEALTHY, triggered }), "trigger");
});

test("a failing node must be out of both lists and reported, even if it passes its check", () => {
  for (const [truth, state] of [
    ["fails", "down"],
    ["fails requests", "healthy"],
  ] as const) {
    assert.equal(untrue(endingWith(truth, state, false, NAMES_B)), "");
    assert.equal(untrue(endingWith(truth, state, true, NAMES_B)), "dns,trigger");
    assert.equal(untrue(endingWith(truth, state, false)), "status");
  }
});

test("a working node may be out of rotation only if status reports it, and another node serves", () => {
  const damped = endingWith("works", "healthy", false, NAMES_B);
  const nodes = damped.status.nodes.map((node) => ({ ...node, active: false }));

  assert.equal(untrue(damped), "");
  assert.equal(untrue(endingWith("works", "healthy", false)), "status");
  assert.equal(
    untrue({ ...damped, dns: [], triggered: [], status: { ...damped.status, nodes, problems: [A, B] } }),
    "dns,trigger",
  );
});

test("status must respond, and show each node's true health", () => {
  assert.equal(untrue({ ...HEALTHY, status: null }), "status");
  assert.equal(untrue(endingWith("works", "down", false, NAMES_B)), "status");
  assert.equal(untrue(endingWith("fails", "healthy", false, NAMES_B)), "status");
  for (const change of [
    { healthy: 1 },
    { headline: "1 of 2 nodes of shop is healthy." },
    { headline: "No healthy nodes in shop" },
  ])
    assert.equal(untrue({ ...HEALTHY, status: { ...HEALTHY.status, ...change } }), "status");
});

test("one problem may report several nodes, if their number is right", () => {
  const one = endingWith("fails", "down", false, ["cluster shop: 2 of 3 nodes of shop are down"]);
  const nodes = [...one.status.nodes, { addr: "h3:8080", state: "down", active: false }];

  assert.equal(
    untrue({ ...one, truth: { ...one.truth, "h3:8080": "fails" }, status: { ...one.status, nodes } }),
    "",
  );
  assert.equal(untrue(one), "status");
});

test("nodes may stay in rotation if all fail, but status must report that", () => {
  const truth = { [A]: "fails requests", [B]: "fails requests" } as const;

  assert.equal(
    untrue({ ...endingWith("works", "healthy", true, ["cluster shop: requests fail"]), truth }),
    "",
  );
  assert.equal(untrue({ ...HEALTHY, truth }), "status");
});

async function run(t: TestContext, line: string, play: TrafficHunt["play"]) {
  let out = "";
  const options = parseOptions([...line.split(" "), "--logs", await temporaryFolder(t)]);
  assert.ok(options.traffic);
  const code = await huntTraffic({
    ...options,
    ...options.traffic,
    play,
    print: (text) => void (out += text),
  });
  return { code, out };
}

const playEnvoyBug: TrafficHunt["play"] = async (schedule) => ({
  history: {
    requests: [
      ...failed("envoy", faultNumbers(schedule).includes(2) ? 90 : 5),
      ...failed("plain-haproxy", 10),
    ],
    ending: HEALTHY,
  },
  events: ["2.900 FAULT 2 begins"],
  log: ["3.100 h1 agent a line"],
});

test("a traffic violation prints a timeline, is shrunk and saved, and counts once in the totals", async (t) => {
  const { code, out } = await run(t, "--traffic --seeds 1,2 --jobs 2", playEnvoyBug);

  assert.equal(code, 1);
  assert.match(out, /2\.900 FAULT 2 begins\n +3 .*\| - 90\*503@h2 \| - 10\*503@h2/);
  assert.match(out, /^Bad requests +0 +0 +180 +20 +0\n.* 900% +100%/m);
  const [, path = ""] =
    /replay: npm run chaos -- --traffic --seeds 1 --faults 2\n +log: (.*)/.exec(out) ?? [];
  assert.match(readFileSync(path, "utf8"), /h1 agent a line/);
});

test("the traffic command exits with 0 only if every schedule was played", async (t) => {
  const passed = await run(t, "--traffic --seeds 1 --faults 1,3", playEnvoyBug);
  const broken = await run(t, "--traffic --seeds 1", () => Promise.reject(new PlayError("no Envoy", [])));

  assert.deepEqual([passed.code, broken.code], [0, 2]);
  assert.match(broken.out, /could not be played: no Envoy/);
});
