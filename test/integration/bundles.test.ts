/** Runs every check type, action and applier from the built bundles, which can lack code that the sources have. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFile, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import { createSecureServer, createServer as createHttp2Server } from "node:http2";
import type { Server } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { Server as GrpcServer, ServerCredentials } from "@grpc/grpc-js";
import { HealthImplementation } from "grpc-health-check";
import { WebSocketServer } from "ws";
import type { CheckType } from "../../common/config/checks/index.js";
import type { ProxyType } from "../../common/config/proxies/proxy-rules.js";
import { formatAddress } from "../../common/model/address.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { atEnd } from "../support/at-end.js";
import { quickIf } from "../support/effort.js";
import { createAuthority } from "../support/certificates.js";
import { startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { freePorts } from "../support/free-port.js";
import { listenForTest } from "../support/listening.js";
import { needProgram } from "../support/needs.js";
import { runProgram } from "../support/program.js";
import { startRedis } from "../support/redis-server.js";
import { until } from "../support/until.js";

const DUCKCTL = fileURLToPath(new URL("../../bin/duckctl.js", import.meta.url));

type Service = (t: TestContext) => Promise<string>;
type CheckCase = readonly [options: string, service: Service];

const serving =
  (make: () => Server): Service =>
  async (t) =>
    formatAddress((await listenForTest(t, make())).address);
const web = serving(() => createServer((_request, response) => void response.end("ok")));

/** The options and test service for each check type. The type annotation requires an entry for every one. */
const CHECK_CASES: Readonly<Record<CheckType, readonly CheckCase[]>> = {
  http: [
    ["url: /", web],
    ['http_version: "2"', serving(() => createHttp2Server((_request, response) => void response.end("ok")))],
    ["http_version: auto, tls: {skip_verify: true}", serveTls],
  ],
  websocket: [
    [
      "url: /",
      serving(() => {
        const server = createServer();
        new WebSocketServer({ server });
        return server;
      }),
    ],
  ],
  tcp: [['send: "GET / HTTP/1.0\\r\\n\\r\\n", expect: "200 OK"', web]],
  grpc: [['service: ""', serveGrpc]],
  exec: [["command: well", web]],
  module: [["module: well", web]],
  basic: [['commands: [["SET", "x", "y"]]', serveRedis]],
  info: [["max_lag: 1m", serveRedis]],
};

const PASSING_MODULE =
  "export const apiVersion = 1; export const check = { run() {} }; export const action = check;";

type Proxy = {
  /** YAML keys for the load balancer. */
  readonly balancer: string;
  /** YAML keys for the coordinator or agent that writes the proxy's file. */
  readonly file: string;
};
const PROXIES: Readonly<Record<ProxyType, Proxy>> = {
  haproxy: { balancer: "mode: file, bind: [PORT]", file: "reload: {master: FOLDER/master.sock}" },
  nginx: { balancer: "mode: file, bind: [PORT]", file: "reload: {pid_file: FOLDER/nginx.pid}" },
  envoy: { balancer: "mode: file, bind: [PORT]", file: "" },
  template: {
    balancer: 'template: "{{ cluster.active[0].port }}"',
    file: 'check: "test -s $FILE", reload: {command: "true"}',
  },
};
async function serveTls(t: TestContext): Promise<string> {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const { key, cert } = authority.issue(["IP:127.0.0.1"]);
  const server = createSecureServer(
    { key, cert, allowHTTP1: true },
    (_request, response) => void response.end("ok"),
  );
  return formatAddress((await listenForTest(t, server)).address);
}

async function serveGrpc(t: TestContext): Promise<string> {
  const server = new GrpcServer();
  new HealthImplementation({ "": "SERVING" }).addToServer(server);
  atEnd(t, () => server.forceShutdown());
  return new Promise((resolve, reject) => {
    server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, port) =>
      error === null ? resolve(`127.0.0.1:${port}`) : reject(error),
    );
  });
}

async function serveRedis(t: TestContext): Promise<string> {
  const redis = await startRedis();
  atEnd(t, () => redis.stop());
  return redis.addr;
}

