/** Coordinators that share a passphrase can found and join a tier, and all others are refused. */
import assert from "node:assert/strict";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";

import { systemClock } from "../../common/async/clock.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import { bindService } from "../../common/grpc/service.js";
import { silentLogger } from "../../common/logging/logger.js";
import { openTlsSource } from "../../common/tls/source.js";
import { MemberClients } from "../../coordinator/members/member-clients.js";
import { TierService } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { JoinRequest } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import { succeed } from "../support/duckctl.js";
import { eventually, startCoordinatorTier } from "../support/coordinator-tier.js";
import type { CoordinatorTier, TierProcess } from "../support/coordinator-tier.js";
import { runProgram } from "../support/program.js";
import { createTlsTier } from "../support/tls.js";

type Row = { readonly id: string; readonly role: string; readonly state: string };

const YAML = "clusters: {web: {type: tcp}}";
const RIGHT = "quack quack quack 1";
const WRONG = "quack quack quack 2";

test("three coordinators with one passphrase found a tier over TLS, a fourth joins on startup, and a wrong passphrase is refused", async (t) => {
  const tls = await createTlsTier();
  t.after(() => tls.remove());
  const tier = await startCoordinatorTier(t, {
    yaml: YAML,
    tls,
    raft: (id) => `passphrase: "${id === "c5" ? WRONG : RIGHT}"`,
  });
  await tier.settled();

  // Any member's address works, whether it is a follower or the leader.
  const fourth = await tier.prepare("c4", { bootstrap: [tier.of("c2").raft] });
  fourth.launch();
  await fourth.program().event(({ event }) => event === "tier.joined");
  await eventually("c4 votes", async () =>
    ["follower", "leader"].includes(rowOf(await rowsOf(tier), "c4")?.role ?? ""),
  );

  const fifth = await tier.prepare("c5");
  const refused = command(t, fifth, "join", tier.of("c1").raft);
  assert.equal(await refused.ended, 7, refused.text());
  assert.match(refused.text(), /Coordinator "c5" has the wrong passphrase/);
  assert.match(refused.text(), /passphrase_file/);
  assert.equal((await rowsOf(tier)).length, 4);
  // The passphrase is not part of the replicated configuration.
  assert.doesNotMatch((await tier.duckctl("config", "show")).out, /quack/);
});

test("the founders report a member with the wrong passphrase while they wait, and form the tier once it is corrected", async (t) => {
  const tier = await startCoordinatorTier(t, {
    yaml: YAML,
    isStarted: false,
    raft: (id) => `passphrase: "${id === "c3" ? WRONG : RIGHT}"`,
  });
  for (const member of tier.members) member.launch();
  const third = tier.of("c3");

  // The message names c1 or c3, depending on which side made contact first.
  const waitingMessage =
    /waiting for 1 more of 3 coordinators; found: c1, c2; .*Coordinator "c[13]" has the wrong passphrase/;
  await tier
    .of("c1")
    .program()
    .event(
      ({ event, ...fields }) => event === "tier.waiting" && waitingMessage.test(String(fields["message"])),
    );
  third.program().signal("SIGTERM");
  await third.program().ended;
  await writeFile(third.file, (await readFile(third.file, "utf8")).replace(WRONG, RIGHT));
  third.launch();

  await Promise.all(
    tier.members.map((member) => member.program().event(({ event }) => event === "coordinator.started")),
  );
  await tier.settled();
  assert.equal((await rowsOf(tier)).length, 3);
});

test("a tier with a passphrase refuses a join without it, even with a valid token", async (t) => {
  const tier = await startCoordinatorTier(t, {
    yaml: YAML,
    size: 1,
    raft: (id) => (id === "c2" ? "" : `passphrase: "${RIGHT}"`),
  });
  await tier.settled();
  const second = await tier.prepare("c2");
  const token = (await succeed(tier, "tokens", "create", "c2", "-o", "name")).trim();

  const bare = command(t, second, "join", tier.of("c1").raft);
  assert.equal(await bare.ended, 2);
  assert.match(bare.text(), /a join token or a passphrase is required[\s\S]*tokens create c2/);
  const withToken = command(t, second, "join", tier.of("c1").raft, "--token", token);
  assert.equal(await withToken.ended, 7);
  assert.match(withToken.text(), /A passphrase is required, but coordinator "c2" has none/);

  // Join with the passphrase from a file, plus the token.
  const text = await readFile(second.file, "utf8");
  await writeFile(join(second.folder, "passphrase"), `${RIGHT}\n`);
  await writeFile(second.file, text.replace("type: raft", "type: raft, passphrase_file: passphrase"));
  const joined = command(t, second, "join", tier.of("c1").raft, "--token", token);
  assert.equal(await joined.ended, 0, joined.text());
});

