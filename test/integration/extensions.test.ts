/** Runs the example extensions as a user would. */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { createServer as createHttpServer } from "node:http";
import { createServer } from "node:net";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { formatAddress } from "../../common/model/address.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { listenForTest } from "../support/listening.js";
import { longTest } from "../support/effort.js";
import { until } from "../support/until.js";

const EXAMPLES = fileURLToPath(new URL("../../examples/extensions", import.meta.url));

longTest(
  "the example check degrades a full memcached, the action reports it, and the proxy module renders the other nodes",
  async (t) => {
    const connections = [10, 10, 10];
    const caches = connections.map((_, index) =>
      createServer((socket) =>
        socket.on("data", () =>
          socket.write(`STAT curr_connections ${connections[index]}\r\nSTAT max_connections 100\r\nEND\r\n`),
        ),
      ),
    );
    const addrs = await Promise.all(
      caches.map(async (cache) => formatAddress((await listenForTest(t, cache)).address)),
    );
    const received: string[] = [];
    const router = createHttpServer((request, response) => {
      request.setEncoding("utf8").on("data", (text: string) => received.push(text));
      request.on("end", () => response.end());
    });
    const url = `http://${formatAddress((await listenForTest(t, router)).address)}`;
    const folder = temporaryFolder(t);
    const yaml = (options: string): string => `
clusters:
  cache:
    type: tcp
    nodes: ${JSON.stringify(addrs)}
    health_checks: [{type: module, module: memcached, options: {full: 0.8}, every: 100ms, timeout: 5s}]
    triggers: [{on: active, do: {type: module, path: ${EXAMPLES}/tell-router.mjs, options: ${options}}}]
    balancers: [{type: template, name: caddy, module: ${EXAMPLES}/caddy.mjs, path: caddy.json, reload: none}]
coordinator: {id: c1, data_dir: data, listen: "127.0.0.1:0", http: "127.0.0.1:0"}
agent: {id: a1, state_dir: agent, extensions: {memcached: ${EXAMPLES}/memcached.mjs}}
`;
    const { control } = await startCoordinatorProgram(t, yaml(`{url: "${url}"}`), folder, [], ["--dev"]);
    const states = async (): Promise<readonly (string | undefined)[]> => {
      const { nodes } = await control.listNodes({});
      return addrs.map((addr) => NodeState[nodes.find((node) => node.addr === addr)?.state ?? 0]);
    };
    const hasWritten = async (wanted: readonly string[]): Promise<boolean> => {
      const text = await readFile(join(folder, "caddy.json"), "utf8").catch(() => "");
      return isDeepStrictEqual([...text.matchAll(/"dial": "(.*)"/g)].map(([, addr]) => addr).sort(), wanted);
    };

    await until(
      async () => (await states()).filter((state) => state === "HEALTHY").length === addrs.length,
      "all are healthy",
    );
    await until(() => hasWritten([...addrs].sort()), "Caddy's file has all");
    connections[0] = 90;
    await until(async () => (await states())[0] === "DEGRADED", "the full one is degraded");

    const rest = addrs.slice(1).sort();
    await until(() => hasWritten(rest), "Caddy's file has the others");
    await until(
      () => received.at(-1) === JSON.stringify({ cache: rest }),
      () => `the router knows: ${received.join(" ")}`,
    );
    await assert.rejects(control.applyConfig({ yaml: yaml("{}") }), /url is missing: set it to the router/);
  },
);
