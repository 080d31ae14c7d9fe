/** Triggers that run on every agent or every coordinator, while those are killed or disconnected. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { seededRandom } from "../support/seeded-random.js";
import { atEnd } from "../support/at-end.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier } from "../support/coordinator-tier.js";
import { effort, longTest } from "../support/effort.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";

/** The event that a command received on its standard input. */
type CommandInput = {
  readonly run: string;
  readonly attempt: number;
  readonly index: number;
  readonly allAddrs: string[];
};
type Run = { readonly host: string; readonly outcome: string; readonly error: string };

const ON_AGENTS = `clusters:
  web:
    type: tcp
    pass_without_checks: true
    triggers:
      - { name: t, on: nodes, run_on: { agents: { role: web } }, do: { type: command, name: note } }
`;

longTest(
  "each agent with matching labels runs the command, one that reconnects runs it only for the latest state, and triggers run runs it once on each",
  async (t) => {
    const tier = await startCoordinatorTier(t, { yaml: ON_AGENTS, size: 1 });
    await tier.settled();
    const [one, two, other] = [agentOf(t, tier, "a1"), agentOf(t, tier, "a2"), agentOf(t, tier, "db", "db")];
    const withoutAgents = await tier.duckctl("triggers", "run", "web", "t");
    for (const agent of [one, two, other]) await agent.start();
    await add(tier, 1);
    await eventually("both have run", async () => one.told().length === 1 && two.told().length === 1);
    await two.program().kill();
    await eventually("it is lost", async () => (await stateOf(tier, "a2")) === "lost");

    for (const number of [2, 3, 4, 5]) {
      await add(tier, number);
      await eventually("the other one goes on", async () => one.told().length === number);
    }
    const away = (await runsOf(tier)).find(({ host }) => host === "agent a2");
    await two.start();
    await eventually("it has run again", async () => two.told().length > 1);
    const runs = await eventually("all is recorded", async () => {
      const found = await runsOf(tier);
      return found.every(({ outcome }) => outcome === "succeeded") && found;
    });

    assert.deepEqual(
      [away?.outcome, away?.error],
      ["pending", "The agent is disconnected; it runs the trigger with the latest state when it reconnects"],
    );
    assert.deepEqual(
      two.told().map(({ allAddrs }) => allAddrs.length),
      [1, 5],
    );
    assert.deepEqual(other.told(), []);
    assert.equal(runs.length, 7, "five on one, two on the other");

    const plan = await tier.duckctl("triggers", "run", "web", "t", "--dry-run");
    const before = [one, two].map((agent) => agent.told().length);
    const manualRun = await tier.duckctl("triggers", "run", "web", "t");
    const allRuns = await eventually("all is recorded", async () => {
      const found = await runsOf(tier);
      return found.length === 9 && found.every(({ outcome }) => outcome === "succeeded") && found;
    });

    assert.deepEqual([withoutAgents.code, plan.code, manualRun.code, before], [6, 0, 0, [5, 2]]);
    assert.match(withoutAgents.err, /no agent has the labels in its run_on/);
    assert.match(plan.out, /command: note/);
    assert.deepEqual(
      [one, two, other].map((agent) => agent.told().length),
      [6, 3, 0],
    );
    assert.deepEqual(
      allRuns
        .slice(0, 2)
        .map(({ host }) => host)
        .toSorted(),
      ["agent a1", "agent a2"],
    );
    for (const agent of [one, two]) assertOnce(agent.told());
  },
);

test("an agent that is killed during its command resumes the run after a restart, and does not repeat it", async (t) => {
  const tier = await startCoordinatorTier(t, { yaml: ON_AGENTS, size: 1 });
  await tier.settled();
  const agent = agentOf(t, tier, "a1", "web", "while [ ! -e go ]; do sleep 0.05; done; echo last words");
  await agent.start();
  await add(tier, 1);
  await eventually("it has begun", async () => agent.told().length === 1);

  await agent.program().kill();
  await agent.start();
  writeFileSync(join(agent.folder, "go"), "");
  const [run] = await eventually("it is recorded", async () => {
    const found = await runsOf(tier);
    return found.every(({ outcome }) => outcome === "succeeded") && found;
  });

  assert.equal(run?.host, "agent a1");
  assert.equal(agent.told().length, 1);
});

longTest(
  "an agent without the command fails the run, and runs it for the latest state once its file defines it",
  async (t) => {
    const tier = await startCoordinatorTier(t, {
      yaml: ON_AGENTS.replace("name: note", "name: other"),
      size: 1,
    });
    await tier.settled();
    const agent = agentOf(t, tier, "a1");
    await agent.start();
    await eventually("it is known", async () => (await stateOf(tier, "a1")) === "connected");
    await add(tier, 1);
    const run = await eventually("it has failed", async () => {
      const [newest] = await runsOf(tier);
      return newest?.outcome === "failed" && newest;
    });

    writeFileSync(agent.file, readFileSync(agent.file, "utf8").replace("note:", "other:"));
    agent.program().signal("SIGHUP");
    await eventually("it runs", async () => agent.told().length === 1);

    assert.match(run.error, /^Agent "a1" has no command "other": add it to agent\.commands/);
  },
);

