/** Sends the same requests to a real Sentinel, a coordinator and an agent, and compares the bytes of the replies. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { runDuckctl } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { runProgram } from "../support/program.js";
import { startRealSentinel } from "../support/real-sentinel.js";
import { startRedis } from "../support/redis-server.js";
import type { RedisProgram } from "../support/redis-server.js";
import { until } from "../support/until.js";

const PASSWORD = "secret";

/** Requests whose replies depend on the state of the servers. */
const STATE = [
  "sentinel get-master-addr-by-name cache",
  "sentinel master cache",
  "sentinel masters",
  "sentinel replicas cache",
  "SENTINEL SLAVES cache",
  "info sentinel",
];

/** Each entry is sent on its own connection. `;` separates commands. */
const SYNTAX = [
  "ping; ping a; ping a b; ping 'a b'; ping \"\\x41\\n\"; role; role x; get a; select 0; publish a b",
  `nonsense ${"a".repeat(100)} ${"b".repeat(100)} c; sentinel|masters; constructor`,
  "hello 4; hello x; hello 3 foo; hello 3 auth default; auth; auth a b c; auth a b; auth wrong",
  "client; client foo; client getname; client setname a; client getname; client setname; client setname 'a b'; client id x",
  "client trackinginfo; client getredir; client caching yes; client tracking on optin; client trackinginfo; client caching yes; client getredir",
  "client tracking on prefix a bcast noloop; client trackinginfo; client tracking off; client getredir; client tracking; client tracking x; client tracking on x; client tracking on prefix",
  "client no-evict on; client no-evict x; client no-touch on; client capa redirect; client maint_notifications on; readonly; reset",
  "client reply x; client reply skip; ping a; ping b; client reply off; ping c; client reply on; ping d",
  "acl; acl foo; acl whoami; command foo; command count x; command info get; command docs get",
  "sentinel; sentinel foo; sentinel masters x; sentinel master; sentinel slaves; sentinel myid x; sentinel pending-scripts",
  "sentinel get-master-addr-by-name other; sentinel master other; sentinel replicas other; sentinel sentinels other",
  "sentinel ckquorum other; sentinel is-master-down-by-addr a b c d; sentinel is-master-down-by-addr a 1 0 *",
  "sentinel config; sentinel config get announce-*; sentinel config get nothing; sentinel config set a b",
  "sentinel flushconfig; sentinel failover; sentinel reset; sentinel set cache; sentinel set cache quorum; info foo",
  "subscribe; psubscribe; unsubscribe; punsubscribe a",
  "subscribe a b; psubscribe *x; ping; ping a; role; sentinel slaves other; get a; unsubscribe a; unsubscribe; punsubscribe; ping",
];
const ANONYMOUS = ["ping", "sentinel masters", "subscribe a", "info", "auth wrong"];
/** Commands that change state, which agents refuse. */
const CHANGES = [
  "sentinel failover other; sentinel reset other; sentinel set other quorum 1; sentinel set cache foo 1",
  "sentinel set cache flags master; sentinel set cache quorum 1 parallel-syncs 1 down-after-milliseconds 1500",
];

const FLAVOURS = [
  {
    title: "Redis 7",
    program: "redis-server" as const,
    state: STATE,
    syntax: [...SYNTAX, "hello; sentinel config get; sentinel config foo a"],
    anonymous: [...ANONYMOUS, "hello 3", "sentinel foo", "get a", "role x"],
    foreignField: "server_mode",
  },
  {
    title: "Valkey 9",
    program: "valkey-server" as const,
    state: [
      ...STATE,
      "sentinel get-primary-addr-by-name cache",
      "sentinel primary cache",
      "sentinel primaries",
    ],
    syntax: [
      ...SYNTAX,
      "sentinel primary; sentinel primaries x; sentinel primary other; sentinel is-primary-down-by-addr a 1 0 *",
      "sentinel config get announce-ip announce-port; client setinfo lib-name x; client setinfo a b; client setinfo",
    ],
    // Unlike Redis, Valkey checks authentication before syntax.
    anonymous: ANONYMOUS,
    foreignField: "redis_mode",
  },
];

