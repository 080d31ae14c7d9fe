/** Starts what supervises the pairs of `redis-pairs.ts`. Every process is added to `started` at once, for the clean-up. */
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { freePorts } from "../../support/free-port.js";
import { until } from "../../support/until.js";
import { startBuiltDaemon, startProgram } from "./program.js";
import type { BenchProcess } from "./program.js";
import { READY_LIMIT_MS, ask } from "./redis-pairs.js";
import type { Pair } from "./redis-pairs.js";

/** Resolves to the ports that speak the Sentinel protocol. */
export type StartSupervisors = (
  folder: string,
  pairs: readonly Pair[],
  started: BenchProcess[],
) => Promise<readonly number[]>;

const DOWN_AFTER_MS = 5_000;

/** A short `failover-timeout` favours Sentinel: after a split vote it waits twice that long, by default six minutes. */
export const startSentinels: StartSupervisors = async (folder, pairs, started) => {
  const ports = await freePorts(3);
  const monitors = pairs.flatMap(({ name, primary }) => [
    `sentinel monitor ${name} 127.0.0.1 ${primary.port} 2`,
    `sentinel down-after-milliseconds ${name} ${DOWN_AFTER_MS}`,
    `sentinel failover-timeout ${name} ${DOWN_AFTER_MS}`,
  ]);
  for (const port of ports) {
    const file = join(folder, `sentinel-${port}.conf`);
    await writeFile(file, [`port ${port}`, "bind 127.0.0.1", `dir ${folder}`, ...monitors, ""].join("\n"));
    started.push(
      await startProgram({ command: "redis-server", args: [file, "--sentinel"], readyWhen: /\+monitor/ }),
    );
  }
  for (const port of ports)
    await until(
      async () =>
        String(await ask(port, "INFO", "sentinel")).split("slaves=1,sentinels=3").length > pairs.length,
      "the Sentinels know each other",
      READY_LIMIT_MS,
    );
  return ports;
};

export const startClusterduck: StartSupervisors = async (folder, pairs, started) => {
  const [listen, http, raft, sentinel] = [
    await freePorts(3),
    await freePorts(3),
    await freePorts(3),
    await freePorts(3),
  ];
  const addresses = (ports: readonly number[]): string =>
    JSON.stringify(ports.map((port) => `127.0.0.1:${port}`));
  const clusters = pairs.map(
    ({ name, primary, replica }) =>
      `  ${name}: {type: redis, failover: auto, nodes: ${addresses([primary.port, replica.port])}, health_checks: [{type: info, require_role: primary, every: 1s}]}`,
  );
  const start = async (
    program: "duck-agent" | "duck-coordinator",
    id: string,
    yaml: string,
  ): Promise<void> => {
    await writeFile(join(folder, `${id}.yaml`), yaml);
    started.push(await startBuiltDaemon(program, join(folder, `${id}.yaml`)));
  };
  await Promise.all(
    [0, 1, 2].map((at) =>
      start(
        "duck-coordinator",
        `c${at}`,
        `clusters:\n${clusters.join("\n")}
coordinator: {id: c${at}, data_dir: c${at}, listen: ${listen[at]}, http: ${http[at]}, sentinel: {listen: ${sentinel[at]}}}
transports: [{type: raft, address: ${raft[at]}, bootstrap: ${addresses(raft)}}]\n`,
      ),
    ),
  );
  await start(
    "duck-agent",
    "a1",
    `agent: {id: a1, state_dir: a1, coordinators: ${addresses(listen)}, dns: false, http: false}\n`,
  );
  return sentinel;
};

export const startMinimalPrograms: StartSupervisors = async (_folder, pairs, started) => {
  const members = await freePorts(3);
  const start = async (...args: readonly (string | number)[]): Promise<void> => {
    const program = join(import.meta.dirname, "redis-floor-program.mjs");
    started.push(
      await startProgram({
        command: process.execPath,
        args: [program, ...args.map(String)],
        readyWhen: /ready/,
      }),
    );
  };
  for (const port of members.slice(1)) await start("member", port);
  await start("member", ...members);
  const ports = (role: "primary" | "replica"): string => pairs.map((pair) => pair[role].port).join();
  await start("agent", members.join(), ports("primary"), ports("replica"));
  return [];
};

/** Resolves when every Sentinel port offers each pair's replica to clients. */
export async function untilOffered(ports: readonly number[], pairs: readonly Pair[]): Promise<void> {
  for (const port of ports)
    for (const { name, replica } of pairs)
      await until(
        async () => {
          const reply = String(await ask(port, "SENTINEL", "REPLICAS", name));
          return [`port,${replica.port},`, "flags,slave,", "master-link-status,ok"].every((part) =>
            reply.includes(part),
          );
        },
        `port ${port} offers the replica of ${name}`,
        READY_LIMIT_MS,
      );
}
