/** Coordinators and agents discover all members of the tier, including those that joined after they were configured. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { succeed } from "../support/duckctl.js";
import { atEnd } from "../support/at-end.js";
import { eventually, USES_ETCD_STORE, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier, TierProcess } from "../support/coordinator-tier.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { startWebServer } from "../support/web-server.js";

test("an agent that is configured with only c1 works with c2 to c4 after c1 is removed, also after its own restart", async (t) => {
  const server = await startWebServer();
  t.after(() => server.stop());
  const tier = await startCoordinatorTier(t, {
    yaml: `clusters: {web: {type: tcp, nodes: ["${server.addr}"], health_checks: [{type: tcp, every: 200ms}]}}`,
  });
  await tier.settled();
  const agentFile = join(tier.folder, "agent.yaml");
  await writeFile(
    agentFile,
    `agent: {id: a1, coordinators: ["${tier.of("c1").grpc}"], state_dir: ${join(tier.folder, "agent")}}\n`,
  );
  let agent = startAgent(t, agentFile);
  await connected(agent, [tier.of("c1"), tier.of("c2"), tier.of("c3")]);

  const fourth = await tier.prepare("c4");
  // With etcd, a new coordinator registers itself.
  if (!USES_ETCD_STORE) {
    const token = (await succeed(tier, "tokens", "create", "c4", "-o", "name")).trim();
    const args = ["join", tier.of("c3").raft, "--token", token, "-c", fourth.file];
    const joined = runProgram("duck-coordinator", args);
    t.after(() => joined.kill());
    assert.equal(await joined.ended, 0, joined.text());
  }
  await fourth.start();
  await connected(agent, [fourth]);
  await eventually("c4 votes", async () =>
    /^c4 +(follower|leader)/m.test((await tier.duckctl("coordinators", "list")).out),
  );

  assert.equal((await tier.duckctl("coordinators", "remove", "c1", "--yes")).code, 0);
  const first = tier.of("c1");
  first.program().signal("SIGTERM");
  await first.program().ended;
  await agentIs(tier, "connected");

  // The agent's configuration now lists only a removed coordinator.
  agent.signal("SIGTERM");
  assert.equal(await agent.ended, 0);
  await agentIs(tier, "lost");
  agent = startAgent(t, agentFile);
  await connected(agent, [tier.of("c2"), tier.of("c3"), fourth]);
  await agentIs(tier, "connected");

  // The coordinators still use the agent's observations.
  await server.stop();
  await eventually("the node is down", async () => {
    const { out } = await tier.ask("c4", "nodes", "list", "web", "-o", "json");
    return (JSON.parse(out || "[]") as { state: string }[])[0]?.state === "down";
  });
  const { out: explained } = await tier.ask("c2", "explain", `web/${server.addr}`);
  assert.match(explained, /a1/);
});

async function connected(agent: RunningProgram, members: readonly TierProcess[]): Promise<void> {
  for (const { grpc } of members)
    await agent.event((line) => line.event === "stream.connected" && line["coordinator"] === grpc);
}

async function agentIs(tier: CoordinatorTier, state: string): Promise<void> {
  await eventually(`the agent is ${state}`, async () => {
    const { out } = await tier.ask("c2", "agents", "list", "-o", "json");
    return (JSON.parse(out || "[]") as { id: string; state: string }[]).some(
      (each) => each.id === "a1" && each.state === state,
    );
  });
}

function startAgent(t: TestContext, file: string): RunningProgram {
  const program = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => program.kill());
  return program;
}