for (const { title, program, state, syntax, anonymous, foreignField } of FLAVOURS) {
  longTest(`replies match the Sentinel of ${title} while replicas and the primary fail`, async (t) => {
    const primary = await startServer(t, program, {});
    const replicaOf = (config: Record<string, string>) =>
      startServer(t, program, { replicaof: `127.0.0.1 ${primary.port}`, ...config });
    const publicPort = await freePort();
    const preferred = await replicaOf({ "replica-priority": "10" });
    const hidden = await replicaOf({ "replica-priority": "0", "replica-announced": "no" });
    const translated = await replicaOf({
      "replica-priority": "0",
      "replica-announce-ip": "127.0.0.2",
      "replica-announce-port": String(publicPort),
    });
    await forward(t, { host: "127.0.0.2", port: publicPort }, translated.port);
    const ports = [primary, preferred, hidden, translated].map(({ port }) => port);
    const sides = await startSides(t, { program, ports, failover: "off", downAfterMs: 1_500 });
    const requests = [...state, `sentinel is-master-down-by-addr 127.0.0.1 ${primary.port} 0 *`];

    await untilRepliesMatch(
      sides,
      [...requests, "sentinel sentinels cache", "sentinel ckquorum cache"],
      /slaves=3,sentinels=2/,
    );
    await untilRepliesMatch(sides, syntax, /PONG/);
    await untilRepliesMatch({ ...sides, ours: [sides.coordinator] }, CHANGES, /\+OK/);
    for (const port of sides.ours) {
      assert.equal(await send(port, anonymous), await send(sides.real, anonymous));
      const [ourFields, realFields] = [await infoFields(port), await infoFields(sides.real)];
      assert.deepEqual(
        ourFields.filter((name) => name !== foreignField),
        realFields.filter((name) => ourFields.includes(name) || name.startsWith("#")),
      );
    }

    await send(primary.port, [`set filler ${"x".repeat(50_000)}`]);
    const written = offsetIn(await send(primary.port, ["info replication"]), /master_repl_offset:(\d+)/);
    for (const port of sides.ours)
      await until(
        async () =>
          offsetIn(await ask(port, "sentinel replicas cache"), /slave-repl-offset\s+\S+\s+(\d+)/) >= written,
        "the replicas' offsets advance",
      );

    await send(translated.port, ["config set masteruser gone masterauth gone", "client kill type master"]);
    await untilRepliesMatch(
      sides,
      requests,
      /master-link-down-time positive\s+\S+\s+master-link-status\s+\S+\s+err/,
    );

    await preferred.kill("SIGKILL");
    await untilRepliesMatch(sides, requests, /\ns_down,slave,disconnected\r/);

    // The remaining replicas have priority 0, so the real Sentinels cannot fail over.
    await primary.kill("SIGKILL");
    await untilRepliesMatch(sides, requests, /\ns_down,o_down,master,disconnected\r/);
  });

  longTest(`replies match the Sentinel of ${title} during a failover and without a quorum`, async (t) => {
    const primary = await startServer(t, program, {});
    const port = await freePort();
    const config = { replicaof: `127.0.0.1 ${primary.port}`, "replica-announce-port": String(port) };
    const replica = await startServer(t, program, config);
    // The promotion never arrives, so both failovers stay in progress until they time out.
    await forward(t, { host: "127.0.0.1", port }, replica.port, /\r\nno\r\n\$3\r\none\r\n/i);
    const sides = await startSides(t, {
      program,
      ports: [primary.port, port],
      failover: "manual",
      downAfterMs: 8_000,
    });
    await untilRepliesMatch(sides, state, /master-link-status\s+\S+\s+ok[^]*slaves=1,sentinels=2/);

    const renames = "rename-command slaveof echo rename-command replicaof echo";
    assert.equal(
      await ask(sides.real, `sentinel set cache ${renames}; sentinel failover cache`),
      "+OK\r\n+OK\r\n",
    );
    await until(async () => /wait_promotion/.test(await ask(sides.real, "sentinel masters")), "it promotes");
    const promoting = runDuckctl(["nodes", "promote", "cache", `127.0.0.1:${port}`], {
      env: { DUCK_SERVER: sides.grpc },
    });
    await untilRepliesMatch(
      sides,
      state,
      /\nmaster,failover_in_progress,force_failover\r[^]*\nslave,promoted\r/,
    );
    await untilRepliesMatch({ ...sides, ours: [sides.coordinator] }, ["sentinel failover cache"], /^-INPROG/);

    await sides.killPeers();
    await promoting;
    await ask(sides.real, "sentinel set cache quorum 2");
    await untilRepliesMatch(
      { ...sides, ours: [sides.agent] },
      ["sentinel sentinels cache", "sentinel ckquorum cache"],
      /\ns_down,sentinel,disconnected\r[^]*NOQUORUM/,
    );
  });
}

