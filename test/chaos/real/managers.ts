/** The two systems that can manage a real lab's servers: the built clusterduck programs, and Sentinel. */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { installClusterduck } from "../../support/managed-hosts.js";
import type { RunningProgram } from "../../support/program.js";
import type { CleanupContext, RedisHost, Service } from "../../support/redis-hosts.js";
import { installSentinels } from "../../support/sentinel-hosts.js";
import { Intent } from "../intent.js";
import type { Operation, StatusOutput } from "../lab.js";
import { LAYOUTS, SETTINGS, hostsOf, waitOf, zoneOf } from "../schedule.js";
import type { Host, Layout, Program, Setup } from "../schedule.js";

export interface Manager {
  /** Null if the system has no such program. */
  serviceOf(program: Exclude<Program, "redis">): Service | null;
  untilReady(primary: Host): Promise<void>;
  untilStarted(host: Host, program: Program): Promise<void>;
  leader(): Host;
  switchOver(to: Host): Promise<void>;
  operate(operation: Operation): Promise<boolean>;
  /** The names that the cluster may have now, the newest first. */
  names(): readonly string[];
  status(host: Host): Promise<StatusOutput>;
  /** What the programs have logged, apart from their files named `*.log`. */
  log(): readonly LogLine[];
}

export type LogLine = { readonly wallMs: number; readonly text: string };
type Start = (
  context: CleanupContext,
  setup: Setup,
  hostAt: (host: Host) => RedisHost,
  checkout: string | null,
) => Promise<Manager>;

const ROOT = fileURLToPath(new URL("../../..", import.meta.url));

