/** Runs HAProxy, nginx and Envoy under one coordinator, for the conformance cases in which the rotation changes. */
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd } from "../at-end.js";
import { succeed } from "../duckctl.js";
import { startEnvoy } from "../envoy.js";
import { freePorts } from "../free-port.js";
import { startHaproxy } from "../haproxy.js";
import { needProgram } from "../needs.js";
import { startNginx } from "../nginx.js";
import { startTestTier } from "../test-tier.js";
import { until } from "../until.js";

/** In the order of `PROXY_PROGRAMS`. */
const BALANCERS = [
  {
    type: "haproxy",
    mode: "file",
    path: "haproxy.cfg",
    stats_socket: "stats.sock",
    reload: { master: "master.sock" },
  },
  { type: "nginx", mode: "file", path: "nginx.conf", reload: { pid_file: "nginx.pid" } },
  { type: "envoy" },
] as const;

/** The clusters "http" and "tcp" have the same nodes. Returns each proxy's port for both. */
export async function startLiveBalancers(t: TestContext, nodes: readonly object[]) {
  for (const { type } of BALANCERS) needProgram(type);
  const free = await freePorts(2 * BALANCERS.length);
  const ports = BALANCERS.map((_, at) => ({ http: free[2 * at] ?? 0, tcp: free[2 * at + 1] ?? 0 }));
  const types = ["http", "tcp"] as const;
  const clusters = Object.fromEntries(
    types.map((type) => [type, { type, nodes, pass_without_checks: true }]),
  );
  const balancers = Object.fromEntries(
    BALANCERS.map((keys, at) => {
      const frontends = Object.fromEntries(
        types.map((type) => [type, { bind: `127.0.0.1:${ports[at]?.[type]}` }]),
      );
      return [keys.type, { ...keys, clusters: types, frontends }];
    }),
  );
  const tier = await startTestTier({
    yaml: `clusters: ${JSON.stringify(clusters)}\nbalancers: ${JSON.stringify(balancers)}`,
  });
  atEnd(t, () => tier.stop());
  const file = (name: string): string => join(tier.folder, name);
  await writeFile(file("envoy.yaml"), await succeed(tier, "balancers", "bootstrap", "envoy"));
  await until(() => existsSync(file("haproxy.cfg")) && existsSync(file("nginx.conf")), "the proxies' files");
  for (const start of [
    () => startHaproxy({ files: [file("haproxy.cfg")], masterSocket: file("master.sock") }),
    () => startNginx({ file: file("nginx.conf"), pidFile: file("nginx.pid") }),
    () => startEnvoy({ file: file("envoy.yaml") }),
  ]) {
    const server = await start();
    atEnd(t, () => server.stop());
  }
  const inSync = async (): Promise<void> => {
    for (const { type } of BALANCERS) await succeed(tier, "wait", "balancers", type, "--timeout", "1m");
  };
  await inSync();
  const disable = async (addr: string): Promise<void> => {
    for (const type of types) await succeed(tier, "nodes", "disable", type, addr, "--yes");
    await inSync();
  };
  return { ports, disable };
}
