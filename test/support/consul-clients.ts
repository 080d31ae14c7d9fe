/** Unchanged programs and libraries that discover the service `web` through Consul's HTTP API. */
import { readFile, writeFile } from "node:fs/promises";
import { get } from "node:http";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";
import Consul from "consul";

import { startProgram } from "../bench/support/program.js";
import type { BenchProcess } from "../bench/support/program.js";
import type { ProgramName } from "../../scripts/programs/table.mjs";
import { atEnd, temporaryFolder } from "./at-end.js";
import { freePort } from "./free-port.js";
import { needProgram } from "./needs.js";

/** The API's port on 127.0.0.1, and the token that clients send. */
export type ConsulEndpoint = { readonly port: number; readonly token: string };

export type ConsulClient = {
  /** The addresses that the client considers healthy. Rejects while the client is starting. */
  readonly healthy: () => Promise<readonly string[]>;
  /** The client's log, for failure messages. */
  readonly output: () => string;
};

export type ConsulClientKind = {
  readonly name: string;
  /** Null for a library that npm installs. */
  readonly program: ProgramName | null;
  readonly start: (t: TestContext, endpoint: ConsulEndpoint) => Promise<ConsulClient>;
};

const ROUTED_HOST = "web.example.com";
/** The tags of `web` by which the files in examples/consul select it. */
export const CLIENT_TAGS = [
  "metrics",
  "traefik.enable=true",
  `traefik.http.routers.web.rule=Host(\`${ROUTED_HOST}\`)`,
];
/** Traefik balances round robin, so this many requests reach each of up to three nodes twice. */
const TRAEFIK_REQUESTS = 6;

export const CONSUL_CLIENTS: readonly ConsulClientKind[] = [
  { name: "Traefik", program: "traefik", start: startTraefik },
  { name: "Prometheus", program: "prometheus-with-consul", start: startPrometheus },
  { name: "npm consul", program: null, start: startNpmWatch },
  { name: "py-consul", program: "py-consul", start: startPythonWatch },
];

/** Each node must respond with its port. A failed request is listed by its status, such as `HTTP 502`. */
export async function startTraefik(t: TestContext, endpoint: ConsulEndpoint): Promise<ConsulClient> {
  const port = await freePort();
  const file = await copyExample(await temporaryFolder(t), "traefik.yaml", {
    8500: endpoint.port,
    8080: port,
  });
  const traefik = await startClient(t, endpoint, needProgram("traefik"), [`--configFile=${file}`]);
  const request = (): Promise<string> =>
    new Promise((resolve, reject) => {
      get({ host: "127.0.0.1", port, headers: { host: ROUTED_HOST } }, (response) => {
        const { statusCode } = response;
        resolve(
          text(response).then((body) => (statusCode === 200 ? `127.0.0.1:${body}` : `HTTP ${statusCode}`)),
        );
      }).on("error", reject);
    });
  const healthy = async (): Promise<readonly string[]> => {
    const reached = new Set<string>();
    for (let count = 0; count < TRAEFIK_REQUESTS; count++) reached.add(await request());
    return [...reached];
  };
  return { healthy, output: () => traefik.output() };
}

type PrometheusTarget = Readonly<Record<"labels" | "discoveredLabels", Readonly<Record<string, string>>>>;

async function startPrometheus(t: TestContext, endpoint: ConsulEndpoint): Promise<ConsulClient> {
  const folder = await temporaryFolder(t);
  const address = `127.0.0.1:${await freePort()}`;
  const prometheus = await startClient(t, endpoint, needProgram("prometheus-with-consul"), [
    `--config.file=${await copyExample(folder, "prometheus.yaml", { 8500: endpoint.port })}`,
    `--storage.tsdb.path=${join(folder, "data")}`,
    `--web.listen-address=${address}`,
  ]);
  const healthy = async (): Promise<readonly string[]> => {
    const response = await fetch(`http://${address}/api/v1/targets`);
    const { data } = (await response.json()) as { data: { activeTargets: readonly PrometheusTarget[] } };
    return data.activeTargets
      .filter(({ discoveredLabels }) => discoveredLabels["__meta_consul_health"] === "passing")
      .map(({ labels: { cluster, instance } }) =>
        cluster === "web" ? `${instance}` : `${cluster}/${instance}`,
      );
  };
  return { healthy, output: () => prometheus.output() };
}

function startNpmWatch(t: TestContext, { port, token }: ConsulEndpoint): Promise<ConsulClient> {
  const consul = new Consul({ host: "127.0.0.1", port, defaults: { token } });
  // oxlint-disable-next-line typescript/unbound-method -- The watch binds the method itself.
  const watch = consul.watch({ method: consul.health.service, options: { service: "web", passing: "true" } });
  atEnd(t, () => watch.end());
  let addresses: readonly string[] = [];
  let errors = "";
  watch.on("change", (entries: readonly { Service: { Address: string; Port: number } }[]) => {
    addresses = entries.map(({ Service }) => `${Service.Address}:${Service.Port}`);
  });
  watch.on("error", (error: Error) => (errors += `${error.message}\n`));
  return Promise.resolve({ healthy: () => Promise.resolve(addresses), output: () => errors });
}

async function startPythonWatch(t: TestContext, endpoint: ConsulEndpoint): Promise<ConsulClient> {
  const script = fileURLToPath(new URL("./consul-watch.py", import.meta.url));
  const python = await startClient(t, endpoint, needProgram("py-consul"), [
    script,
    String(endpoint.port),
    "web",
  ]);
  let addresses: readonly string[] = [];
  if (python.child.stdout !== null)
    createInterface(python.child.stdout).on("line", (line) => (addresses = JSON.parse(line) as string[]));
  return { healthy: () => Promise.resolve(addresses), output: () => python.output() };
}

async function startClient(
  t: TestContext,
  { token }: ConsulEndpoint,
  command: string,
  args: readonly string[],
): Promise<BenchProcess> {
  // The user's own Consul and proxy settings would send the client elsewhere.
  const inherited = Object.entries(process.env).filter(([name]) => !/^CONSUL_|_proxy$/i.test(name));
  const env = { ...Object.fromEntries(inherited), CONSUL_HTTP_TOKEN: token };
  const program = await startProgram({ command, args, env, readyWhen: null });
  atEnd(t, () => program.stop());
  return program;
}

/** Copies a file from examples/consul, changes only its ports, and returns the copy's path. */
async function copyExample(
  folder: string,
  name: string,
  ports: Readonly<Record<string, number>>,
): Promise<string> {
  const example = await readFile(new URL(`../../examples/consul/${name}`, import.meta.url), "utf8");
  const file = join(folder, name);
  await writeFile(
    file,
    example.replaceAll(/127\.0\.0\.1:(\d+)/g, (_, port: string) => `127.0.0.1:${ports[port]}`),
  );
  return file;
}
