/** The programs that test/bench/agent.ts compares. Each checks the same services once per second. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { readStatus } from "../../../agent/status.js";
import type { AgentStatus } from "../../../agent/status.js";
import type { Build } from "./figures.js";
import { startProgram } from "./program.js";
import { startBenchTier } from "./tier.js";

export type Checker = {
  readonly name: string;
  readonly pid: number;
  /** Only agents have these two. */
  readonly coordinatorPid?: number;
  readonly status?: () => Promise<AgentStatus>;
  readonly stop: () => Promise<void>;
};

export type CheckerOptions = {
  /** The ports of the services. */
  readonly redis: readonly number[];
  readonly http: readonly number[];
  /** A wrapper command for the checker, but not for its coordinator. */
  readonly prefix: readonly string[];
};

const START_TIMEOUT_S = 30;

/** Starts an agent with its own coordinator, and waits until each check has run about twice. */
export async function startAgentChecker(
  { name, checkout }: Build,
  options: CheckerOptions,
): Promise<Checker> {
  const tier = await startBenchTier(clustersYaml(options), { checkout });
  try {
    const { pid } = await tier.startAgent(options.prefix);
    const status = (): Promise<AgentStatus> => readStatus(`${tier.folder}/agent`);
    const wantedRuns = 2 * (options.redis.length + options.http.length);
    // On a busy machine, a status request may time out while the agent opens its connections.
    const runs = (): Promise<number> =>
      status().then(
        ({ checks }) => checks.runs,
        () => 0,
      );
    for (let second = 0; second < START_TIMEOUT_S && (await runs()) < wantedRuns; second++)
      await sleep(1_000);
    return { name, pid, coordinatorPid: tier.coordinator.pid, status, stop: tier.stop };
  } catch (thrown) {
    await tier.stop();
    throw thrown;
  }
}

export function startMinimalChecker({ redis, http, prefix }: CheckerOptions): Promise<Checker> {
  const script = join(import.meta.dirname, "minimal-agent.cjs");
  return startCommand("minimal Node", [
    ...prefix,
    process.execPath,
    script,
    JSON.stringify(redis),
    JSON.stringify(http),
  ]);
}

export async function startHaproxyChecker(options: CheckerOptions): Promise<Checker> {
  const folder = await mkdtemp(join(tmpdir(), "duck-bench-"));
  const file = join(folder, "haproxy.cfg");
  await writeFile(file, haproxyConfig(join(folder, "stats.sock"), options));
  const haproxy = await startCommand("HAProxy", [...options.prefix, "haproxy", "-db", "-f", file]);
  return {
    ...haproxy,
    stop: () => haproxy.stop().finally(() => rm(folder, { recursive: true, force: true })),
  };
}

async function startCommand(name: string, [command = "", ...args]: readonly string[]): Promise<Checker> {
  const program = await startProgram({ command, args, readyWhen: null });
  await sleep(500);
  if (program.child.exitCode !== null) throw new Error(`${name} exited:\n${program.output()}`);
  return { name, pid: program.pid, stop: () => program.stop() };
}

function clustersYaml({ redis, http }: CheckerOptions): string {
  const nodes = (ports: readonly number[]): string =>
    ports.map((port) => `{addr: "127.0.0.1:${port}"}`).join(", ");
  return `clusters:
  redis:
    type: redis
    nodes: [${nodes(redis)}]
    health_checks: [{type: basic, every: 1s, timeout: 1s, commands: [["PING"]]}]
  web:
    type: http
    nodes: [${nodes(http)}]
    health_checks: [{type: http, url: /health, every: 1s, timeout: 1s}]
`;
}

function haproxyConfig(statsSocket: string, { redis, http }: CheckerOptions): string {
  const servers = (name: string, ports: readonly number[]): string =>
    ports
      .map((port, at) => `  server ${name}${at} 127.0.0.1:${port} check inter 1s fall 3 rise 2\n`)
      .join("");
  return `global
  stats socket ${statsSocket}
  maxconn 2000
  spread-checks 10
defaults
  timeout connect 1s
  timeout client 5s
  timeout server 5s
  timeout check 1s
backend redis
  mode tcp
  option redis-check
${servers("r", redis)}
backend web
  mode http
  option httpchk GET /health
${servers("w", http)}`;
}