export const startClusterduck: Start = async (context, setup, hostAt, checkout) => {
  const root = checkout ?? ROOT;
  const { servers, coordinators }: Layout = LAYOUTS[setup.layout];
  const hosts = hostsOf(setup);
  const wait = waitOf(setup);
  const launched: { readonly host: Host; readonly program: Program; readonly running: RunningProgram }[] = [];
  const managed = await installClusterduck(context, hosts.map(hostAt), {
    coordinatorsOn: coordinators.map((host) => hosts.indexOf(host)),
    servers: servers.map(hostAt),
    policy: {
      down_after: `${SETTINGS.downAfterMs}ms`,
      max_lag: `${SETTINGS.maxLagMs}ms`,
      // The judge sees only the backups that exist at the end.
      backups: 50,
      ...(setup.primary === null ? { bootstrap_expect: servers.length } : {}),
      ...(wait.isDeclared ? { wait_replicas: wait.replicas, wait_aof: wait.isAof } : {}),
    },
    zoneOf: ({ name }) => zoneOf(setup, name as Host),
    // Linux shares the CPU between sessions, so the threads of programs that start do not starve those on other hosts.
    wrapper: ["setsid"],
    root,
    onLaunch: ({ name }, program, running) => launched.push({ host: name as Host, program, running }),
  });
  /** The output is the error message if the command fails. */
  const duckctl = (server: string | undefined, ...args: readonly string[]) =>
    promisify(execFile)(process.execPath, [join(root, "bin/duckctl.js"), ...args], {
      // duckctl would otherwise read the contexts of the user who runs the test.
      env: { ...managed.env, DUCK_SERVER: server, HOME: managed.authority.folder },
    }).then(
      ({ stdout }) => ({ isDone: true, output: stdout }),
      (thrown: { readonly stderr: string }) => ({ isDone: false, output: thrown.stderr }),
    );
  const intent = new Intent(servers);
  const commands: LogLine[] = [];
  const argumentsOf = (operation: Operation): readonly string[] => {
    if ("host" in operation) {
      const flags = { drain: ["--yes"], enable: [], remove: ["--yes"], add: ["--if-absent"] }[operation.kind];
      return ["nodes", operation.kind, intent.name, hostAt(operation.host).addr, ...flags];
    }
    const file = join(managed.authority.folder, `${operation.kind}.yaml`);
    const cluster = {
      ...managed.cache,
      failover_policy: { ...managed.cache.failover_policy, busy_timeout: `${intent.busyTimeoutMs}ms` },
      nodes: intent.servers.map((host) => hostAt(host).addr),
    };
    writeFileSync(file, JSON.stringify({ clusters: { [intent.name]: cluster } }));
    return ["config", "apply", file, "--yes"];
  };
  return {
    serviceOf: (program) => program,
    untilReady: async (primary) => {
      await managed.sees(["nodes", "list"], /primary/);
      await managed.moveLeaderTo(hostAt(setup.leader));
      await managed.untilReady(hostAt(primary));
    },
    untilStarted: async (host, program) => {
      const { running } = launched.findLast((each) => each.host === host && each.program === program) ?? {};
      await running?.event(({ event }) => event === `${program}.started`).catch(() => undefined);
    },
    leader: () => {
      const terms = launched.flatMap(({ host, running }) =>
        running.events
          .filter(({ event, role }) => event === "raft.leadership" && role === "leader")
          .map(({ term }) => ({ host, term: Number(term) })),
      );
      return terms.sort((left, right) => right.term - left.term)[0]?.host ?? setup.leader;
    },
    switchOver: async (to) =>
      void (await duckctl(managed.env.DUCK_SERVER, "nodes", "promote", intent.name, hostAt(to).addr)),
    operate: async (operation) => {
      intent.update(operation);
      const args = argumentsOf(operation);
      const { isDone, output } = await duckctl(managed.env.DUCK_SERVER, ...args, "--timeout", "3s");
      commands.push({
        wallMs: Date.now(),
        text: `OPERATOR ${args.join(" ")}: ${output.replaceAll(/\s+/g, " ")}`,
      });
      return isDone;
    },
    names: () => [...new Set([intent.name, "cache"])],
    status: async (host) => {
      const { output } = await duckctl(
        managed.coordinators[coordinators.indexOf(host)],
        "status",
        "--timeout",
        "2s",
      );
      const text = /^(No problems|(error|warning): .*)$/m.exec(output)?.[0] ?? `unexpected output: ${output}`;
      const problems = output.match(/^(error|warning): .*(\n +.*)*/gm) ?? [];
      return { text, problems: problems.map((problem) => problem.replaceAll(/( \(for \w+\))?\s+/g, " ")) };
    },
    log: () =>
      launched
        .flatMap(({ host, program, running }) =>
          running.events.map(({ time, event, level: _level, program: _program, part: _part, ...fields }) => ({
            wallMs: Date.parse(String(time)),
            text: `${host} ${program} ${event} ${JSON.stringify(fields)}`,
          })),
        )
        .concat(commands),
  };
};

export const startSentinel: Start = async (context, setup, hostAt) => {
  const { servers, coordinators }: Layout = LAYOUTS[setup.layout];
  const { sentinels } = await installSentinels(context, {
    hosts: coordinators.map(hostAt),
    primary: hostAt(setup.primary ?? "h1"),
    replicas: servers.filter((host) => host !== setup.primary).map(hostAt),
    downAfterMs: SETTINGS.downAfterMs,
    server: `${setup.server}-server`,
    // With the default of three minutes, Sentinel would not try a second failover within a schedule.
    settings: ["sentinel failover-timeout cache 10000", "logfile sentinel.log"],
  });
  return {
    serviceOf: (program) => (program === "coordinator" ? "sentinel" : null),
    untilReady: async () => undefined,
    untilStarted: async () => undefined,
    // Sentinel elects a leader for each failover.
    leader: () => setup.leader,
    // Sentinel chooses the replica itself.
    switchOver: async () => {
      const sentinel = sentinels.find(({ status }) => status === "ready");
      sentinel?.call("SENTINEL", "FAILOVER", "cache").catch(() => undefined);
    },
    operate: async () => true,
    names: () => ["cache"],
    status: async () => ({ text: "", problems: [] }),
    log: () => [],
  };
};
