/** A real PostgreSQL cluster on loopback: three Patroni members and an etcd. */
import { execFile, spawn, spawnSync } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import {
  chownSync,
  existsSync,
  closeSync,
  openSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd } from "./at-end.js";
import { temporaryFolder } from "./coordinator-program.js";
import { DATA_PARENT } from "./data-parent.js";
import { EtcdTier } from "./etcd-tier.js";
import { freePorts } from "./free-port.js";
import { needProgram, skipTest } from "./needs.js";
import { endProcessesOf, markOf, RUN_VARIABLE } from "./processes.js";
import { until } from "./until.js";

/** As on separate hosts, the members have different addresses and the same ports. */
const HOSTS = ["127.0.5.11", "127.0.5.12", "127.0.5.13"];
/** PostgreSQL refuses to run as root, so root runs it as `nobody`. */
const NOBODY = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : null;
const LEADER_KEY = "/service/db/leader";
const LIMIT_MS = 300_000;

/** The folder with PostgreSQL's programs. A folder on the PATH may have links to only some of them. */
export function postgresBin(): string {
  return dirname(realpathSync(needProgram("postgresql")));
}

export type PatroniMember = {
  readonly name: string;
  readonly host: string;
  /** The member's Patroni configuration, which `patronictl -c` also reads. */
  readonly file: string;
  readonly start: () => void;
  /** Kills Patroni and PostgreSQL with SIGKILL, like a crash of the host. Idempotent. */
  readonly kill: () => Promise<void>;
  readonly log: () => string;
};

export type PatroniCluster = {
  readonly members: readonly PatroniMember[];
  readonly postgresPort: number;
  readonly apiPort: number;
  /** Waits until Patroni has a primary, a synchronous standby, and this many streaming replicas in total. */
  readonly settled: (replicaCount: number) => Promise<PatroniRoles>;
  /** Revokes the etcd lease of the leader lock, which has the same effect as its expiry. */
  readonly expireLeaderLock: () => Promise<void>;
};

export type PatroniRoles = {
  readonly primary: PatroniMember;
  readonly replicas: readonly PatroniMember[];
};

/** Starts the cluster `db` with the members `pg1` (the primary) to `pg3`. Does not wait for the replicas. */
export async function startPatroni(t: TestContext): Promise<PatroniCluster> {
  for (const path of [needProgram("patroni"), postgresBin(), DATA_PARENT])
    if (spawnSync("test", ["-x", path], { ...NOBODY }).status !== 0)
      skipTest(`needs an unprivileged user that can access ${path}`);
  const etcd = await EtcdTier.start({ size: 1 });
  atEnd(t, () => etcd.close());
  const [endpoint = ""] = etcd.endpoints;
  const [postgresPort = 0, apiPort = 0] = await freePorts(2);
  const members = HOSTS.map((host, at) =>
    prepareMember(t, { name: `pg${at + 1}`, host, postgresPort, apiPort, endpoint }),
  );
  const describe = (what: string) => (): string =>
    [what, ...members.map(({ name, log }) => `--- ${name}\n${log().slice(-2_000)}`)].join("\n");
  /** Null if etcd refuses the request or times out. */
  const callEtcd = async (path: string, request: object) => {
    const options = { method: "POST", headers: { connection: "close" }, body: JSON.stringify(request) };
    const response = await fetch(`http://${endpoint}/v3/${path}`, options);
    const body = (await response.json()) as { readonly kvs?: readonly Record<string, string>[] };
    return response.ok ? body : null;
  };
  const read = async (key: string) =>
    (await until(() => callEtcd("kv/range", { key: btoa(key) }), `${key} in etcd`)).kvs?.[0];
  const readText = async (key: string): Promise<string> => atob((await read(key))?.["value"] ?? "");

  const roles = async (replicaCount: number): Promise<PatroniRoles | null> => {
    const leader = await readText(LEADER_KEY);
    const sync = JSON.parse((await readText("/service/db/sync")) || "{}") as Record<string, string>;
    const primary = members.find(({ name }) => name === leader && name === sync["leader"]);
    const synchronous = members.find(({ name }) => name === sync["sync_standby"]);
    // The key `failover` exists while a switchover is pending.
    if (!primary || !synchronous || (await readText("/service/db/failover")).includes("leader")) return null;
    const streaming = "SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'";
    const { rows } = await psql(primary.host, postgresPort, streaming);
    const replicas = members.filter(({ name }) => rows.includes(name));
    return replicas.length === replicaCount && replicas.includes(synchronous) ? { primary, replicas } : null;
  };

  members[0]?.start();
  await until(async () => (await read("/service/db/initialize")) ?? null, describe("initdb"), LIMIT_MS);
  for (const member of members.slice(1)) member.start();
  return {
    members,
    postgresPort,
    apiPort,
    settled: (replicaCount) =>
      until(() => roles(replicaCount), describe(`a primary with ${replicaCount} replicas`), LIMIT_MS),
    expireLeaderLock: async () => {
      const lease = await until(async () => (await read(LEADER_KEY))?.["lease"] ?? null, "the leader lock");
      await until(async () => {
        await callEtcd("lease/revoke", { ID: lease });
        return (await read(LEADER_KEY))?.["lease"] !== lease;
      }, "the end of the leader lock");
    },
  };
}

