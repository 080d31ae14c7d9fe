/** Seeded scenarios for health decisions. Replay one seed: SEED=7 node --import tsx --test FILE */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ABSTAIN_LEVEL } from "../../../common/model/assignment.js";
import { POLICY } from "../../support/decision-fixtures.js";
import { effort } from "../../support/effort.js";
import { HealthSimulation } from "./simulation.js";
import type { HealthSimulationOptions } from "./simulation.js";

const REPLAY = process.env["SEED"];
const SEEDS = effort("SEEDS", { usual: 1, all: 20 });

function seeds(count: number): readonly number[] {
  return REPLAY === undefined ? Array.from({ length: count }, (_, index) => index + 1) : [Number(REPLAY)];
}

function replay(seed: number): string {
  return `seed ${seed}; replay: SEED=${seed} node --import tsx --test test/simulation/health/scenarios.test.ts`;
}

/** Starts a simulation, runs it for 10 s, and asserts that every node is healthy. */
function startHealthy(options: HealthSimulationOptions): HealthSimulation {
  const simulation = new HealthSimulation(options).runUntil(10_000);
  for (const service of simulation.services) {
    assert.equal(
      simulation.stateOf(service),
      "healthy",
      `${service.node.addr} at the start, ${replay(options.seed)}`,
    );
  }
  return simulation;
}

function percentile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.NaN;
}

test("a killed service with a local agent is marked down immediately", (context) => {
  const times: { supervised: number[]; refused: number[] } = { supervised: [], refused: [] };
  // Eight seeds include both kinds of service.
  for (const seed of seeds(Math.max(SEEDS, 8))) {
    const simulation = startHealthy({ seed, nodes: 5, agents: 2 });
    const [victim] = simulation.services;
    assert.ok(victim);

    simulation.kill(victim);
    simulation.runUntil(12_000);

    const [, death] = simulation.history(victim);
    assert.equal(death?.to, "down", replay(seed));
    assert.equal(death?.isConclusive, true, replay(seed));
    (victim.isSupervised ? times.supervised : times.refused).push(death.atMs - 10_000);
    assert.deepEqual(simulation.violations, [], replay(seed));
  }
  for (const [kind, values] of Object.entries(times)) {
    context.diagnostic(
      `${kind}: p50 ${percentile(values, 0.5).toFixed(0)} ms, p99 ${percentile(values, 0.99).toFixed(0)} ms`,
    );
  }
  if (REPLAY !== undefined) return;
  assert.ok(percentile(times.supervised, 0.99) < 40, `supervised p99 ${percentile(times.supervised, 0.99)}`);
  assert.ok(percentile(times.refused, 0.99) < 300, `refused p99 ${percentile(times.refused, 0.99)}`);
});

test("ten services that die together are marked down in one decision", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 50, agents: 5 });
    const decisionsBefore = simulation.decisions.length;

    for (const victim of simulation.services.slice(0, 10)) {
      simulation.timeline.in(simulation.random() * 10, () => simulation.kill(victim));
    }
    simulation.runUntil(14_000);

    const decisions = simulation.decisions.slice(decisionsBefore);
    const sizes = decisions.map((decision) => decision.transitions.length);
    assert.deepEqual(sizes, [10], replay(seed));
    assert.deepEqual(simulation.violations, [], replay(seed));
  }
});

test("a service that hangs is marked down within ten seconds even though its port is open", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 6, agents: seed % 2 === 0 ? 2 : 0 });
    const [victim] = simulation.services;
    assert.ok(victim);

    simulation.hang(victim);
    simulation.runUntil(20_000);

    assert.equal(simulation.stateOf(victim), "down", `${simulation.holdReasonOf(victim)}; ${replay(seed)}`);
    assert.equal(simulation.history(victim).at(-1)?.isConclusive, false, replay(seed));
    assert.equal(simulation.history(victim).length, 2, replay(seed));
  }
});

