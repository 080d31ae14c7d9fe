/**
 * How long a coordinator's event loop stands still when much fails at once: `node --import tsx bench/turns.ts [--nodes 10000]
 * [--agents 1000] [--failures 1000] [--clusters 1]`. Target: no turn over 50 ms. Processor time of each piece that runs without a break, so
 * that a busy machine does not count; three coordinators vote, and five agents look at each node that fails.
 */
import { readFileSync } from "node:fs";
import type { Transition } from "../common/model/cut.js";
import { nodeKey } from "../common/model/node.js";
import type { NodeRef } from "../common/model/node.js";
import { Decider } from "../coordinator/decide/decider.js";
import { nodeChores } from "../coordinator/decide/housekeeping.js";
import type { DeciderWorld, MemberVote } from "../coordinator/decide/world.js";
import { packPayload, unpackPayload } from "../coordinator/log/replica/replica-over-log.js";
import { Plan } from "../coordinator/observe/assignment.js";
import { ObserverRing, chooseObservers } from "../coordinator/observe/observers.js";
import type { ObserverCandidate } from "../coordinator/observe/observers.js";
import { encodeCommand } from "../coordinator/state/codec.js";
import type { Command } from "../coordinator/state/commands.js";
import { FEATURE_LEVEL } from "../coordinator/state/features.js";
import { capture, StateMachine } from "../coordinator/state/machine.js";
import { aReport, PASSED, REFUSED } from "../test/support/decision-fixtures.js";
import { clusterOf, nodeOf, triggerOf } from "../test/support/cluster-config.js";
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
/** Long enough for all to be decided, and too short for what was seen to become stale. */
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

/** Processor time of this thread alone: others collect garbage and compile. */
function threadMs(): number {
  return Number(readFileSync("/proc/thread-self/schedstat", "utf8").split(" ")[0]) / 1e6;
}

/** A piece that nothing else comes between. */
function turn<Result>(name: string, work: () => Result): Result {
  const beforeMs = threadMs();
  const result = work();
  const lastedMs = threadMs() - beforeMs;
  const known = turns.get(name) ?? { count: 0, longestMs: 0, allMs: 0 };
  turns.set(name, {
    count: known.count + 1,
    longestMs: Math.max(known.longestMs, lastedMs),
    allMs: known.allMs + lastedMs,
  });
  return result;
}

const machine = new StateMachine();
let nowMs = START_MS;

function commit(command: Command, name = "other"): void {
  const payload = turn(`${name}: encode`, () =>
    packPayload(encodeCommand({ atMs: nowMs, by: "leader", command })),
  );
  turn(`${name}: apply`, () =>
    machine.apply({ index: machine.view.index + 1, term: 1, payload: unpackPayload(payload) }),
  );
}

const world: DeciderWorld = {
  coordinatorId: "c1",
  state: machine.view,
  members: () => MEMBERS,
  agentBeside: (node) => agentOf.get(nodeKey(node)) ?? null,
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
for (const { id } of agents) decider.observerFound(id, "boot", nowMs);
decider.leadership(true, nowMs, 1);

/** What everybody sees of these nodes, and what the other two coordinators make of it. */
function see(seen: readonly NodeRef[], isWell: boolean): void {
  for (const [at, node] of seen.entries()) {
    const observers = [agentOf.get(nodeKey(node)) ?? "", "coordinator:c1"];
    if (!isWell)
      for (let peer = 0; peer < PEERS; peer++) observers.push(agents[(at + peer) % agents.length]?.id ?? "");
    const changes = { check, consecutive: 3, refusals: isWell ? 0 : 3 };
    for (const observer of observers)
      decider.reports(observer, [aReport(node, isWell ? PASSED : REFUSED, nowMs, changes)], nowMs);
    const own = decider.judgement(node, { nowMs, leaderNowMs: nowMs })?.votes[0];
    for (const voter of MEMBERS.slice(1))
      if (own !== undefined)
        decider.vote(node, { ...own, ballot: { ...own.ballot, voter } } satisfies MemberVote, nowMs);
  }
}

/** Ticks as often as the decider asks for it until nothing is left to commit. */
function decide(name: string): void {
  let waiting: readonly Transition[] = [];
  for (const endMs = nowMs + PHASE_MS; nowMs < endMs;) {
    const step = turn(`${name}: decide`, () => decider.tick({ nowMs, leaderNowMs: nowMs }));
    if (step.probes.length > 0)
      turn(`${name}: choose who looks`, () => {
        for (const { node } of step.probes)
          chooseObservers(
            node.node,
            ring.near(node.node, () => true),
          );
      });
    waiting = step.cut ?? [];
    if (waiting.length > 0) {
      const command: Command = { type: "cut", transitions: waiting, term: 1 };
      commit(command, name);
      turn(`${name}: settle`, () => decider.committed(command));
    }
    nowMs = Math.max(nowMs + 1, Math.min(step.nextTickAtMs, nowMs + 50));
  }
}

see(nodes, true);
decide("all come up");
nowMs += 60_000;
see(nodes, true);
decide("quiet");
see(nodes, true);
see(failing, false);
decide("many fail");

const plan = new Plan({ state: machine.view }, "here");
for (const [at, { id }] of agents.entries())
  turn("an agent comes, and is told its work", () => {
    const where = { host: id, addresses: [`10.0.${at >> 8}.${at & 255}`], networkIdentity: id, unshown: [] };
    plan.place(id, { id, ...where, isCertified: true, isConnected: true });
    plan.workOf(id);
  });
turn("chores", () => nodeChores(machine.view, nowMs));
for (
  const steps = capture(machine.view)[Symbol.iterator]();
  turn("snapshot: a piece", () => steps.next()).done !== true;
);

const down = [...machine.view.nodes.values()].filter(({ state }) => state === "down").length;
console.log(
  `${numbers.nodes} nodes, ${numbers.agents} agents, ${numbers.failures} failures at once; ${down} are down`,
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
