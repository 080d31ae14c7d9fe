import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd } from "../../support/at-end.js";
import { startCoordinatorTier } from "../../support/coordinator-tier.js";
import type { CoordinatorTier } from "../../support/coordinator-tier.js";
import { startHaproxy } from "../../support/haproxy.js";
import type { HaproxyServer } from "../../support/haproxy.js";
import { runProgram } from "../../support/program.js";
import type { RunningProgram } from "../../support/program.js";
import { until } from "../../support/until.js";

/** Three coordinators, and an agent that manages one HAProxy. */
export type FleetTier = {
  readonly coordinators: CoordinatorTier;
  readonly agent: RunningProgram;
  readonly haproxy: HaproxyServer;
};

/** Each configuration has this many newly named clusters, load balancers and triggers. */
const NEW_NAMES = 10;

/** The configuration for one round. Names contain the round number, so each round replaces the previous objects. */
export function fleetYaml(services: readonly string[], port: number, round: number): string {
  const names = Array.from({ length: NEW_NAMES }, (_, at) => `${round}-${at}`);
  const shop = Array.from({ length: 10 }, (_, at) => `10.9.${round % 256}.${at + 1}:80`);
  const failing = { type: "shell", commands: "printf %20000s x; exit 1" };
  const slow = { type: "shell", commands: "sleep 2" };
  const unchecked = { type: "http", pass_without_checks: true };
  const envoy = { type: "envoy", bind: "127.0.0.1:1" };
  const byName = (prefix: string, make: (name: string) => object): object =>
    Object.fromEntries(names.map((name) => [`${prefix}-${name}`, make(name)]));
  const sections = {
    clusters: {
      web: {
        type: "http",
        nodes: services,
        health_checks: [
          { name: `look-${round}`, type: "http", url: "/", every: "500ms", timeout: "1s", fall: 1, rise: 1 },
        ],
        policy: { damping: false },
        triggers: [
          ...names.map((name) => ({ name: `failing-${name}`, on: "state", throttle: "5s", do: failing })),
          { name: "slow", on: "active", do: slow },
        ],
      },
      hosts: { type: "tcp", agents: "*", health_checks: [{ type: "tcp", every: "1s", timeout: "1s" }] },
      containers: unchecked,
      ...byName("shop", () => ({ ...unchecked, nodes: shop })),
    },
    balancers: {
      edge: {
        type: "haproxy",
        mode: "file",
        deliver: "agents",
        clusters: ["web", "containers"],
        frontends: { web: { bind: `127.0.0.1:${port}` } },
        algorithm: round % 2 === 0 ? "roundrobin" : "leastconn",
      },
      mesh: { ...envoy, clusters: ["containers"] },
      ...byName("mesh", (name) => ({ ...envoy, clusters: [`shop-${name}`] })),
    },
  };
  return Object.entries(sections)
    .map(([name, section]) => `${name}: ${JSON.stringify(section)}\n`)
    .join("");
}

/** `env` is added to the environment of the coordinators and the agent. */
export async function startFleetTier(
  context: Pick<TestContext, "after">,
  { yaml, env }: { readonly yaml: string; readonly env: Readonly<Record<string, string>> },
): Promise<FleetTier> {
  const environment = { ...process.env, ...env };
  const coordinators = await startCoordinatorTier(context, { yaml, env: () => environment });
  await coordinators.settled();
  const { folder, members } = coordinators;
  const file = join(folder, "agent.yaml");
  writeFileSync(
    file,
    `agent:
  id: keeper
  state_dir: ${folder}/keeper
  coordinators: ${JSON.stringify(members.map(({ grpc }) => grpc))}
  proxies: {edge: {path: ${folder}/haproxy.cfg, reload: {master: ${folder}/m.sock}, stats_socket: ${folder}/s.sock}}
`,
  );
  const agent = runProgram("duck-agent", ["-c", file], environment);
  atEnd(context, () => agent.kill());
  const proxyFile = join(folder, "haproxy.cfg");
  await until(() => existsSync(proxyFile), "HAProxy's file");
  const haproxy = await startHaproxy({ files: [proxyFile], masterSocket: join(folder, "m.sock") });
  atEnd(context, () => haproxy.stop());
  return { coordinators, agent, haproxy };
}