test("killing and restarting an agent changes no service's state", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 8, agents: 2 });
    const decisionsBefore = simulation.decisions.length;
    simulation.lossRate = 0.005;

    simulation.killAgent("a0");
    simulation.runUntil(40_000);
    simulation.startAgent("a0");
    simulation.runUntil(70_000);

    assert.deepEqual(simulation.decisions.slice(decisionsBefore), [], replay(seed));
  }
});

test("when a host loses power, the coordinator's own probe marks its service down", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 12, agents: 12 });
    const [victim] = simulation.services;
    assert.ok(victim);

    simulation.vanishAgent(simulation.agentOf(victim) ?? "", 5_000);
    simulation.hang(victim);
    simulation.runUntil(22_000);

    assert.deepEqual(
      simulation.history(victim).map((each) => each.to),
      ["healthy", "down"],
      replay(seed),
    );
  }
});

test("packet loss alone removes no node", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 20, agents: 4, agentlessShare: 0.3 });
    const decisionsBefore = simulation.decisions.length;
    // One check in fifty fails: far above what 10 % packet loss does to a persistent connection (0.08 %).
    simulation.lossRate = 0.02;

    simulation.runUntil(130_000);

    assert.deepEqual(simulation.decisions.slice(decisionsBefore), [], replay(seed));
  }
});

test("when all services hang together, they are marked down but panic mode keeps them in rotation", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 20, agents: 4, agentlessShare: 0.5 });

    simulation.services.forEach((service) => simulation.hang(service));
    simulation.runUntil(60_000);

    for (const service of simulation.services) {
      assert.equal(simulation.stateOf(service), "down", replay(seed));
      assert.equal(simulation.rotationOf(service), "in by panic", replay(seed));
    }
    assert.deepEqual(simulation.violations, [], replay(seed));
  }
});

test("when many services hang, only as many as the removal budget allows leave rotation", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 20, agents: 4, agentlessShare: 0.5 });
    const hung = simulation.services.slice(0, 9);

    hung.forEach((service) => simulation.hang(service));
    simulation.runUntil(60_000);

    assert.ok(
      hung.every((service) => simulation.stateOf(service) === "down"),
      replay(seed),
    );
    const places = hung.map((service) => simulation.rotationOf(service)).sort();
    assert.deepEqual(
      places,
      [...Array<string>(3).fill("in by budget"), ...Array<string>(6).fill("out")],
      replay(seed),
    );
    assert.deepEqual(simulation.violations, [], replay(seed));
  }
});

test("a partitioned coordinator that reports overload marks nodes unknown and removes none", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 10, agents: 2, agentlessShare: 0.5 });

    simulation.partitioned.add("own");
    simulation.agents.forEach((agent) => simulation.killAgent(agent));
    simulation.setOverload("own", ABSTAIN_LEVEL);
    simulation.runUntil(60_000);

    for (const record of simulation.state.nodes.values()) {
      assert.equal(record.state, "unknown", replay(seed));
      assert.equal(record.heldState, "healthy", replay(seed));
    }
  }
});

test("on overloaded hosts, failing and hung services are marked down and slow ones are not", () => {
  for (const seed of seeds(SEEDS)) {
    // An observer at the abstain level does not mark the hung service down, but evaluates the others normally.
    const isAbstaining = seed % 4 === 0;
    const simulation = new HealthSimulation({
      seed,
      nodes: 10,
      agents: seed % 3,
      cluster: { policy: { ...POLICY, removalBudget: 1 } },
    });
    for (const observer of ["own", ...simulation.agents])
      simulation.setOverload(observer, isAbstaining ? ABSTAIN_LEVEL : 3);
    const [broken, hung, ...others] = simulation.services;
    const [late] = others;
    assert.ok(broken && hung && late);
    simulation.fail(broken);
    simulation.slowDown(late);

    simulation.runUntil(10_000);
    simulation.hang(hung);
    simulation.runUntil(25_000);
    assert.equal(
      simulation.stateOf(hung) === "down",
      !isAbstaining,
      `${simulation.holdReasonOf(hung)}; ${replay(seed)}`,
    );
    simulation.runUntil(600_000);

    assert.equal(simulation.stateOf(broken), "down", `${simulation.holdReasonOf(broken)}; ${replay(seed)}`);
    for (const service of others) {
      const [first, ...more] = simulation.history(service);
      assert.equal(first?.to, "healthy", replay(seed));
      assert.ok(first.atMs <= (service === late ? 10_000 : 5_000), `${first.atMs} ms, ${replay(seed)}`);
      assert.deepEqual(more, [], replay(seed));
    }
  }
});

