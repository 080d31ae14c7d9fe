/** The built programs go through certificate expiries and the manual's CA replacement, in real time. */
import assert from "node:assert/strict";
import {
  appendFileSync,
  copyFileSync,
  existsSync,
  readFileSync,
  renameSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { systemClock } from "../../common/async/clock.js";
import { logFilePath } from "../../common/daemon/daemonize.js";
import { messageOf } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { silentLogger } from "../../common/logging/logger.js";
import { parseCertificates } from "../../common/tls/certificate.js";
import { authorityFiles, leafFiles, readAuthority, readCertificateFile } from "../../common/tls/files.js";
import type { PairFiles } from "../../common/tls/files.js";
import { issueCertificate, renewAuthority } from "../../common/tls/issue.js";
import { replaceKeyPairFiles } from "../../common/tls/replace-pair.js";
import { readTlsOnce } from "../../common/tls/source.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import type { CliResult } from "../support/duckctl.js";
import { startRedis } from "../support/redis-server.js";
import { newHost, tokensIn } from "../support/setup-host.js";
import { until } from "../support/until.js";

/** Renewed after 15 s. `--lifetime` allows no less than ten minutes. */
const LIFETIME_MS = 28_000;

type Host = Awaited<ReturnType<typeof coordinatorHost>>;

test("three coordinators run through three expiries and a CA replacement without a failed request", async (t) => {
  const hosts = [
    await coordinatorHost(t, "c1"),
    await coordinatorHost(t, "c2"),
    await coordinatorHost(t, "c3"),
  ] as const;
  const [first, second, third] = hosts;
  const [forSecond = "", forThird = ""] = tokensIn(ok(await first.init()));
  ok(await second.join(first.raft, forSecond, "--no-agent"));
  ok(await third.join(first.raft, forThird, "--no-agent"));
  const folder = await temporaryFolder(t);
  const redis = await startLeasedPrimary(t, first, folder);
  const joinAgent = async (id: string): Promise<CliResult> => {
    const file = join(folder, `${id}.yaml`);
    writeFileSync(file, `agent: {id: ${id}, state_dir: ${id}}`);
    const [program = "", ...args] = (await second.duckctl("agents", "add")).trim().split(" ");
    return ok(await first.run(program, ...args, "--no-start", "-c", file));
  };
  await joinAgent("absent");
  for (const host of hosts) await shorten(host, host.member);
  await shorten(first, first.admin);
  // Like a mounted secret, the third host's certificate is a link, which its coordinator does not replace.
  renameSync(third.member.cert, join(folder, "mounted"));
  symlinkSync(join(folder, "mounted"), third.member.cert);
  const startedMs = Date.now();
  const stopTraffic = startTraffic(t, [
    () => redis.incr("writes"),
    ...hosts.map((host) => () => callApi(host, first)),
  ]);

  const expiriesOf = (host: Host): number =>
    host
      .log("coordinator", "tls.reloaded")
      .filter((line) => Date.parse(line["not_after"] ?? "") + 2_000 < Date.now()).length;
  await until(() => hosts.every((host) => expiriesOf(host) >= 3), "three expiries on each host", 180_000);
  assert.ok((await readCertificateFile(third.member.cert)).certificate.notAfterMs < Date.now());
  assert.match((await third.run("duck-coordinator", "status", "-c", third.file)).out, /c3/);

  const next = authorityFiles(join(folder, "new-ca"));
  const reload = async (host: Host) => ok(await host.run("duck-coordinator", "reload", "-c", host.file));
  const agentTrusts = (count: number) =>
    until(
      () => parseCertificates(readFileSync(join(first.dir, "agent/tls/ca.crt"), "utf8"), "").length === count,
      `the agent trusts ${count} CAs`,
    );
  await first.duckctl("tls", "init", "--dir", join(folder, "new-ca"));
  for (const host of hosts) {
    appendFileSync(host.ca.cert, readFileSync(next.cert));
    await reload(host);
  }
  await agentTrusts(2);
  for (const host of hosts) {
    copyFileSync(next.key, host.ca.key);
    await host.duckctl("tls", "renew", "--all", "--dir", host.tls);
    await reload(host);
    await joinAgent(`after-${host.id}`);
  }
  const hasAgentMoved = (host: Host): boolean =>
    host.log("coordinator", "tls.reloaded", "agent.connected").at(-1)?.["event"] === "agent.connected";
  await until(() => hosts.every(hasAgentMoved), "the agent's streams use the new certificates");
  for (const host of hosts) {
    copyFileSync(next.cert, host.ca.cert);
    await reload(host);
  }
  await agentTrusts(1);

  assert.deepEqual(await stopTraffic(), []);
  const alarms = ["raft.peer_unreachable", "agent.lost", "tls.ends_soon", "tls.renewal_failed"];
  // An election ends the vote streams, which the old leader logs as `tier.member_gone`.
  const election = ["raft.leadership", "tier.report_failed", "tier.member_gone"];
  const isDuringTraffic = ({ time = "" }) => Date.parse(time) >= startedMs;
  const logged = (...events: string[]) =>
    hosts.flatMap((host) => host.log("coordinator", ...events)).filter(isDuringTraffic);
  // A late keepalive measures the machine's load. An outdated certificate closes the connection instead.
  const isStall = ({ problem = "" }) => problem.includes("keepalive");
  const stalls = logged("raft.peer_slow", "raft.peer_unreachable").filter(isStall);
  const isNearStall = ({ time = "" }) =>
    stalls.some((stall) => Math.abs(Date.parse(time) - Date.parse(stall["time"] ?? "")) < 5_000);
  t.diagnostic(`late keepalives: ${stalls.length}`);
  assert.deepEqual(
    [
      ...logged(...alarms).filter((line) => !isStall(line)),
      ...logged(...election).filter((line) => !isNearStall(line)),
      ...first.log("agent", "stream.ended").filter(isDuringTraffic),
    ],
    [],
  );
  assert.match((await joinAgent("absent")).out, /has already joined/);
  assert.equal(readFileSync(join(folder, "absent/tls/ca.crt"), "utf8"), readFileSync(next.cert, "utf8"));

  // A follower's failing renewal reaches the leader's status, and a start repairs an expired certificate.
  renameSync(third.ca.key, join(folder, "lost.key"));
  await shorten(first, third.member, 2_000_000, 3_600_000);
  await until(
    async () =>
      /member "c3" expires in .* renewal fails: The CA key .* does not exist/.test(await statusOf(first)),
    "the status reports the missing CA key",
  );
  await third.powerOff();
  renameSync(join(folder, "lost.key"), third.ca.key);
  await shorten(first, third.member, 2 * LIFETIME_MS);
  ok(await third.run("duck-coordinator", "-d", "-c", third.file));
  await until(async () => !/certificate/.test(await statusOf(first)), "the problem is resolved");
  await callApi(third, first);
});

async function coordinatorHost(t: TestContext, id: string) {
  const host = await newHost(t);
  const tls = join(host.dir, "tls");
  return {
    ...host,
    id,
    tls,
    ca: authorityFiles(tls),
    member: leafFiles(tls, { role: "member", name: id }),
    admin: leafFiles(tls, { role: "client", name: "admin" }),
    log: (program: "agent" | "coordinator", ...events: readonly string[]) =>
      readFileSync(logFilePath(join(host.dir, program, "log"), `duck-${program}`, "stderr"), "utf8")
        .split("\n")
        .slice(0, -1)
        .filter((line) => events.some((event) => line.includes(`"event":"${event}"`)))
        .map((line) => JSON.parse(line) as Readonly<Record<string, string>>),
  };
}

function ok(result: CliResult): CliResult {
  assert.equal(result.code, 0, result.err);
  return result;
}

async function shorten(host: Host, files: PairFiles, ageMs = 0, lifetimeMs = LIFETIME_MS): Promise<void> {
  const { identity, hosts } = (await readCertificateFile(files.cert)).certificate;
  assert.ok(identity);
  const request = { identity, hosts, wallMs: Date.now() - ageMs, lifetimeMs, isAutomatic: true };
  // A certificate cannot start before its CA, so a backdated copy of the CA signs it.
  const authority = await renewAuthority(await readAuthority(host.ca), { wallMs: request.wallMs });
  await replaceKeyPairFiles(files, await issueCertificate(authority, request));
}

async function statusOf({ grpc }: Host): Promise<string> {
  const client = createGrpcClient(ControlService, grpc);
  const { problems } = await client.call.getStatus({}).finally(() => client.close());
  return problems.map(({ message }) => message).join("\n");
}

/** One read and one write on a new connection, without duckctl's retries, with the admin certificate of `from`. */
async function callApi({ grpc }: Host, from: Host): Promise<void> {
  const config = { ca: readFileSync(from.ca.cert, "utf8"), ...from.admin };
  const tls = await readTlsOnce({ config, expected: {}, clock: systemClock, logger: silentLogger });
  const client = createGrpcClient(ControlService, grpc, { tls });
  try {
    const { problems } = await client.call.getStatus({});
    assert.deepEqual(
      problems.filter(({ message }) => /certificate/.test(message)),
      [],
    );
    await client.call.createJoinToken({ agents: { names: "*", uses: 1 }, validMs: 5_000 });
  } finally {
    client.close();
  }
  await sleep(700);
}

async function startLeasedPrimary(t: TestContext, host: Host, folder: string): Promise<Redis> {
  const primary = await startRedis();
  atEnd(t, () => primary.stop());
  const replica = await startRedis({ config: { replicaof: `127.0.0.1 ${primary.port}` } });
  atEnd(t, () => replica.stop());
  const file = join(folder, "cache.yaml");
  const cache = {
    type: "redis",
    failover: "auto",
    nodes: [primary.addr, replica.addr],
    health_checks: [{ type: "info" }],
  };
  writeFileSync(file, JSON.stringify({ clusters: { cache } }));
  await host.duckctl("config", "apply", file);
  await until(
    () =>
      existsSync(join(host.dir, "agent/assignment.json")) &&
      readFileSync(join(host.dir, "agent/assignment.json"), "utf8").includes('"leaseMs"'),
    "the agent has a lease for the primary",
  );
  const redis = new Redis({ host: "127.0.0.1", port: primary.port, retryStrategy: () => null });
  atEnd(t, () => redis.disconnect());
  return redis;
}

/** Repeats each request. The returned function stops that, and resolves to the errors. */
function startTraffic(
  t: TestContext,
  requests: readonly (() => Promise<unknown>)[],
): () => Promise<readonly string[]> {
  const stopping = new AbortController();
  const errors = new Set<string>();
  let count = 0;
  const loops = requests.map(async (request) => {
    for (; !stopping.signal.aborted; count++) {
      await request().catch((thrown: unknown) => errors.add(messageOf(thrown)));
      await sleep(50);
    }
  });
  atEnd(t, () => stopping.abort());
  return async () => {
    stopping.abort();
    await Promise.all(loops);
    t.diagnostic(`${count} rounds of requests`);
    return [...errors];
  };
}