/** Runs statements in one new connection until one fails. `rows` has the output of those that succeeded. */
export function psql(
  host: string,
  port: number,
  ...statements: readonly string[]
): Promise<{ readonly rows: readonly string[]; readonly error: string | null }> {
  const args = ["-XAtq", "-v", "ON_ERROR_STOP=1", "-h", host, "-p", String(port), "-U", "postgres"];
  return new Promise((resolve) => {
    execFile(
      join(postgresBin(), "psql"),
      [...args, ...statements.flatMap((statement) => ["-c", statement])],
      { env: { PGSSLMODE: "disable", PGGSSENCMODE: "disable" }, timeout: 60_000 },
      (error, out, err) =>
        resolve({ rows: out.split("\n").slice(0, -1), error: error === null ? null : err || error.message }),
    );
  });
}

type MemberOptions = {
  readonly name: string;
  readonly host: string;
  readonly postgresPort: number;
  readonly apiPort: number;
  /** The host:port of etcd. */
  readonly endpoint: string;
};

function prepareMember(t: TestContext, options: MemberOptions): PatroniMember {
  const folder = temporaryFolder(t);
  const [file, logFile] = [join(folder, "patroni.yml"), join(folder, "log")];
  writeFileSync(file, JSON.stringify(configOf(options, folder)));
  writeFileSync(logFile, "");
  if (NOBODY !== null) for (const path of [folder, file]) chownSync(path, NOBODY.uid, NOBODY.gid);
  const mark = markOf(folder);
  let patroni: ChildProcess | null = null;
  const kill = async (): Promise<void> => {
    patroni?.kill("SIGKILL");
    await endProcessesOf(mark);
    const pidFile = join(folder, "data", "postmaster.pid");
    if (!existsSync(pidFile)) return;
    // The first line is the pid, and the seventh has the key and the id of the shared memory segment.
    const [pid = "", ...lines] = readFileSync(pidFile, "utf8").split("\n");
    // Without CAP_SYS_PTRACE, as in a container, root cannot read the mark of another user's process.
    if (/^\d+$/.test(pid)) spawnSync("sh", ["-c", `kill -9 ${pid}`]);
    const segment = lines[5]?.trim().split(/\s+/)[1];
    // A killed postmaster leaves its segment behind, and Patroni takes its zombie for a running server.
    if (segment !== undefined) spawnSync("ipcrm", ["-m", segment]);
    rmSync(pidFile);
  };
  atEnd(t, kill);
  const start = (): void => {
    const log = openSync(logFile, "a");
    // With `attempts:0`, the REST server's reverse lookup of its own address sends no DNS query.
    const env = { PATH: "/usr/bin:/bin", HOME: folder, RES_OPTIONS: "attempts:0", [RUN_VARIABLE]: mark };
    patroni = spawn(needProgram("patroni"), [file], {
      cwd: folder,
      env,
      stdio: ["ignore", log, log],
      ...NOBODY,
    });
    closeSync(log);
  };
  const { name, host } = options;
  return { name, host, file, start, kill, log: () => readFileSync(logFile, "utf8") };
}

function configOf({ name, host, postgresPort, apiPort, endpoint }: MemberOptions, folder: string): object {
  const addresses = (port: number) => ({ listen: `${host}:${port}`, connect_address: `${host}:${port}` });
  return {
    scope: "db",
    name,
    restapi: addresses(apiPort),
    etcd3: { hosts: endpoint },
    watchdog: { mode: "off" },
    bootstrap: {
      dcs: {
        // The lock outlasts any test, so a stalled machine causes no failover.
        ttl: 3_600,
        retry_timeout: 600,
        loop_wait: 1,
        synchronous_mode: true,
        synchronous_mode_strict: true,
        postgresql: { use_pg_rewind: true, parameters: { max_connections: 30 } },
      },
      initdb: ["no-sync", { "wal-segsize": "1" }, { locale: "C" }],
    },
    postgresql: {
      ...addresses(postgresPort),
      bin_dir: postgresBin(),
      data_dir: join(folder, "data"),
      pgpass: join(folder, "pgpass"),
      authentication: { superuser: { username: "postgres" }, replication: { username: "replicator" } },
      pg_hba: ["host all all 127.0.0.0/8 trust", "host replication all 127.0.0.0/8 trust"],
      basebackup: ["no-sync", { checkpoint: "fast" }],
      parameters: {
        shared_buffers: "4MB",
        fsync: "off",
        autovacuum: "off",
        unix_socket_directories: "",
        // Keeps these segments in the data folder instead of /dev/shm, where a killed server would leave them.
        dynamic_shared_memory_type: "mmap",
        wal_retrieve_retry_interval: "500ms",
      },
    },
  };
}