test("after five wrong passphrases, further attempts by the same user are blocked for a while", async (t) => {
  const tier = await startCoordinatorTier(t, {
    yaml: YAML,
    size: 1,
    raft: (id) => `passphrase: "${id === "c1" ? RIGHT : WRONG}"`,
  });
  await tier.settled();
  const guess = async (id: string) => command(t, await tier.prepare(id), "join", tier.of("c1").raft);
  // Run concurrently, because a wrong guess is remembered for only a minute.
  for (const run of await Promise.all(["c2", "c3", "c4", "c5", "c6"].map(guess))) {
    assert.equal(await run.ended, 7, run.text());
    assert.match(run.text(), /has the wrong passphrase/);
  }

  const sixth = await guess("c7");

  assert.equal(await sixth.ended, 1);
  assert.match(
    sixth.text(),
    /Too many wrong passphrases from user "\w+": further attempts are blocked for (1m|[1-5]?\ds)\n/,
  );
});

test("a man in the middle with another valid member certificate is detected and cannot relay a join", async (t) => {
  const tls = await createTlsTier();
  t.after(() => tls.remove());
  const tier = await startCoordinatorTier(t, {
    yaml: YAML,
    size: 1,
    tls,
    raft: () => `passphrase: "${RIGHT}"`,
  });
  await tier.settled();
  const victim = await tier.prepare("c2");
  // The man in the middle has stolen the new coordinator's own certificate, and one more.
  const interceptor = await startInterceptor(t, tls, tier.of("c1").raft);

  const run = command(t, victim, "join", interceptor.address);

  assert.equal(await run.ended, 7, run.text());
  assert.match(
    run.text(),
    /Coordinator "c2" saw a certificate \(SHA-256 [0-9a-f]{16}…\) that is not this coordinator's.*the connection is intercepted/,
  );
  assert.equal((await rowsOf(tier)).length, 1);

  // A replay fails too: a nonce is valid only once, and only for its own request.
  const intercepted = interceptor.requests.at(-1);
  assert.ok(intercepted !== undefined);
  await assert.rejects(interceptor.replay(intercepted), {
    code: "NOT_ADMITTED",
    message: /challenge has expired or was already used/,
  });
});

test("a valid member certificate is not enough to forward join requests without being a member", async (t) => {
  const tls = await createTlsTier();
  t.after(() => tls.remove());
  const tier = await startCoordinatorTier(t, { yaml: YAML, size: 1, tls });
  await tier.settled();
  const interceptor = await startInterceptor(t, tls, tier.of("c1").raft);

  await assert.rejects(interceptor.forward("c9"), {
    code: "PERMISSION_DENIED",
    message: /"c2" is not a member of this coordinator tier/,
  });
});

async function startInterceptor(
  t: TestContext,
  tls: Awaited<ReturnType<typeof createTlsTier>>,
  target: string,
): Promise<{
  readonly address: string;
  readonly requests: readonly JoinRequest[];
  readonly replay: (request: JoinRequest) => Promise<unknown>;
  readonly forward: (id: string) => Promise<unknown>;
}> {
  const open = async (name: string) =>
    openTlsSource({
      config: await tls.issue("member", name),
      expected: { role: "member" },
      clock: systemClock,
      logger: silentLogger,
    });
  const [own, stolen] = await Promise.all([open("c1"), open("c2")]);
  const peers = new MemberClients(() => null, stolen);
  const requests: JoinRequest[] = [];
  const unused = async (): Promise<never> => assert.fail("unexpected call");
  const service = bindService(
    TierService,
    {
      challenge: () => peers.at(target).challenge({}),
      join: async (request) => {
        requests.push(request);
        return peers.at(target).join(request);
      },
      introduce: unused,
      forwardCall: unused,
      report: async function* () {
        await unused();
      },
    },
    ["member"],
  );
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger: silentLogger,
    services: [service],
    tls: own,
  });
  t.after(async () => {
    peers.close();
    await server.close(0);
    own.close();
    stolen.close();
  });
  return {
    address: server.address,
    requests,
    replay: (request) => peers.at(target).join(request),
    forward: (id) =>
      peers.at(target).join({
        member: { id, raftAddress: "127.0.0.1:9", diskId: "d9" },
        isForwarded: true,
        forwardedBy: "c2",
      }),
  };
}

function command(t: TestContext, member: TierProcess, ...args: readonly string[]) {
  const run = runProgram("duck-coordinator", [...args, "-c", member.file]);
  t.after(() => run.kill());
  return run;
}

async function rowsOf(tier: CoordinatorTier): Promise<readonly Row[]> {
  const { out } = await tier.duckctl("coordinators", "list", "-o", "json");
  return JSON.parse(out || "[]") as Row[];
}

function rowOf(rows: readonly Row[], id: string): Row | undefined {
  return rows.find((row) => row.id === id);
}
