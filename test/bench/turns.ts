/**
 * Measures how long a coordinator's event loop stalls when many nodes fail together. A turn is one synchronous piece of
 * work, measured in CPU time to exclude machine load. Target: no turn over 50 ms. Three coordinators vote, and five
 * peer agents check each failing node.
 * Run: node --import tsx test/bench/turns.ts [--nodes 10000] [--agents 1000] [--failures 1000] [--clusters 1]
 */
import { readFileSync } from "node:fs";
import type { Transition } from "../../common/model/decision.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeRef } from "../../common/model/node.js";
import { Decider } from "../../coordinator/decide/decider.js";
import { nodeChores } from "../../coordinator/decide/housekeeping.js";
import type { DeciderContext, MemberVote } from "../../coordinator/decide/context.js";
import { compressPayload, decompressPayload } from "../../coordinator/replica/log-replica.js";
import { AssignmentPlan } from "../../coordinator/fleet/assignment.js";
import { ObserverRing, chooseObservers } from "../../coordinator/fleet/observers.js";
import type { ObserverCandidate } from "../../coordinator/fleet/observers.js";
import { encodeCommand } from "../../coordinator/state/codec.js";
import type { Command } from "../../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../../coordinator/state/features.js";
import { captureSnapshot, StateMachine } from "../../coordinator/state/machine.js";
import { aReport, PASSED, REFUSED } from "../support/decision-fixtures.js";
import { clusterOf, nodeOf, triggerOf } from "../support/cluster-config.js";
import { readOptions, rounded, textTable } from "./support/figures.js";

const { numbers } = readOptions(process.argv.slice(2), {
  nodes: 10_000,
  agents: 1_000,
  failures: 1_000,
  clusters: 1,
});
const MEMBERS = ["c1", "c2", "c3"];
const PEERS = 5;
const START_MS = 1_000_000;
/** Long enough for all decisions, and too short for the observations to become stale. */
const PHASE_MS = 10_000;

const agents = Array.from({ length: numbers.agents }, (_, at) => ({
  id: `host-${at}`,
  zone: `zone-${at % 3}`,
}));
const ring = new ObserverRing<ObserverCandidate>();
for (const agent of agents) ring.set(agent.id, agent);
const nodes = Array.from({ length: numbers.nodes }, (_, at): NodeRef => ({
  cluster: `web${Math.floor((at * numbers.clusters) / numbers.nodes)}`,
  addr: `10.${at >> 16}.${(at >> 8) & 255}.${at & 255}:80`,
}));
const agentOf = new Map(nodes.map((node, at) => [nodeKey(node), agents[at % agents.length]?.id ?? ""]));
const failing = nodes.filter((_, at) => at % Math.ceil(numbers.nodes / numbers.failures) === 0);

const turns = new Map<string, { count: number; longestMs: number; allMs: number }>();

/** CPU time of this thread only, which excludes the garbage collection and compiler threads. */
function threadMs(): number {
  return Number(readFileSync("/proc/thread-self/schedstat", "utf8").split(" ")[0]) / 1e6;
}

/** Runs one synchronous piece of work and records its CPU time under `name`. */
function measureTurn<Result>(name: string, work: () => Result): Result {
  const beforeMs = threadMs();
  const result = work();
  const lastedMs = threadMs() - beforeMs;
  const totals = turns.get(name) ?? { count: 0, longestMs: 0, allMs: 0 };
  turns.set(name, {
    count: totals.count + 1,
    longestMs: Math.max(totals.longestMs, lastedMs),
    allMs: totals.allMs + lastedMs,
  });
  return result;
}

const machine = new StateMachine();
let nowMs = START_MS;

function commit(command: Command, name = "other"): void {
  const payload = measureTurn(`${name}: encode`, () =>
    compressPayload(encodeCommand({ atMs: nowMs, by: "leader", command })),
  );
  measureTurn(`${name}: apply`, () =>
    machine.apply({ index: machine.view.index + 1, term: 1, payload: decompressPayload(payload) }),
  );
}

const world: DeciderContext = {
  coordinatorId: "c1",
  state: machine.view,
  members: () => MEMBERS,
  localAgentOf: (node) => agentOf.get(nodeKey(node)) ?? null,
  zoneOf: () => "",
  mayProbe: () => true,
};

