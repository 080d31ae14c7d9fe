/** PostgreSQL under Patroni behind HAProxy, with the file in examples/patroni and the commands of its how-to page. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { Resolver } from "node:dns/promises";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { parseDocument } from "yaml";

import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { atEnd } from "../support/at-end.js";
import { startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { blocksOf } from "../support/docs/markdown.js";
import { mismatch } from "../support/docs/output.js";
import { stepsOf } from "../support/docs/steps.js";
import { runDuckctl } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freeDnsPort, freePorts } from "../support/free-port.js";
import { startHaproxy } from "../support/haproxy.js";
import { needProgram } from "../support/needs.js";
import { postgresBin, psql, startPatroni } from "../support/patroni.js";
import type { PatroniCluster, PatroniRoles } from "../support/patroni.js";
import { until } from "../support/until.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const EXAMPLE = readFileSync(join(ROOT, "examples/patroni/clusterduck.yaml"), "utf8");
const PAGE = blocksOf(readFileSync(join(ROOT, "docs/how-to/postgresql.md"), "utf8"));
const LIMIT_MS = 300_000;
const WHICH_SERVER = "SELECT inet_server_addr(), pg_is_in_recovery()";

longTest("writes reach only Patroni's primary, through a switchover and a crash", async (t) => {
  const [before, switchover, after, ...untested] = PAGE.filter(({ words }) => words.includes("patroni"));
  assert.deepEqual(untested, []);
  assert.deepEqual(PAGE.find(({ language }) => language === "yaml")?.lines, EXAMPLE.split("\n").slice(1, -1));
  const patroni = await startPatroni(t);
  const duck = await startClusterduck(t, patroni);
  const first = await untilFollowed(patroni, duck, 2);
  await untilNoProblem(duck);
  await untilAsOnPage(before, patroni, duck);
  const table = "CREATE TABLE IF NOT EXISTS writes (id int)";
  await until(async () => !(await psql("127.0.0.1", duck.writePort, table)).error, "the table", LIMIT_MS);
  const attempts: Attempt[] = [];
  const writeServers = new Set<string>();
  const stopWriter = repeat(t, async () => attempts.push(await write(duck.writePort, attempts.length)));
  const stopWatcher = repeat(t, async () => writeServers.add((await duck.servers("write")).join(" and ")));
  /** Waits until clusterduck follows Patroni, and the primary has acknowledged another write. */
  const untilWriting = async (replicaCount: number): Promise<PatroniRoles> => {
    const roles = await untilFollowed(patroni, duck, replicaCount);
    const from = attempts.length;
    const describe = (): string => `a write: ${JSON.stringify(attempts.slice(-3))}`;
    await until(() => attempts.slice(from).some(({ error }) => error === null), describe, LIMIT_MS);
    return roles;
  };
  await untilWriting(2);

  // On a busy machine, Patroni may refuse a switchover because the candidate responds too slowly.
  let refusal: string | null = null;
  await until(
    async () => {
      const roles = await patroni.settled(2);
      if (roles.primary !== first.primary) return true;
      refusal = await runBlock(switchover, roles, duck);
      return false;
    },
    () => `the switchover: ${refusal}`,
    LIMIT_MS,
  );
  await untilWriting(2);
  await untilNoProblem(duck);
  await untilAsOnPage(after, patroni, duck);

  const { primary: crashed } = await untilWriting(2);
  await crashed.kill();
  await until(async () => (await duck.servers("write")).length === 0, "no server for writes", LIMIT_MS);
  await until(async () => /No primary is available/.test(await duck.run("status")), "the problem", LIMIT_MS);
  // This saves the wait for the lock's `ttl`. Patroni then fails over as usual.
  await patroni.expireLeaderLock();
  await untilWriting(1);
  crashed.start();
  const last = await untilWriting(2);
  await untilNoProblem(duck);
  await Promise.all([stopWriter(), stopWatcher()]);

  const acknowledged = attempts.filter((attempt) => attempt.error === null);
  const timelines = acknowledged.map(({ timeline }) => timeline);
  const { rows: stored, error } = await psql(
    last.primary.host,
    patroni.postgresPort,
    "SELECT id FROM writes",
  );
  assert.equal(error, null);
  const lost = acknowledged.filter(({ id }) => !stored.includes(String(id)));
  assert.deepEqual(lost, []);
  // Every promotion starts a timeline, so a write to an older timeline would have reached a former primary.
  assert.deepEqual(timelines, timelines.toSorted());
  assert.ok(new Set(timelines).size >= 3, `three primaries took writes: ${[...new Set(timelines)].join()}`);
  // Only between the last write of one primary and the first of the next may a connection reach a read-only server.
  for (const timeline of new Set(timelines)) {
    const own = acknowledged.filter((attempt) => attempt.timeline === timeline);
    const reached = attempts.slice(own[0]?.id, own.at(-1)?.id).flatMap(({ server }) => server ?? []);
    const others = reached.filter((server) => server !== own[0]?.server);
    assert.deepEqual(others, [], `timeline ${timeline} of ${own[0]?.server}`);
  }
  const severalServers = [...writeServers].filter((hosts) => hosts.includes(" and "));
  assert.deepEqual(severalServers, []);
  const readOnly = attempts.filter(({ server }) => server?.endsWith("|t")).length;
  t.diagnostic(`${attempts.length} writes: ${acknowledged.length} acknowledged, ${readOnly} read-only`);
});