type Sides = Awaited<ReturnType<typeof startSides>>;

/** Two real Sentinels, and a coordinator with an agent, for the same servers. The first port is the primary's. */
async function startSides(
  t: TestContext,
  options: { program: RedisProgram; ports: readonly number[]; failover: string; downAfterMs: number },
) {
  const { program, ports, failover, downAfterMs } = options;
  const directives = [
    `requirepass ${PASSWORD}`,
    "sentinel resolve-hostnames yes",
    "sentinel announce-hostnames yes",
    `sentinel monitor cache 127.0.0.1 ${ports[0]} 1`,
    `sentinel down-after-milliseconds cache ${downAfterMs}`,
  ];
  const real = await startRealSentinel(t, directives, { program });
  const peer = await startRealSentinel(t, directives, { program });
  for (const { port } of [real, peer]) {
    const hurry = "sentinel debug info-period 200 publish-period 200";
    await until(async () => (await ask(port, hurry).catch(String)) === "+OK\r\n", "Sentinel starts");
  }

  const folder = await temporaryFolder(t);
  writeFileSync(join(folder, "password"), PASSWORD);
  const [coordinator, agent] = [await freePort(), await freePort()];
  const listen = (port: number) => `sentinel: {listen: ${port}, password_file: ${join(folder, "password")}}`;
  const cluster = {
    type: "redis",
    nodes: ports.map((port) => `127.0.0.1:${port}`),
    failover,
    failover_policy: { down_after: `${downAfterMs}ms` },
    // Sentinel offers a replica however long its link has been down. By default, clusterduck flags it after 2 s.
    health_checks: [{ type: "info", every: "500ms", timeout: "5s", stale_replica: "allowed" }],
  };
  const { grpc, program: running } = await startCoordinatorProgram(
    t,
    coordinatorYaml(
      `clusters: {cache: ${JSON.stringify(cluster)}}`,
      `listen: "127.0.0.1:${await freePort()}", http: off, ${listen(coordinator)}`,
    ),
  );
  const file = join(folder, "agent.yaml");
  writeFileSync(
    file,
    `agent: {id: a2, coordinators: ["${grpc}"], state_dir: agent, dns: false, http: false, ${listen(agent)}}\n`,
  );
  const agentProgram = runProgram("duck-agent", ["-c", file]);
  atEnd(t, () => agentProgram.kill());
  await until(async () => (await ask(agent, "ping").catch(String)) === "+PONG\r\n", "the agent starts");
  const killPeers = () => Promise.all([peer.kill(), running.kill()]);
  return { real: real.port, coordinator, agent, ours: [coordinator, agent], grpc, killPeers };
}

/** Waits until the real Sentinel shows `state` and all of clusterduck's replies equal its own, in RESP2 and RESP3. */
async function untilRepliesMatch(sides: Sides, requests: readonly string[], state: RegExp): Promise<void> {
  const replies = async (port: number): Promise<readonly string[]> => {
    const all = [2, 3].flatMap((protocol) => requests.map((request) => ask(port, request, protocol)));
    return (await Promise.all(all)).map(normalise);
  };
  let compare = (): void => undefined;
  const isEqual = async (): Promise<boolean> => {
    const [real = [], ...ours] = await Promise.all([sides.real, ...sides.ours].map(replies));
    const expected = sides.ours.map((port) => (port === sides.coordinator ? real.map(withoutPeer) : real));
    compare = () => {
      assert.match(real.join(""), state);
      assert.deepEqual(ours, expected);
    };
    return state.test(real.join("")) && isDeepStrictEqual(ours, expected);
  };
  await until(isEqual, "the replies are equal").catch((thrown: unknown) => {
    compare();
    throw thrown;
  });
}

/** These differ between any two Sentinels. They must be present, in place, and be non-negative integers. */
const VARYING =
  "link-pending-commands|last-ping-sent|last-ok-ping-reply|last-ping-reply|[so]-down-time|info-refresh|" +
  "role-reported-time|slave-repl-offset|last-hello-message|config-epoch|voted-leader-epoch";

