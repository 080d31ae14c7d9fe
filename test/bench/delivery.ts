/**
 * For each proxy type, measures the time from disabling a node to its last request, and to the "converged" state. The
 * baseline is a script that edits the same HAProxy file and reloads.
 * Run: node --import tsx test/bench/delivery.ts [--nodes 1000] [--rounds 50] [--proxies 1]. Needs haproxy, nginx, envoy.
 * With several proxies, only HAProxy (one agent each) and Envoy are measured, because their instances can share a port.
 */
import { existsSync } from "node:fs";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { request } from "node:http";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";

import { runAgent } from "../../agent/main.js";
import { systemClock } from "../../common/async/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { silentLogger } from "../../common/logging/logger.js";
import { systemRandom } from "../../common/async/random.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { startEnvoy } from "../support/envoy.js";
import { freePort } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestTier } from "../support/test-tier.js";
import type { TestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";
import type { WebServer } from "../support/web-server.js";
import { percentile, readOptions, textTable } from "./support/figures.js";
import { AGENT_MODULES } from "../../bin/src/agent-modules.js";

type Kind = keyof typeof SERVED_PROXIES;

const { nodes, rounds, proxies } = readOptions(process.argv.slice(2), {
  nodes: 1_000,
  rounds: 50,
  proxies: 1,
}).numbers;
const isFleet = proxies > 1;

const rows: string[][] = [];

async function measure(name: Kind): Promise<void> {
  const [first, second] = [await startWebServer(), await startWebServer()];
  const port = await freePort();
  const others = Array.from({ length: nodes - 2 }, (_, at) => ({
    addr: `127.${1 + (at >> 16)}.${(at >> 8) & 255}.${at & 255}:9`,
    disabled: true,
  }));
  const { balancer, file, start } = SERVED_PROXIES[name];
  const deliverySettings = isFleet && name === "haproxy" ? "deliver: agents" : file;
  const host = `${balancer}, ${deliverySettings}`.replace("PORT", String(await freePort()));
  // Envoy is configured over xDS, so it has no debounce or reload interval to turn off.
  const noDelays = name === "envoy" || isFleet ? "" : ", quiet: 0s, reload_every: 0s";
  const tier = await startTestTier({
    yaml: `
clusters:
  web:
    type: http
    pass_without_checks: true
    nodes: ${JSON.stringify([first.addr, second.addr, ...others])}
    balancers: [{name: edge, bind: "127.0.0.1:${port}", slow_start: 0s, ${host}${noDelays}}]
`,
  });
  const client = createGrpcClient(ControlService, tier.coordinator.grpcAddress);
  let proxy: RunningProxy | null = null;
  try {
    if (isFleet) proxy = await (name === "envoy" ? startEnvoys(tier) : startAgents(tier));
    else {
      if (name !== "envoy") await tier.eventually(["balancers", "list"], ({ out }) => / failed /.test(out));
      proxy = await start(tier);
    }
    await tier.duckctl("wait", "balancers", "edge", "--timeout", "1m");
    const traffic = new Traffic(port);
    const node = { cluster: "web", addr: first.addr };
    const setIntent = async (intent: string): Promise<Sample> => {
      const startedMs = performance.now();
      await client.call.setNodeIntent({ node, intent }, { timeoutMs: 10_000 });
      await until(async () => {
        const { balancers } = await client.call.listBalancers({ name: "edge" }, { timeoutMs: 10_000 });
        return balancers[0]?.proxies.every(({ state }) => state === "converged") === true;
      }, "converged");
      return { startedMs, convergedMs: performance.now() - startedMs };
    };
    await report(
      name,
      first,
      traffic,
      () => setIntent("disable"),
      () => setIntent("enable"),
    );
    if (name === "haproxy" && !isFleet) {
      const path = join(tier.folder, "haproxy.cfg");
      const { pid } = proxy;
      await tier.coordinator.stop();
      const line = new RegExp(`(server ${first.addr} ${first.addr})( disabled)?`);
      const reload = async (suffix: string): Promise<Sample> => {
        // The HAProxy master ignores a reload signal while it is still reloading.
        await delay(1_000);
        const startedMs = performance.now();
        await writeFile(path, (await readFile(path, "utf8")).replace(line, `$1${suffix}`));
        process.kill(pid, "SIGUSR2");
        return { startedMs, convergedMs: Number.NaN };
      };
      await report(
        "script with reload",
        first,
        traffic,
        () => reload(" disabled"),
        () => reload(""),
      );
    }
    await traffic.stop();
  } finally {
    client.close();
    await proxy?.stop();
    await tier.stop();
    await Promise.all([first.stop(), second.stop()]);
  }
}

type RunningProxy = { readonly pid: number; readonly stop: () => Promise<void> };

/** Starts one agent and one HAProxy per proxy, as if each pair had its own host. */
async function startAgents(tier: TestTier): Promise<RunningProxy> {
  const controllers: AbortController[] = [];
  const agents: Promise<void>[] = [];
  const started: RunningProxy[] = [];
  for (const id of idsOf("a")) {
    const folder = join(tier.folder, id);
    await mkdir(folder);
    const text = `agent:
  id: ${id}
  state_dir: ${folder}
  coordinators: ["${tier.coordinator.grpcAddress}"]
  proxies: {edge: {path: ${folder}/haproxy.cfg, reload: {master: ${folder}/m.sock}, quiet: 0s, reload_every: 0s}}`;
    const { agent: config } = parseConfigText(text, join(folder, "agent.yaml"), {});
    const logger = silentLogger;
    const controller = new AbortController();
    controllers.push(controller);
    agents.push(
      runAgent({
        modules: AGENT_MODULES,
        config,
        logger,
        clock: systemClock,
        random: systemRandom,
        signal: controller.signal,
      }),
    );
    const file = join(folder, "haproxy.cfg");
    await until(() => existsSync(file), `the file of ${id}`);
    started.push(await startHaproxy({ files: [file], masterSocket: join(folder, "m.sock") }));
  }
  return asOneProxy(started, async () => {
    for (const controller of controllers) controller.abort();
    await Promise.all(agents);
  });
}

async function startEnvoys(tier: TestTier): Promise<RunningProxy> {
  const file = join(tier.folder, "envoy.yaml");
  await writeFile(file, (await tier.duckctl("balancers", "bootstrap", "edge")).out);
  return asOneProxy(await Promise.all(idsOf("lb").map((name) => startEnvoy({ file, name }))));
}

function idsOf(prefix: string): readonly string[] {
  return Array.from({ length: proxies }, (_, at) => `${prefix}${at + 1}`);
}

function asOneProxy(
  all: readonly RunningProxy[],
  before = async (): Promise<void> => undefined,
): RunningProxy {
  return {
    pid: all[0]?.pid ?? 0,
    stop: async () => {
      await before();
      await Promise.all(all.map((each) => each.stop()));
    },
  };
}

type Sample = { readonly startedMs: number; readonly convergedMs: number };

async function report(
  name: string,
  server: WebServer,
  traffic: Traffic,
  disable: () => Promise<Sample>,
  enable: () => Promise<Sample>,
): Promise<void> {
  const last: number[] = [];
  const converged: number[] = [];
  for (let round = 0; round < rounds; round++) {
    const { startedMs, convergedMs } = await disable();
    converged.push(convergedMs);
    await until(() => traffic.isQuiet(server.port), "requests to the server stop");
    last.push(Math.max(0, traffic.lastAtMs(server.port) - startedMs));
    const before = traffic.lastAtMs(server.port);
    await enable();
    await until(() => traffic.lastAtMs(server.port) > before, "requests to the server resume");
  }
  const cells = [last, converged].flatMap((each) => [0.5, 0.99].map((share) => percentile(each, share)));
  rows.push([name, ...cells.map((ms) => (Number.isNaN(ms) ? "-" : ms.toFixed(0)))]);
}

/** Sends sequential requests, each on a new connection, and records when each server last responded. */
class Traffic {
  readonly #lastResponseAtMs = new Map<number, number>();
  readonly #running: Promise<void>;
  #isStopped = false;
  #requestCount = 0;
  readonly #lastRequestNumber = new Map<number, number>();

  constructor(port: number) {
    this.#running = this.#run(port);
  }

  lastAtMs(server: number): number {
    return this.#lastResponseAtMs.get(server) ?? 0;
  }

  /** True if the server got none of the last 30 requests per proxy. Round robin would have chosen it by then. */
  isQuiet(server: number): boolean {
    return this.#requestCount - (this.#lastRequestNumber.get(server) ?? 0) > 30 * proxies;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }

  async #run(port: number): Promise<void> {
    while (!this.#isStopped) {
      const server = await requestServerPort(port);
      this.#requestCount++;
      if (server === null) continue;
      this.#lastResponseAtMs.set(server, performance.now());
      this.#lastRequestNumber.set(server, this.#requestCount);
    }
  }
}

function requestServerPort(port: number): Promise<number | null> {
  return new Promise((resolve) => {
    const outgoing = request({ port, host: "127.0.0.1", agent: false }, (response) => {
      let text = "";
      response.on("data", (chunk: Buffer) => (text += chunk.toString()));
      response.on("error", () => resolve(null));
      response.on("end", () => resolve(Number(text)));
    });
    outgoing.on("error", () => resolve(null));
    outgoing.end();
  });
}

const kinds = isFleet ? (["haproxy", "envoy"] as const) : (Object.keys(SERVED_PROXIES) as Kind[]);
for (const name of kinds) await measure(name);
const header = [`${nodes} nodes, ${proxies} proxies, ms`, "last request p50", "p99", "converged p50", "p99"];
console.log(textTable(header, rows));