for (const form of ["one process", "a coordinator and an agent"] as const) {
  quickIf(form !== "one process")(
    `every check passes, every trigger runs and every proxy's file is written by the built programs, as ${form}`,
    async (t) => {
      needProgram("haproxy");
      needProgram("nginx");
      const folder = temporaryFolder(t);
      const hasAgent = form !== "one process";
      const clusters: string[] = [];
      let webPort = "";
      for (const [type, cases] of Object.entries(CHECK_CASES) as [CheckType, readonly CheckCase[]][]) {
        for (const [index, [options, serve]] of cases.entries()) {
          const addr = await serve(t);
          const isFirst = type === "http" && index === 0;
          if (isFirst) webPort = addr.slice(addr.lastIndexOf(":") + 1);
          const checks = `health_checks: [{type: ${type}, every: 200ms, timeout: 5s, ${options}}]`;
          const triggers = isFirst
            ? `, triggers: [{on: active, do: [{type: module, path: ${folder}/well.mjs}, {type: shell, commands: "echo > ${folder}/ran"}]}]`
            : "";
          clusters.push(
            `  ${type}${index}: {type: ${serve === serveRedis ? "redis" : "http"}, nodes: ["${addr}"], ${checks}${triggers}}`,
          );
        }
      }
      const proxyPorts = await freePorts(Object.keys(PROXIES).length);
      const kinds = Object.entries(PROXIES).map(([kind, { balancer, file }], index) => ({
        kind,
        balancer: balancer.replace("PORT", String(proxyPorts[index])),
        file: [`path: ${folder}/${kind}.conf`, file.replace("FOLDER", folder)].filter(Boolean).join(", "),
      }));
      const balancers = kinds.map(
        ({ kind, balancer, file }) =>
          `  ${kind}: {type: ${kind}, clusters: http0, ${balancer}${hasAgent ? "" : `, ${file}`}}`,
      );
      const proxies = kinds.map(({ kind, file }) => `${kind}: {type: ${kind}, ${file}}`);
      const agent = `id: a1, state_dir: ${folder}/agent, exec_checks: {well: {command: ["true"]}}, extensions: {well: ${folder}/well.mjs}`;
      await writeFile(join(folder, "well.mjs"), PASSING_MODULE);
      const coordinator = await startCoordinatorProgram(
        t,
        [
          ...["clusters:", ...clusters, "balancers:", ...balancers],
          'coordinator: {id: c1, data_dir: data, listen: "127.0.0.1:0", http: "127.0.0.1:0"}',
          `agent: {${agent}}\n`,
        ].join("\n"),
        folder,
        [],
        hasAgent ? [] : ["--dev"],
      );
      if (hasAgent) {
        const file = join(folder, "agent.yaml");
        await writeFile(
          file,
          `agent: {${agent}, coordinators: ["${coordinator.grpc}"], proxies: {${proxies.join(", ")}}}\n`,
        );
        const program = runProgram("duck-agent", ["-c", file]);
        atEnd(t, () => program.kill());
      }

      let seen = "";
      await until(
        async () => {
          const { nodes } = await coordinator.control.listNodes({});
          seen = nodes
            .map(({ cluster, state, cause }) => `${cluster} ${NodeState[state]}: ${cause}`)
            .join("\n");
          return nodes.length === clusters.length && nodes.every(({ state }) => state === NodeState.HEALTHY);
        },
        () => `all nodes are healthy:\n${seen}`,
      );
      const has = async (file: string, text: string): Promise<boolean> =>
        (await readFile(join(folder, file), "utf8").catch(() => "")).includes(text);
      await until(() => has("ran", "\n"), "the trigger ran");
      for (const { kind } of kinds) {
        // Envoy's nodes are in separate files, in a folder that its main file refers to.
        const text = kind === "envoy" ? "envoy.conf.d" : webPort;
        await until(() => has(`${kind}.conf`, text), `${kind}.conf is written`);
      }
      const args = [DUCKCTL, "ls", "--server", coordinator.grpc];
      assert.match((await promisify(execFile)(process.execPath, args)).stdout, /http0/);
    },
  );
}
