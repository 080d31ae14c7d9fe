/** `duck-coordinator init` and `join`: one command per host, with the built programs. */
import assert from "node:assert/strict";
import { once } from "node:events";
import {
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  readdirSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { createGrpcClient } from "../../common/grpc/client.js";
import { decodeJoinToken, signJoinToken } from "../../common/auth/join-token.js";
import { packageRoot } from "../../common/package-root.js";
import { joiningMemberOf } from "../../coordinator/members/joining/join-tier.js";
import { newTierFile, readTierFile, writeTierFile } from "../../coordinator/members/tier-file.js";
import type { TierFile } from "../../coordinator/members/tier-file.js";
import { EnrollService } from "../../proto/gen/clusterduck/v1/enroll_pb.js";
import { atEnd } from "../support/at-end.js";
import type { CliResult } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { listenForTest } from "../support/listening.js";
import { newHost, tokensIn } from "../support/setup-host.js";
import { until } from "../support/until.js";

function assertFails({ code, err }: CliResult, expected: number, message: RegExp): void {
  assert.match(err, message);
  assert.equal(code, expected, err);
}

function filesIn(dir: string): Readonly<Record<string, string>> {
  const paths = readdirSync(dir, { recursive: true, encoding: "utf8" }).map((name) => join(dir, name));
  return Object.fromEntries(
    paths.map((path) => [path, statSync(path).isFile() ? readFileSync(path, "utf8") : ""]),
  );
}

longTest(
  "three commands set up three voters with agents, and the first host can fail and be replaced",
  async (t) => {
    const [first, second, third, fourth] = [
      await newHost(t),
      await newHost(t),
      await newHost(t),
      await newHost(t),
    ];

    const [forSecond = "", forThird = ""] = tokensIn(await first.init());
    assert.match(
      (await second.join(first.raft, forSecond)).out,
      /^Coordinator "c2" has joined. There are 2 voters; add a third/,
    );
    assert.match((await third.join(first.raft, forThird)).out, /There are 3 voters; 1 can fail/);

    for (const host of [first, second, third]) {
      assert.equal(await host.duckctl("coordinators", "list", "-o", "name"), "c1\nc2\nc3\n");
      assert.match(await host.duckctl("agents", "add"), /^duck-agent join (127\.0\.0\.1:\d+ ){3}--token /);
      const keys = readdirSync(join(host.dir, "tls")).filter((name) => name.endsWith(".key"));
      assert.deepEqual(
        keys.map((name) => statSync(join(host.dir, "tls", name)).mode & 0o777),
        [0o600, 0o600, 0o600],
      );
    }
    // The agent of the first host was configured before the other coordinators existed.
    await until(
      async () => /"c1"/.test(await third.duckctl("agents", "list", "--stale", "-o", "json")),
      "c3 knows agent c1",
    );
    const again = await second.run("duck-agent", "join", second.grpc, "-c", second.file);
    assert.equal(again.out, 'Agent "c2" has already joined\n');

    await first.powerOff();

    // A host that already has an agent keeps it.
    const forAgent = (await second.duckctl("agents", "add", "-o", "name")).trim();
    mkdirSync(fourth.dir);
    writeFileSync(fourth.file, "# kept\nagent: {id: web-1, state_dir: state}\n");
    await fourth.run("duck-agent", "join", second.grpc, "--token", forAgent, "--no-start", "-c", fourth.file);
    const forFourth = (await third.duckctl("coordinators", "add", "c4", "-o", "name")).trim();
    const replaced = await fourth.run(
      "duck-coordinator",
      ...["join", first.raft, third.raft, "--token", forFourth, "--dir", fourth.dir, "--http-port", "0"],
      ...["--port", `${fourth.port}`, "--raft-port", fourth.raft.replace(/.*:/, "")],
    );
    assert.match(replaced.out, /"c4" has joined/, replaced.err);
    assert.match(readFileSync(fourth.file, "utf8"), /^# kept\nagent: .*web-1.*\ncoordinator:/s);
    await fourth.duckctl("coordinators", "remove", "c1", "--yes");
    assert.equal(await fourth.duckctl("coordinators", "list", "-o", "name"), "c2\nc3\nc4\n");
    assert.match(
      await fourth.duckctl("audit", "list", "-o", "json"),
      /received the CA key for token [0-9a-f]{12}/,
    );
    // Renewal needs no other host.
    assert.match(
      await fourth.duckctl("tls", "renew", "--all", "--dir", join(fourth.dir, "tls")),
      /member-c4\.crt/,
    );
  },
);

longTest(
  "only a valid, unused coordinator token yields the CA key, and a refused join leaves nothing",
  async (t) => {
    const [first, host] = [await newHost(t), await newHost(t)];
    const [token = "", other = ""] = tokensIn(await first.init("--no-agent"));
    const create = async (...args: readonly string[]): Promise<string> =>
      (await first.duckctl(...args, "-o", "name")).trim();
    const short = await create("tokens", "create", "c5", "--valid", "1s");
    const revoked = await create("tokens", "create", "c6");
    await first.duckctl("tokens", "revoke", revoked);
    const forAgents = await create("agents", "add");
    await until(() => Date.now() > decodeJoinToken(short).expiresAtMs, "the token expires");
    const foreign = signJoinToken({ ...decodeJoinToken(token), authority: "0".repeat(64) }, "secret");

    for (const [address, sentToken, code, message] of [
      [first.raft, "duckjoin1.abc", 2, /join token/],
      [first.raft, `${token}x`, 7, /join token was not/],
      [first.raft, short, 7, /join token expired/],
      [first.raft, revoked, 7, /revoked/],
      [first.raft, forAgents, 2, /for agents, not for a coordinator/],
      [first.raft, foreign, 7, /CA\) is not the one in the join token\n.*not sent/],
      [first.grpc, token, 2, /not the Raft port/],
      [host.raft, token, 4, /Cannot reach/],
    ] as const) {
      assertFails(await host.join(address, sentToken), code, message);
      assert.equal(existsSync(host.dir), false, String(message));
    }
    const caKey = join(first.dir, "tls", "ca.key");
    renameSync(caKey, `${caKey}.away`);
    assertFails(await host.join(first.raft, token), 2, /cannot use its ca_key .*does not exist/);
    renameSync(`${caKey}.away`, caKey);
    assert.equal(await first.duckctl("coordinators", "list", "-o", "name"), "c1\n");

    // The server validates the request itself and does not rely on the command's checks.
    const authority = readFileSync(join(first.dir, "tls", "ca.crt"), "utf8");
    const enroll = async (sentToken: string, file: TierFile, address = host.raft): Promise<unknown> => {
      const client = createGrpcClient(EnrollService, first.raft, { authority });
      const member = joiningMemberOf(file, { address, version: "test" });
      return client.call.enroll({ token: sentToken, member }).finally(() => client.close());
    };
    await assert.rejects(enroll(forAgents, newTierFile("c2")), /for agents, not for a coordinator/);
    await assert.rejects(enroll("", newTierFile("c2")), { code: "INVALID_ARGUMENT" });
    await assert.rejects(enroll(other, newTierFile("c2")), /is for coordinator "c3"/);
    await assert.rejects(enroll(token, newTierFile("c2"), first.raft), /coordinator "c1" has the address/);

    // Simulates a join whose response was lost. Only the same data directory can finish it.
    const pending = newTierFile("c2");
    await writeTierFile(join(host.dir, "coordinator"), pending);
    await enroll(token, pending);
    await assert.rejects(enroll(token, newTierFile("c2")), { code: "NOT_ADMITTED" });
    assert.equal((await host.join(first.raft, token, "--no-agent")).code, 0);
    assert.equal((await readTierFile(join(host.dir, "coordinator")))?.diskId, pending.diskId);
    await assert.rejects(enroll(token, pending), /already used by coordinator "c2"/);

    assertFails(await host.join(first.raft, other), 6, /configuration .* already exists/);
    assert.match(await first.duckctl("audit", "list", "-o", "json"), /join as a coordinator/);
  },
);

longTest(
  "a coordinator without ca_key does not hand out a CA key that is stored next to its certificates",
  async (t) => {
    const [first, host] = [await newHost(t), await newHost(t)];
    await first.init("--no-start");
    writeFileSync(first.file, readFileSync(first.file, "utf8").replace(/^ *ca_key:.*\n/m, ""));
    await first.run("duck-coordinator", "-d", "-c", first.file);
    const token = (await first.duckctl("coordinators", "add", "c2", "-o", "name")).trim();

    assertFails(await host.join(first.raft, token), 2, /coordinator that has ca_key set/);

    assert.equal(existsSync(host.dir), false);
  },
);

test("init replaces the untouched sample, prints the remaining steps, and does not run twice", async (t) => {
  const host = await newHost(t);
  cpSync(join(packageRoot(), "examples", "clusterduck.yaml"), host.file);

  const { err } = await host.init("--no-start");

  assert.match(
    err,
    /Start the coordinator: duck-coordinator -d -c '.*a host.*'\n.*duck-agent join .*\n.*coordinators add ID/,
  );
  assert.match((await host.run("duck-coordinator", "validate", "-c", host.file)).out, /"c1", 0 clusters/);
  const before = filesIn(host.dir);
  assertFails(await host.init(), 6, /configuration .* already exists/);
  assert.deepEqual(filesIn(host.dir), before);
});

longTest("init changes nothing if files exist, the port is in use or an argument is invalid", async (t) => {
  for (const [path, message] of [
    ["clusterduck.yaml", /configuration .* already exists/],
    ["coordinator/log", /data directory .* is not empty/],
    ["agent/assignment.json", /state directory .* is not empty/],
    ["tls/ca.key", /certificate directory .* is not empty/],
  ] as const) {
    const host = await newHost(t);
    mkdirSync(join(host.dir, path, ".."), { recursive: true });
    writeFileSync(join(host.dir, path), "agent: {}\n");
    const before = filesIn(host.dir);

    assertFails(await host.init(), 6, message);

    assert.deepEqual(filesIn(host.dir), before);
  }
  const host = await newHost(t);
  const squatter = createServer().listen(host.port, "127.0.0.1");
  atEnd(t, () => squatter.close());
  await once(squatter, "listening");
  assertFails(await host.init(), 1, /^error: .*in use\n.*--port/);
  assertFails(await host.init("--host", "0.0.0.0"), 2, /expected the name or IP address/);
  assertFails(await host.init("--peers", "a/b"), 2, /Invalid coordinator ID "a\/b"/);
  assert.equal(existsSync(host.dir), false);
});

longTest("init names the flag of a port that is in use, and writes nothing", async (t) => {
  const host = await newHost(t);
  await listenForTest(t, createServer(), host.port);

  const { code, err } = await host.init();

  assert.notEqual(code, 0);
  assert.match(err, /Free the port, or choose another one with --port\n/);
  assert.equal(existsSync(host.dir), false);
});
