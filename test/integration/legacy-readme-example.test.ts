/** Runs the example from the original clusterduck's README with the built programs and a real Redis at each address. */
import assert from "node:assert/strict";
import { mkdtemp, readFile, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { createGrpcClient } from "../../common/grpc/client.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { longTest } from "../support/effort.js";
import { canListen, freePorts } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import type { RedisServer } from "../support/redis-server.js";
import { until } from "../support/until.js";

/**
 * The README's blocks, concatenated. All but the first are indented two columns too far, which the replacement
 * corrects.
 */
const README = `# clusters:

my_redis_cluster:
  type: clusterduck-redis
    # List of nodes
    nodes:
      - addr: 127.0.0.1:6379
      - addr: 127.0.0.1:6380
    health_checks:
      - type: basic
        timeout: 1s
        every: 1s
        commands:
          - [ 'SET', 'x', 'y' ]
    triggers:
      - on: [ active ]
        do:
          - type: shell
            cwd: /tmp
            commands:
              - "echo $nodes_active_addrs > active_nodes.json"
`.replaceAll(/^ {4}(?=\S|  )/gm, "  ");

const README_PORTS = [6379, 6380] as const;
const CLUSTER = "my_redis_cluster";

type Fixture = {
  readonly file: string;
  readonly active: string;
  readonly servers: RedisServer[];
  readonly grpc: string;
  /** Runs a program, and kills it when the test ends. */
  readonly run: (name: "duck-agent" | "duck-coordinator", args: readonly string[]) => RunningProgram;
};

test("the README's example updates the list of active nodes when a Redis dies and returns", async (t) => {
  const fixture = await prepare(t);
  const [first, second] = addressesOf(fixture);
  const program = fixture.run("duck-coordinator", ["--dev", "-c", fixture.file]);
  await program.event((line) => line.event === "coordinator.started");
  await untilListIs(fixture, [first, second], program);

  const killedAtMs = performance.now();
  await fixture.servers[0]?.kill("SIGKILL");
  await untilListIs(fixture, [second], program);
  t.diagnostic(`gone from the list after ${Math.round(performance.now() - killedAtMs)} ms`);

  const returnedAtMs = performance.now();
  fixture.servers[0] = await startRedis({ port: fixture.servers[0]?.port ?? 0 });
  await untilListIs(fixture, [first, second], program);
  t.diagnostic(`back in it after ${Math.round(performance.now() - returnedAtMs)} ms`);
});

longTest(
  "killing the agent or the coordinator neither changes a node nor runs the trigger again",
  async (t) => {
    const fixture = await prepare(t);
    const addresses = addressesOf(fixture);
    let coordinator = fixture.run("duck-coordinator", ["-c", fixture.file]);
    await coordinator.event((line) => line.event === "coordinator.started");
    let agent = fixture.run("duck-agent", ["-c", fixture.file]);
    await untilListIs(fixture, addresses, coordinator);
    const api = control(t, fixture.grpc);
    await api.until("the newest run is recorded", async () => (await api.runs())[0]?.outcome === "succeeded");
    await api.until("the agent is connected", async () => (await api.agentState()) === "connected");
    const before = await captureState(api, fixture);

    await agent.kill();
    await api.until("the agent is lost", async () => (await api.agentState()) === "lost");
    assert.deepEqual(await captureState(api, fixture), before, "after the agent was killed");

    agent = fixture.run("duck-agent", ["-c", fixture.file]);
    await api.until("the agent is back", async () => (await api.agentState()) === "connected");

    await coordinator.kill();
    coordinator = fixture.run("duck-coordinator", ["-c", fixture.file]);
    await coordinator.event((line) => line.event === "coordinator.started");
    assert.deepEqual(await captureState(api, fixture), before, "right after the coordinator's restart");

    await agent.event((line) => line.event === "stream.connected" && agent.events.indexOf(line) > 0);
    await api.until("the agent reports again", () => api.isObservedBy("a1"));
    assert.deepEqual(await captureState(api, fixture), before, "after the agent reported to the new process");
  },
);

/**
 * Starts two Redis servers, on the README's ports if they are free, and writes the README's configuration to a new
 * folder.
 */
async function prepare(t: TestContext): Promise<Fixture> {
  const folder = await mkdtemp(join(tmpdir(), "duck-readme-"));
  const programs: RunningProgram[] = [];
  const servers: RedisServer[] = [];
  t.after(async () => {
    await Promise.all([
      ...programs.map((program) => program.kill()),
      ...servers.map((server) => server.stop()),
    ]);
    await rm(folder, { recursive: true, force: true, maxRetries: 20 });
  });
  const areFree = (await Promise.all(README_PORTS.map(canListen))).every((isFree) => isFree);
  const [grpc = 0, ...spare] = await freePorts(3);
  const ports = areFree ? README_PORTS : spare;
  for (const port of ports) servers.push(await startRedis({ port }));
  const text = README.replace("cwd: /tmp", `cwd: ${folder}`).replaceAll(/\b63(79|80)\b/g, (word) =>
    String(ports[README_PORTS.findIndex((port) => String(port) === word)]),
  );
  const file = join(folder, "clusterduck.yaml");
  await writeFile(
    file,
    `${text}
coordinator: { id: c1, data_dir: coordinator, listen: ${grpc}, http: off }
agent: { id: a1, coordinators: ["127.0.0.1:${grpc}"], state_dir: agent }
`,
  );
  return {
    file,
    active: join(folder, "active_nodes.json"),
    servers,
    grpc: `127.0.0.1:${grpc}`,
    run: (name, args) => {
      const program = runProgram(name, args);
      programs.push(program);
      return program;
    },
  };
}

function addressesOf({ servers }: Fixture): readonly [string, string] {
  const [first, second] = servers;
  assert.ok(first !== undefined && second !== undefined);
  return [first.addr, second.addr];
}

async function untilListIs(
  fixture: Fixture,
  expected: readonly string[],
  program: RunningProgram,
): Promise<void> {
  const wanted = JSON.stringify(expected);
  let found = "";
  await until(
    async () => {
      found = (await readFile(fixture.active, "utf8").catch(() => "no file")).trim();
      return found === wanted;
    },
    () => {
      const last = program.events.slice(-5).map((line) => JSON.stringify(line));
      return `active_nodes.json holds ${found}, not ${wanted}\n${program.text()}${last.join("\n")}`;
    },
  );
}

type ControlClient = ReturnType<typeof control>;

function control(t: TestContext, address: string) {
  const client = createGrpcClient(ControlService, address);
  t.after(() => client.close());
  const runs = async () => (await client.call.listRuns({ cluster: CLUSTER })).runs;
  return {
    runs,
    nodes: async () => (await client.call.listNodes({ cluster: CLUSTER })).nodes,
    agentState: async () =>
      (await client.call.listAgents({})).agents.find(({ id }) => id === "a1")?.state ?? "",
    isObservedBy: async (observer: string) => {
      const { checks } = await client.call.listChecks({ cluster: CLUSTER });
      return (
        checks.length > 0 &&
        checks.every((check) => check.observers.some((each) => each.observer === observer))
      );
    },
    until: (what: string, holds: () => Promise<boolean>) => until(() => holds().catch(() => false), what),
  };
}

/** Captures what must not change: which nodes are unhealthy, the trigger runs, and the file that the trigger writes. */
async function captureState(api: ControlClient, fixture: Fixture): Promise<unknown> {
  const nodes = await api.nodes();
  return {
    // "Unknown" is not a change: an overloaded observer abstains, and its nodes keep their rotation.
    nodes: nodes.map(({ addr, state }) => [addr, state === NodeState.DOWN || state === NodeState.DEGRADED]),
    runs: (await api.runs()).map(({ id, outcome }) => [id, outcome]),
    writtenAtMs: (await stat(fixture.active)).mtimeMs,
  };
}