type Duck = Awaited<ReturnType<typeof startClusterduck>>;
type Block = (typeof PAGE)[number] | undefined;

/** Runs the example with the addresses and paths of this test, and with a check timeout that outlasts any stall. */
async function startClusterduck(t: TestContext, patroni: PatroniCluster) {
  needProgram("haproxy");
  const folder = temporaryFolder(t);
  const [file, masterSocket] = [join(folder, "haproxy.cfg"), join(folder, "master.sock")];
  const [writePort = 0, readPort = 0] = await freePorts(2);
  const dnsPort = await freeDnsPort();
  const ports = { 5432: patroni.postgresPort, 8008: patroni.apiPort, 5000: writePort, 5001: readPort };
  const names: Names = [
    ...patroni.members.map(({ host }, at) => [`10.0.0.1${at + 1}`, host] as const),
    ["/etc/haproxy/haproxy.cfg", file],
    ["/run/haproxy-master.sock", masterSocket],
  ];
  const portNames: Names = Object.entries({ ...ports, 8600: dnsPort }).map(([from, to]) => [from, `${to}`]);
  const config = parseDocument(replaceNames(EXAMPLE, [...names, ...portNames]));
  config.setIn(["clusters", "db", "health_checks", 0, "timeout"], "1m");
  config.set("coordinator", { data_dir: "data", listen: "127.0.0.1:0", http: "127.0.0.1:0" });
  config.set("agent", { state_dir: "agent", dns: `127.0.0.1:${dnsPort}`, http: false });
  const { grpc } = await startCoordinatorProgram(t, config.toString(), folder, [], ["--dev"]);
  await until(() => existsSync(file), "HAProxy's file", LIMIT_MS);
  const haproxy = await startHaproxy({ files: [file], masterSocket });
  atEnd(t, () => haproxy.stop());
  const resolver = new Resolver({ tries: 1 });
  resolver.setServers([`127.0.0.1:${dnsPort}`]);
  return {
    grpc,
    writePort,
    readPort,
    portNames,
    run: async (...args: readonly string[]) => (await runDuckctl(["-s", grpc, ...args])).out,
    resolve: async (role: string) =>
      (await resolver.resolve4(`${role}.db.service.duck`).catch(() => [])).toSorted(),
    /** The hosts to which the running HAProxy sends a frontend's connections, without backup servers. */
    servers: async (frontend: string): Promise<readonly string[]> => {
      const csv = await until(async () => {
        const text = await queryHaproxy(masterSocket, "@1 show stat").catch(() => "");
        return text.includes(`\n${frontend},BACKEND,`) && text;
      }, "HAProxy's statistics");
      const [header = [], ...rows] = csv.split("\n").map((line) => line.split(","));
      const [status, backup] = [header.indexOf("status"), header.indexOf("bck")];
      return rows
        .filter((row) => row[0] === frontend && row[1]?.includes(":") && row[backup] === "0")
        .filter((row) => !/^(MAINT|DOWN|DRAIN)/.test(row[status] ?? ""))
        .map(([, server = ""]) => server.replace(/:.*/, ""))
        .toSorted();
    },
  };
}