function normalise(reply: string): string {
  const masked = reply
    .replaceAll(new RegExp(`\n(${VARYING})\r\n\\$\\d+\r\n\\d+\r`, "g"), "\n$1 integer\r")
    .replaceAll(/\nmaster-link-down-time\r\n\$\d+\r\n[1-9]\d*000\r/g, "\nmaster-link-down-time positive\r")
    // Mask values that are specific to one process: a peer's ID, port and vote, the connection ID and the patch
    // version.
    .replace(
      /\n([\da-f]{40})(\r\n\$2\r\nip\r\n\S+\r\n\S+\r\n\$4\r\nport)\r\n\S+\r\n\d+(\r\n\$5\r\nrunid\r\n\$40\r\n)\1/,
      "\nID$2 PORT$3ID",
    )
    .replace(/\nvoted-leader\r\n\S+\r\n(\?|[\da-f]{40})\r/, "\nvoted-leader ID\r")
    .replace(/\nid\r\n:\d+/, "\nid integer")
    .replace(/\nversion\r\n\S+\r\n7\.\d+\.\d+/, "\nversion 7")
    .replace(/ \d usable Sentinels/, " N usable Sentinels")
    // Only Valkey has this line, which also changes the length of the reply.
    .replace(/^\$\d+(\r\n# Sentinel)/, "$$$1")
    .replace("sentinel_total_tilt:0\r\n", "");
  // Sentinel lists replicas in the order of a hash table.
  const [head = "", ...records] = masked.split(/(?=[*%]\d+\r\n\$4\r\nname\r\n)/);
  return head + records.sort().join("");
}

/** The agent has the coordinator as its peer. The only coordinator has none. */
function withoutPeer(reply: string): string {
  if (reply.includes("last-hello-message")) return "*0\r\n";
  return reply
    .replace("num-other-sentinels\r\n$1\r\n1", "num-other-sentinels\r\n$1\r\n0")
    .replace("sentinels=2", "sentinels=1");
}

async function infoFields(port: number): Promise<readonly string[]> {
  return (await ask(port, "info")).match(/^(# \w+|\w+(?=:))/gm) ?? [];
}

function offsetIn(reply: string, pattern: RegExp): number {
  return Number(pattern.exec(reply)?.[1]);
}

/** The raw replies to commands separated by `;`, after logging in. */
async function ask(port: number, commands: string, protocol = 2): Promise<string> {
  const reply = await send(port, [
    `hello ${protocol} auth default ${PASSWORD}`,
    "ping begin",
    ...commands.split("; "),
  ]);
  return reply.slice(reply.indexOf("begin\r\n") + "begin\r\n".length);
}

/** A malformed HELLO marks the end, because it gets the same error with and without a login. */
async function send(port: number, commands: readonly string[]): Promise<string> {
  const socket = connect(port, "127.0.0.1").setEncoding("utf8");
  socket.setTimeout(30_000, () => socket.destroy());
  socket.write([...commands, "hello 2 end-of-requests", ""].join("\r\n"));
  let text = "";
  for await (const chunk of socket) {
    text += String(chunk);
    const end = text.indexOf("-ERR Syntax error in HELLO option 'end-of-requests'");
    if (end !== -1) return text.slice(0, end);
  }
  throw new Error(`No complete reply from port ${port}: ${text}`);
}

async function startServer(t: TestContext, program: RedisProgram, config: Record<string, string>) {
  const server = await startRedis({ program, config });
  atEnd(t, () => server.stop());
  return server;
}

/** Forwards connections to a port, except for requests that match `dropped`. */
async function forward(
  t: TestContext,
  from: { host: string; port: number },
  port: number,
  dropped?: RegExp,
): Promise<void> {
  const server = createServer((client) => {
    const upstream = connect(port, "127.0.0.1");
    client.on("data", (bytes) => dropped?.test(bytes.toString("latin1")) === true || upstream.write(bytes));
    upstream.pipe(client);
    for (const socket of [client, upstream])
      socket
        .unref()
        .on("error", () => undefined)
        .on("close", () => [client, upstream].forEach((each) => each.destroy()));
  });
  await once(server.listen(from), "listening");
  atEnd(t, () => void server.close());
}
