/** Consul-compatible discovery with the built programs. The tests with real Consul clients are in test/long/. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { openFilesMax } from "../../common/net/connection-limit.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { askConsul } from "../support/consul-api.js";
import type { ConsulReply } from "../support/consul-api.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { freePort } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import type { RunningProgram } from "../support/program.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const PASSING = "health/service/web?passing";
const AGENT = fileURLToPath(new URL("../../bin/duck-agent.js", import.meta.url));

test("the Consul API drops a dead node, reports a refused write, and works after a restart without a coordinator", async (t) => {
  const [one, other] = [await startWebServer(), await startWebServer()];
  atEnd(t, () => Promise.all([one.stop(), other.stop()]));
  const web = `{type: tcp, nodes: ["${one.addr}", "${other.addr}"], health_checks: [{type: tcp, every: 100ms, timeout: 5s}]}`;
  const coordinator = await startCoordinatorProgram(
    t,
    coordinatorYaml(
      `clusters: {web: ${web}}`,
      `listen: "127.0.0.1:${await freePort()}", http: "127.0.0.1:0"`,
    ),
  );
  const [folder, port] = [await temporaryFolder(t), await freePort()];
  const file = join(folder, "agent.yaml");
  writeFileSync(join(folder, "tokens"), "hunter2\n");
  writeFileSync(
    file,
    `agent: {id: a2, coordinators: ["${coordinator.grpc}"], state_dir: agent, dns: false, http: false, consul_api: {listen: ${port}, token_file: tokens}}\n`,
  );
  const startAgent = async (): Promise<RunningProgram> => {
    const program = runProgram("duck-agent", ["-c", file]);
    atEnd(t, () => program.kill());
    await program.event(({ event }) => event === "agent.started");
    return program;
  };
  const ask = (path: string, method = "GET"): Promise<ConsulReply> =>
    askConsul(port, path, { method, headers: { "x-consul-token": "hunter2" } });
  const agent = await startAgent();
  const both = await until(async () => {
    const reply = await ask(PASSING);
    return reply.status === 200 && portsIn(reply).length === 2 && reply;
  }, "both nodes pass");

  const count = Math.min(1_000, Math.floor(openFilesMax() / 4));
  const waiting: Promise<ConsulReply>[] = [];
  while (waiting.length < count) {
    waiting.push(ask(`${PASSING}&index=${both.index}`));
    // A round trip now and then keeps the listen backlog short.
    if (waiting.length % 100 === 0) await ask(PASSING);
  }
  await one.stop();
  for (const reply of await Promise.all(waiting)) assert.deepEqual(portsIn(reply), [other.port]);
  const remaining = await ask(PASSING);
  assert.ok(remaining.index > both.index);
  assert.equal(portsIn(await ask("health/service/web")).length, 2);

  assert.equal((await ask("agent/service/register", "PUT")).status, 405);
  const fromCoordinator = async (path: string): Promise<string> =>
    (await fetch(`http://${coordinator.http}${path}`)).text();
  const warning = "has refused 1 write, most recently PUT /v1/agent/service/register";
  await until(async () => (await fromCoordinator("/api/v1/status")).includes(warning), "the status warns");
  assert.match(await fromCoordinator("/metrics"), /^clusterduck_consul_refused_writes\{agent="a2"\} 1$/m);
  // The exit code also depends on the load of the machine.
  const { stdout } = await promisify(execFile)(process.execPath, [AGENT, "status", "-c", file]).catch(
    (failure: { stdout: string }) => failure,
  );
  assert.match(stdout, new RegExp(`^consul api +127.0.0.1:${port}, 1 service\nwarning: .*${warning}`, "m"));

  await coordinator.program.kill();
  await agent.event(({ event }) => event === "stream.ended");
  const interrupted = assert.rejects(ask(`${PASSING}&index=${remaining.index}`));
  assert.equal((await ask(PASSING)).index, remaining.index);
  agent.signal("SIGTERM");
  assert.equal(await agent.ended, 0);
  await interrupted;
  assert.doesNotMatch(JSON.stringify(agent.events), /hunter2/);
  await startAgent();
  const restarted = await ask(PASSING);
  assert.deepEqual([restarted.body, restarted.headers["x-consul-knownleader"]], [remaining.body, "false"]);
});

function portsIn({ body }: ConsulReply): readonly number[] {
  return (JSON.parse(body) as readonly { Service: { Port: number } }[]).map(({ Service }) => Service.Port);
}