test("an overloaded agent abstains, so its timeouts remove no node", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 6, agents: 1 });
    const decisionsBefore = simulation.decisions.length;

    simulation.setOverload("a0", ABSTAIN_LEVEL);
    simulation.partitioned.add("a0");
    simulation.runUntil(60_000);

    assert.deepEqual(simulation.decisions.slice(decisionsBefore), [], replay(seed));
  }
});

test("a coordinator that stalls for 30 seconds marks no node down when it resumes", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 10, agents: 2, agentlessShare: 0.3 });
    const decisionsBefore = simulation.decisions.length;

    simulation.stall(30_000);
    simulation.runUntil(60_000);

    assert.deepEqual(simulation.decisions.slice(decisionsBefore), [], replay(seed));
  }
});

test("a flapping service reports its true state, is kept out of rotation, and returns within four half-lives", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 6, agents: 2 });
    const [victim] = simulation.services;
    assert.ok(victim);

    let atMs = 10_000;
    for (let flap = 0; flap < 8; flap++) {
      simulation.kill(victim);
      simulation.runUntil((atMs += 4_000));
      assert.equal(simulation.stateOf(victim), "down", replay(seed));
      simulation.restore(victim);
      simulation.runUntil((atMs += 8_000));
    }
    assert.equal(simulation.stateOf(victim), "healthy", replay(seed));
    assert.equal(simulation.rotationOf(victim), "out by damping", replay(seed));

    simulation.runUntil(atMs + 240_000);
    assert.equal(simulation.rotationOf(victim), "in", replay(seed));
  }
});

test("a wall clock jump in either direction changes no decision", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 6, agents: 2 });
    const [victim] = simulation.services;
    assert.ok(victim);
    const decisionsBefore = simulation.decisions.length;

    simulation.wallOffsetMs = seed % 2 === 0 ? 3_600_000 : -3_600_000;
    simulation.runUntil(40_000);
    assert.deepEqual(simulation.decisions.slice(decisionsBefore), [], replay(seed));

    simulation.kill(victim);
    simulation.runUntil(41_000);
    assert.equal(simulation.stateOf(victim), "down", replay(seed));
    simulation.restore(victim);
    simulation.runUntil(50_000);
    assert.equal(simulation.stateOf(victim), "healthy", replay(seed));
  }
});

test("a service that only the coordinator cannot reach is never marked down, and is healthy afterwards", () => {
  for (const seed of seeds(SEEDS)) {
    const simulation = startHealthy({ seed, nodes: 4, agents: 4 });
    const [victim] = simulation.services;
    assert.ok(victim);

    // The agent's failed check makes the coordinator probe the service. Only the coordinator is partitioned.
    simulation.partitioned.add("own");
    simulation.hang(victim);
    simulation.runUntil(10_600);
    simulation.restore(victim);
    simulation.runUntil(30_000);

    assert.ok(
      simulation.history(victim).every((each) => each.to !== "down"),
      replay(seed),
    );

    simulation.partitioned.delete("own");
    simulation.runUntil(60_000);
    assert.equal(simulation.stateOf(victim), "healthy", replay(seed));
  }
});

test("under random faults there are no false or missed failures, no unknown nodes, and the removal budget holds", () => {
  for (const seed of seeds(effort("SEEDS", { usual: 5, all: 200 }))) {
    const simulation = new HealthSimulation({
      seed,
      nodes: 4 + (seed % 9),
      agents: seed % 4,
      agentlessShare: 0.25,
      cluster: {
        policy: {
          quorum: "majority",
          isDampingEnabled: seed % 5 === 0,
          removalBudget: 0.34,
          panicThreshold: 0.5,
        },
      },
    });
    simulation.lossRate = 0.002;
    const violations = chaos(simulation, seed % 5 === 0 ? 270_000 : 30_000);

    assert.deepEqual([...simulation.violations, ...violations], [], replay(seed));
  }
});