longTest(
  "with run_on: coordinators every coordinator runs the command, including one that was down",
  async (t) => {
    const yaml = `clusters:
  web:
    type: tcp
    pass_without_checks: true
    triggers:
      - { name: t, on: nodes, run_on: coordinators, do: { type: shell, commands: ['cat >> "FOLDER/$ID.log"'], inherit_env: true } }
`;
    const tier = await startCoordinatorTier(t, { yaml, env: (id) => ({ ...process.env, ID: id }) });
    await tier.settled();
    const inputs = (id: string): readonly CommandInput[] => linesOf(join(tier.folder, `${id}.log`));
    await add(tier, 1);
    await eventually("all have run", async () =>
      tier.members.every(({ id }) => inputs(id).at(-1)?.allAddrs.length === 1),
    );
    const leader = await tier.leader();
    const away = tier.members.find(({ id }) => id !== leader.id);
    assert.ok(away !== undefined);

    await away.program().kill();
    for (const number of [2, 3, 4]) await add(tier, number);
    await away.start();
    await eventually("all know the newest", async () =>
      tier.members.every(({ id }) => inputs(id).at(-1)?.allAddrs.length === 4),
    );

    for (const { id } of tier.members) assertOnce(inputs(id));
  },
);

longTest(
  "when agents and leaders are killed at random, each host ends with the latest state and runs nothing twice",
  async (t) => {
    const random = seededRandom(Number(process.env["SEED"] ?? 1));
    const tier = await startCoordinatorTier(t, { yaml: ON_AGENTS });
    await tier.settled();
    const agents = ["a1", "a2", "a3"].map((id) => agentOf(t, tier, id));
    for (const agent of agents) await agent.start();
    const rounds = effort("ROUNDS", { usual: 3, all: 6 });

    for (let round = 1; round <= rounds; round++) {
      const agent = agents[Math.floor(random() * agents.length)];
      const member = random() < 0.5 ? await tier.leader() : undefined;
      await add(tier, round);
      await delay(random() * 200);
      await Promise.all([agent?.program().kill(), member?.program().kill()]);
      await Promise.all([agent?.start(), member?.start()]);
    }
    await add(tier, rounds + 1);
    await eventually("all have the newest", async () =>
      agents.every((agent) => agent.told().at(-1)?.allAddrs.length === rounds + 1),
    );

    for (const agent of agents) assertOnce(agent.told());
  },
);

/** Asserts that no event ran twice, or after a newer one. */
function assertOnce(inputs: readonly CommandInput[]): void {
  const indexes = inputs.map(({ index }) => index);
  assert.deepEqual(
    indexes,
    [...new Set(indexes)].sort((left, right) => left - right),
  );
}

type TestAgent = {
  readonly folder: string;
  readonly file: string;
  readonly program: () => RunningProgram;
  /** Resolves when it is connected. */
  readonly start: () => Promise<void>;
  readonly told: () => readonly CommandInput[];
};

function agentOf(t: TestContext, tier: CoordinatorTier, id: string, role = "web", then = "true"): TestAgent {
  const folder = join(tier.folder, id);
  const file = join(folder, "agent.yaml");
  mkdirSync(folder);
  const coordinators = JSON.stringify(tier.members.map(({ grpc }) => grpc));
  const command = JSON.stringify(["sh", "-c", `cat >> told; ${then}`]);
  writeFileSync(
    file,
    `agent:
  { id: ${id}, state_dir: state, coordinators: ${coordinators}, labels: { role: ${role} },
    commands: { note: { command: ${command}, cwd: ${folder} } } }
`,
  );
  let program: RunningProgram | null = null;
  return {
    folder,
    file,
    program: () => {
      assert.ok(program !== null);
      return program;
    },
    start: async () => {
      const started = runProgram("duck-agent", ["-c", file]);
      program = started;
      atEnd(t, () => started.kill());
      await started.event(({ event }) => event === "stream.connected");
    },
    told: () => linesOf(join(folder, "told")),
  };
}

function linesOf(path: string): readonly CommandInput[] {
  try {
    const lines = readFileSync(path, "utf8").split("\n").slice(0, -1);
    return lines.map((line) => JSON.parse(line) as CommandInput);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "ENOENT") return [];
    throw thrown;
  }
}

async function add(tier: CoordinatorTier, number: number): Promise<void> {
  await eventually(`node ${number} is added`, async () => {
    const { code } = await tier.duckctl("nodes", "add", "web", `10.0.0.${number}:80`, "--if-absent");
    return code === 0;
  });
}

async function stateOf(tier: CoordinatorTier, agent: string): Promise<string | undefined> {
  const { out } = await tier.duckctl("agents", "list", "-o", "json");
  return (JSON.parse(out || "[]") as { id: string; state: string }[]).find(({ id }) => id === agent)?.state;
}

/** Newest first. */
async function runsOf(tier: CoordinatorTier): Promise<readonly Run[]> {
  const { out } = await tier.duckctl("triggers", "runs", "web", "-o", "json");
  return JSON.parse(out || "[]") as Run[];
}