/** Waits until HAProxy and DNS have the roles that Patroni has, and a read reaches a replica. */
function untilFollowed(patroni: PatroniCluster, duck: Duck, replicaCount: number): Promise<PatroniRoles> {
  let difference = "";
  const poll = async (): Promise<PatroniRoles | null> => {
    const roles = await patroni.settled(replicaCount);
    const expected = { primary: [roles.primary.host], replicas: roles.replicas.map(({ host }) => host) };
    const haproxy = { primary: await duck.servers("write"), replicas: await duck.servers("read") };
    const dns = { primary: await duck.resolve("primary"), replicas: await duck.resolve("replica") };
    difference = JSON.stringify({ expected, haproxy, dns });
    if (!isDeepStrictEqual([haproxy, dns], [expected, expected])) return null;
    const read = await psql("127.0.0.1", duck.readPort, WHICH_SERVER);
    difference = JSON.stringify(read);
    return expected.replicas.some((host) => read.rows[0] === `${host}|t`) ? roles : null;
  };
  return until(poll, () => `Patroni's roles: ${difference}`, LIMIT_MS);
}

/** Warnings about other subjects, such as an overloaded observer, depend on the machine. */
async function untilNoProblem(duck: Duck): Promise<void> {
  let text = "";
  const poll = async (): Promise<boolean> => {
    text = await duck.run("status");
    return text.includes("All 3 nodes are healthy") && !/^error:|^warning: cluster |panic/im.test(text);
  };
  await until(poll, () => `a status without problems:\n${text}`, LIMIT_MS);
}

type Attempt = {
  readonly id: number;
  /** `HOST|t` for a server in recovery, or `HOST|f`. Undefined if the connection failed. */
  readonly server: string | undefined;
  readonly timeline: string | undefined;
  /** Null if the write was acknowledged. */
  readonly error: string | null;
};

async function write(port: number, id: number): Promise<Attempt> {
  const insert = `INSERT INTO writes VALUES (${id}) RETURNING left(pg_walfile_name(pg_current_wal_lsn()), 8)`;
  const { rows, error } = await psql("127.0.0.1", port, WHICH_SERVER, insert);
  return { id, server: rows[0], timeline: rows[1], error };
}

/** Runs `step` again and again, until the test ends or the returned function is called. */
function repeat(t: TestContext, step: () => Promise<unknown>): () => Promise<void> {
  const stopping = new AbortController();
  const running = (async () => {
    while (!stopping.signal.aborted) await Promise.all([step(), delay(150)]);
  })();
  const stop = (): Promise<void> => {
    stopping.abort();
    return running;
  };
  atEnd(t, stop);
  return stop;
}

async function untilAsOnPage(block: Block, patroni: PatroniCluster, duck: Duck): Promise<void> {
  let problem: string | null = null;
  const poll = async (): Promise<boolean> => {
    problem = await runBlock(block, await patroni.settled(2), duck);
    return problem === null;
  };
  await until(poll, () => String(problem), LIMIT_MS);
}

/**
 * Runs the commands of a block of the page, and returns the first difference. Patroni chooses the members' roles, so the
 * page's primary, which the block names after `patroni`, stands for the real one.
 */
async function runBlock(
  block: Block,
  { primary, replicas }: PatroniRoles,
  duck: Duck,
): Promise<string | null> {
  assert.ok(block !== undefined);
  const members = replicas.toSpliced(Number(block.words[1]?.replace("pg", "")) - 1, 0, primary);
  const names: Names = [
    ...members.flatMap(({ name, host }, at): Names => [
      [`pg${at + 1}`, name],
      [`10.0.0.1${at + 1}`, host],
    ]),
    ...duck.portNames,
    ["/etc/patroni/config.yml", primary.file],
  ];
  const env = {
    PATH: `${postgresBin()}:${process.env["PATH"]}`,
    DUCK_SERVER: duck.grpc,
    NODE: process.execPath,
  };
  for (const step of stepsOf(block)) {
    assert.equal(step.kind, "run");
    const script = `duckctl() { "$NODE" bin/duckctl.js "$@"; }; ${replaceNames(step.command, names)}`;
    const problem = await new Promise<string | null>((resolve) => {
      execFile("sh", ["-c", script], { cwd: ROOT, env }, (error, out) => {
        // The order of the rows depends on which member is the primary.
        const expected = step.output.map((line) => replaceNames(line, names)).toSorted();
        const actual = out.split("\n").toSorted().join("\n");
        resolve(error?.message ?? (expected.length === 0 ? null : mismatch(expected, actual)));
      });
    });
    if (problem !== null) return `line ${step.lineNumber}: $ ${step.command}\n${problem}`;
  }
  return null;
}

type Names = readonly (readonly [documented: string, real: string])[];

function replaceNames(text: string, names: Names): string {
  const real = new Map(names);
  return text.replaceAll(/[\w./-]+/g, (word) => real.get(word) ?? word);
}
