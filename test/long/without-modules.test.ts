/** The core works by itself: both daemons are built with empty lists of modules. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { Plugin } from "esbuild";

import { StateStore } from "../../agent/state-store.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { GrpcStatus } from "../../common/grpc/status.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd } from "../support/at-end.js";
import { coordinatorYaml, temporaryFolder } from "../support/coordinator-program.js";
import { runDuckctl } from "../support/duckctl.js";
import { freePort } from "../support/free-port.js";
import { fetchText } from "../support/haproxy-fixture.js";
import { startHaproxy } from "../support/haproxy.js";
import { needProgram } from "../support/needs.js";
import { buildPatchedPrograms } from "../support/patched-programs.js";
import { runProgram } from "../support/program.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const EMPTY_LISTS: Plugin = {
  name: "empty-lists",
  setup: (build) =>
    build.onLoad({ filter: /\/bin\/src\/(agent|coordinator)-modules\.ts$/ }, () => ({
      contents: "export const AGENT_MODULES = [], COORDINATOR_MODULES = [];",
    })),
};

test("daemons without modules", async (t) => {
  needProgram("haproxy");
  const root = await buildPatchedPrograms(t, EMPTY_LISTS);
  const folder = temporaryFolder(t);
  const run = (name: "duck-agent" | "duck-coordinator", file: string, yaml: string) => {
    writeFileSync(join(folder, file), yaml);
    const program = runProgram(name, ["-c", join(folder, file)], process.env, [], root);
    atEnd(t, () => program.kill());
    return program;
  };
  const [failing, healthy, port] = [await startWebServer(), await startWebServer(), await freePort()];
  atEnd(t, () => Promise.all([failing.stop(), healthy.stop()]));
  const clusters = (others = ""): string => `
clusters:
  web:
    type: http
    health_checks: [{type: http, every: 200ms, timeout: 5s}]
    triggers: [{on: [state], do: [{type: shell, cwd: ${folder}, commands: ['echo "$NODE $NODE_STATE" >> states']}]}]
  ${others}
balancers:
  edge: {type: haproxy, mode: file, clusters: [web], deliver: agents, frontends: {web: {bind: "127.0.0.1:${port}"}}}`;
  const coordinator = run("duck-coordinator", "coordinator.yaml", coordinatorYaml(clusters()));
  const started = await coordinator.event(({ event }) => event === "coordinator.started");
  const [grpc, http] = [String(started["grpc"]), String(started["http"])];
  const duckctl = (...args: string[]) => runDuckctl(args, { env: { DUCK_SERVER: grpc } });
  const agentYaml = (id: string, keys: string): string =>
    `agent: {id: ${id}, state_dir: ${id}, coordinators: ["${grpc}"], ${keys}}`;

  await t.test("check HTTP nodes, update HAProxy and run a trigger", async () => {
    const nodes = [failing, healthy].map(({ addr }) => `{cluster: web, addr: "${addr}"}`);
    const proxies = "proxies: {edge: {path: haproxy.cfg, reload: {master: m.sock}}}";
    const agent = run("duck-agent", "a1.yaml", agentYaml("a1", `nodes: [${nodes.join()}], ${proxies}`));
    await agent.event(({ event }) => event === "discovery.not_served");
    const [config, states] = [join(folder, "haproxy.cfg"), join(folder, "states")];
    await until(() => existsSync(config), "HAProxy's file");
    const haproxy = await startHaproxy({ files: [config], masterSocket: join(folder, "m.sock") });
    atEnd(t, () => haproxy.stop());
    await until(
      async () => (await fetchText(port).catch(() => "")) === `${failing.port}`,
      "a first response",
    );
    await until(async () => (await duckctl("status")).code === 0, "a clean status");
    const before = readFileSync(config, "utf8");

    await failing.stop();

    const hasRun = () => existsSync(states) && readFileSync(states, "utf8").includes(`${failing.addr} down`);
    await until(hasRun, "the trigger");
    const isOut = (text: string): boolean =>
      text.split("\n").every((line) => !line.includes(` ${failing.addr}`) || line.includes("disabled"));
    await until(() => isOut(readFileSync(config, "utf8")), "the node is out of HAProxy's file");
    assert.ok(!isOut(before));
    for (let count = 0; count < 10; count++) assert.equal(await fetchText(port), `${healthy.port}`);
  });

  await t.test("name the module that a method or a route needs", async () => {
    const client = createGrpcClient(ControlService, grpc);
    atEnd(t, () => client.close());

    await assert.rejects(client.call.listFailovers({}), (error: Error) => {
      assert.equal((error.cause as GrpcStatus).code, "UNIMPLEMENTED");
      return error.message.includes('listFailovers needs the module "redis"');
    });
    for (const [path, module] of Object.entries({ restarts: "restart", "sd/prometheus": "discovery" })) {
      const response = await fetch(`http://${http}/api/v1/${path}`);
      const { code, detail } = (await response.json()) as { code: string; detail: string };
      assert.deepEqual([response.status, code], [501, "UNIMPLEMENTED"]);
      assert.match(detail, new RegExp(`needs the module "${module}"`));
    }
    const { code, err } = await duckctl("failovers", "check", "web");
    assert.equal(code, 1);
    assert.match(err, /checkFailover needs the module "redis", which this build does not have/);
  });

  await t.test("report a replicated configuration that needs a module, until it is changed", async () => {
    const apply = async (others: string): Promise<string> => {
      writeFileSync(join(folder, "next.yaml"), clusters(others));
      const { code, err } = await duckctl("config", "apply", join(folder, "next.yaml"), "--yes");
      assert.equal(code, 0, err);
      return (await duckctl("status", "-o", "json")).out;
    };

    const status = await apply(
      "cache: {type: redis, failover: auto, health_checks: [{type: info}]}\n  jobs: {type: tcp, min_active_nodes: 1, pool: {start: serve}}",
    );

    assert.match(status, /The failover of cluster \\"cache\\" needs the module \\"redis\\"/);
    assert.match(status, /The pool of cluster \\"jobs\\" needs the module \\"pools\\"/);
    await coordinator.event(({ event, module }) => event === "module.missing" && module === "redis");
    assert.doesNotMatch(await apply(""), /needs the module/);
  });

  await t.test("report an agent that needs a module of the coordinator", async () => {
    const file = join(folder, "full.yaml");
    writeFileSync(file, agentYaml("full", `dns: false, http: "127.0.0.1:${await freePort()}"`));
    const full = runProgram("duck-agent", ["-c", file]);
    atEnd(t, () => full.kill());
    const isReported = async (): Promise<boolean> =>
      (await duckctl("status", "-o", "json")).out.includes(String.raw`discovery of agent \"full\" needs`);

    await until(isReported, "the problem");
    await full.kill();

    await until(async () => !(await isReported()), "the end of the problem");
  });

  await t.test("refuse to start an agent whose settings or stored state need a module", async () => {
    mkdirSync(join(folder, "fenced"));
    const store = new StateStore(join(folder, "fenced"));
    await store.save({ ...(await store.load()), fencing: { "cache/127.0.0.1:1": { runId: "a" } } });

    for (const [id, keys, expected] of [
      ["probed", `probes: ${await freePort()}`, /agent\.probes needs the module \W+redis/],
      ["fenced", "", /fencing state .* needs the module \W+redis/],
    ] as const) {
      const agent = run("duck-agent", `${id}.yaml`, agentYaml(id, keys));
      assert.equal(await agent.ended, 1);
      assert.match(agent.text() + JSON.stringify(agent.events), expected);
    }
  });
});