commit({ type: "raiseFeatureLevel", level: FEATURE_LEVEL, version: "bench" });
const clusters = [...new Set(nodes.map(({ cluster }) => cluster))].map((name) =>
  clusterOf({
    name,
    nodes: nodes.filter(({ cluster }) => cluster === name).map(({ addr }) => nodeOf(addr)),
    triggers: [triggerOf("set", ["active"]), triggerOf("each", ["state"])],
  }),
);
const check = clusters[0]?.checks[0]?.id ?? "";
commit(
  {
    type: "applyConfig",
    config: { clusters: Object.fromEntries(clusters.map((each) => [each.name, each])), balancers: {} },
    yaml: "",
    source: "file",
    fileHash: "",
    ifRevision: null,
  },
  "configuration",
);
const decider = new Decider(world, nowMs);
for (const { id } of agents) decider.observerConnected(id, "boot", nowMs);
decider.onLeadership(true, nowMs, 1);

/** Feeds the decider observations of these nodes, and matching votes from the other two coordinators. */
function observe(observed: readonly NodeRef[], isHealthy: boolean): void {
  for (const [at, node] of observed.entries()) {
    const observers = [agentOf.get(nodeKey(node)) ?? "", "coordinator:c1"];
    if (!isHealthy)
      for (let peer = 0; peer < PEERS; peer++) observers.push(agents[(at + peer) % agents.length]?.id ?? "");
    const changes = { check, consecutive: 3, refusals: isHealthy ? 0 : 3 };
    for (const observer of observers)
      decider.onReports(observer, [aReport(node, isHealthy ? PASSED : REFUSED, nowMs, changes)], nowMs);
    const own = decider.evaluate(node, { nowMs, leaderNowMs: nowMs })?.votes[0];
    for (const voter of MEMBERS.slice(1))
      if (own !== undefined)
        decider.vote(node, { ...own, ballot: { ...own.ballot, voter } } satisfies MemberVote, nowMs);
  }
}

/** Ticks the decider for PHASE_MS of simulated time and commits its decisions. */
function decide(name: string): void {
  let transitions: readonly Transition[] = [];
  for (const endMs = nowMs + PHASE_MS; nowMs < endMs;) {
    const step = measureTurn(`${name}: decide`, () => decider.tick({ nowMs, leaderNowMs: nowMs }));
    if (step.probes.length > 0)
      measureTurn(`${name}: choose observers`, () => {
        for (const { node } of step.probes)
          chooseObservers(
            node.node,
            ring.near(node.node, () => true),
          );
      });
    transitions = step.decision ?? [];
    if (transitions.length > 0) {
      const command: Command = { type: "cut", transitions, term: 1 };
      commit(command, name);
      measureTurn(`${name}: settle`, () => decider.onCommitted(command));
    }
    nowMs = Math.max(nowMs + 1, Math.min(step.nextTickAtMs, nowMs + 50));
  }
}

observe(nodes, true);
decide("all come up");
nowMs += 60_000;
observe(nodes, true);
decide("quiet");
observe(nodes, true);
observe(failing, false);
decide("many fail");

const plan = new AssignmentPlan({ state: machine.view }, "here");
for (const [at, { id }] of agents.entries())
  measureTurn("assign checks to a new agent", () => {
    const where = {
      host: id,
      addresses: [`10.0.${at >> 8}.${at & 255}`],
      networkIdentity: id,
      unverified: [],
    };
    plan.setAgent(id, { id, ...where, isCertified: true, isConnected: true });
    plan.assignmentOf(id);
  });
measureTurn("chores", () => nodeChores(machine.view, nowMs));
for (
  const steps = captureSnapshot(machine.view)[Symbol.iterator]();
  measureTurn("snapshot: one chunk", () => steps.next()).done !== true;
);

const down = [...machine.view.nodes.values()].filter(({ state }) => state === "down").length;
console.log(
  `${numbers.nodes} nodes, ${numbers.agents} agents, ${numbers.failures} simultaneous failures; ${down} are down`,
);
console.log(
  textTable(
    ["turn", "count", "longest ms", "all ms"],
    [...turns].map(([name, { count, longestMs, allMs }]) => [
      name,
      ...[count, longestMs, allMs].map((each) => String(rounded(each))),
    ]),
  ),
);