/** A failure must be detected within this time, including stalls of the coordinator. */
const DETECTED_MS = 12_000;
const CHAOS_STEPS = 12;
const CHAOS_STEP_MS = 5_000;
/** A service that recovered longer ago than this must not be marked down. */
const EVIDENCE_AGE_MAX_MS = 12_000;

/** Injects random faults, then runs without faults for `recoveryMs`. Returns the violations. */
function chaos(simulation: HealthSimulation, recoveryMs: number): readonly string[] {
  const { random, services } = simulation;
  const failingUntilMs = new Map(services.map((service) => [service, Number.NEGATIVE_INFINITY]));
  const killedAgents = new Set<string>();
  const violations: string[] = [];
  simulation.runUntil(8_000);
  for (let step = 0; step < CHAOS_STEPS; step++) {
    const service = services[Math.floor(random() * services.length)];
    const agent = simulation.agents[Math.floor(random() * simulation.agents.length)];
    const roll = random();
    if (service !== undefined && roll < 0.25) simulation.kill(service);
    else if (service !== undefined && roll < 0.4) simulation.hang(service);
    else if (service !== undefined && roll < 0.6) simulation.restore(service);
    else if (agent !== undefined && roll < 0.7 && !killedAgents.has(agent)) {
      simulation.killAgent(agent);
      killedAgents.add(agent);
    } else if (agent !== undefined && roll < 0.8 && killedAgents.delete(agent)) simulation.startAgent(agent);
    else if (roll < 0.9) simulation.stall(random() * 3_000);
    else simulation.wallOffsetMs += (random() - 0.5) * 1e7;
    for (const each of services) {
      if (each.mode !== "answers") failingUntilMs.set(each, (step + 1) * CHAOS_STEP_MS + 8_000);
    }
    simulation.runUntil(8_000 + (step + 1) * CHAOS_STEP_MS);
    violations.push(...missedFailures(simulation));
  }
  violations.push(...falsePositives(simulation, failingUntilMs));
  const lastAtMs = simulation.timeline.nowMs;
  const toUnknown = simulation.decisions.filter((decision) =>
    decision.transitions.some((each) => each.to === "unknown"),
  );
  if (toUnknown.length > 0)
    violations.push(`nodes became unknown before ${lastAtMs} although they always had an observer`);
  for (const agent of killedAgents) simulation.startAgent(agent);
  simulation.services.forEach((each) => simulation.restore(each));
  simulation.runUntil(8_000 + CHAOS_STEPS * CHAOS_STEP_MS + recoveryMs);
  for (const each of services) {
    const [state, rotation] = [simulation.stateOf(each), simulation.rotationOf(each)];
    if (state !== "healthy" || rotation !== "in") {
      violations.push(`${each.node.addr} stays ${state} and ${rotation}: ${simulation.holdReasonOf(each)}`);
    }
  }
  return violations;
}

function falsePositives(simulation: HealthSimulation, failingUntilMs: ReadonlyMap<object, number>): string[] {
  return simulation.services.flatMap((service) =>
    simulation
      .history(service)
      .filter(
        (each) => each.to === "down" && (failingUntilMs.get(service) ?? 0) + EVIDENCE_AGE_MAX_MS < each.atMs,
      )
      .map((each) => `${service.node.addr} went down at ${each.atMs} though it answered`),
  );
}

/** Services that have been failing for longer than `DETECTED_MS` and are still marked healthy. */
function missedFailures(simulation: HealthSimulation): string[] {
  return simulation.services
    .filter((each) => each.mode !== "answers" && simulation.timeline.nowMs - each.changedAtMs > DETECTED_MS)
    .filter((each) => simulation.stateOf(each) === "healthy")
    .filter((each) => !simulation.holdReasonOf(each).includes("warming up"))
    .map((each) => `${each.node.addr} is ${each.mode}, not down: "${simulation.holdReasonOf(each)}"`);
}
