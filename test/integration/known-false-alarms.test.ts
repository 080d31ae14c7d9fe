/**
 * Server responses that users of other monitoring tools have reported as false alarms, each with its project and issue
 * number. In every case the server is alive: it responds in an unusual way, or rejects a request that it need not
 * support.
 */
import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import type { Socket } from "node:net";
import { join } from "node:path";
import { test, type TestContext } from "node:test";
import { gzipSync } from "node:zlib";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { Redis } from "ioredis";
import { createHealthCheck } from "../../agent/checks/registry.js";
import type { CheckType } from "../../common/config/checks/index.js";
import type { JsonObject } from "../../common/config/json.js";
import { parseAddress } from "../../common/model/address.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { atEnd } from "../support/at-end.js";
import { makeCheck, runOnce } from "../support/check-context.js";
import { coordinatorYaml, startCoordinatorProgram } from "../support/coordinator-program.js";
import { longTest } from "../support/effort.js";
import { startFakeServer } from "../support/fake-server.js";
import { freePort } from "../support/free-port.js";
import { needNamespace, needProgram } from "../support/needs.js";
import { startRedis } from "../support/redis-server.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

type Situation = {
  readonly type: CheckType;
  readonly options?: JsonObject;
  /** The server's response to every request. */
  readonly answer: string | Buffer | ((request: string, socket: Socket) => void);
  readonly isClosed?: boolean;
  /** Resets the connection after the response, as the kernel does when a process closes a socket with unread data. */
  readonly isReset?: boolean;
  /** The check's timeout, for a response that never ends. */
  readonly timeoutMs?: number;
  /** Matches the expected warning. */
  readonly word?: RegExp;
};

const OK = "HTTP/1.1 200 OK\r\n";
const COMPRESSED = gzipSync('{"status":"ok"}');
/** Simulates a Redis proxy or server with a fixed reply per command. */
const redis = (replies: Readonly<Record<string, string>>) => (request: string, socket: Socket) => {
  for (const [, name = ""] of request.matchAll(/\*\d+\r\n\$\d+\r\n(\w+)\r\n/g))
    socket.write(`${replies[name] ?? replies["other"]}\r\n`);
};
const bulkString = (lines: readonly string[]): string => {
  const info = lines.join("\r\n");
  return `$${info.length}\r\n${info}`;
};

const SITUATIONS: Readonly<Record<string, Situation>> = {
  "patroni/patroni 1569: the headers end when the connection closes": {
    type: "http",
    options: { method: "OPTIONS" },
    answer: "HTTP/1.0 200 OK\r\n",
    isClosed: true,
  },
  "hashicorp/consul 869: repeated empty bodies on one connection": {
    type: "http",
    answer: `${OK}Content-Length: 0\r\n\r\n`,
  },
  "louislam/uptime-kuma 5972: a header without its CR": {
    type: "http",
    answer: `${OK}Server: old\nContent-Length: 2\r\n\r\nok`,
  },
  "louislam/uptime-kuma 23: control characters in a cookie": {
    type: "http",
    answer: `${OK}Set-Cookie: ___utm=a\u0001b\u007f; path=/\r\nContent-Length: 2\r\n\r\nok`,
  },
  "louislam/uptime-kuma 1067: a second status line among the headers": {
    type: "http",
    answer: `${OK}HTTP/1.1 404 Invalid file path (hint: use "Accept: text/html")\r\nContent-Length: 2\r\n\r\nok`,
  },
  "prometheus/blackbox_exporter 684, elastic/beats 28303: expect_body on a compressed body": {
    type: "http",
    options: { expect_body: { json: ["status", "eq", "ok"] } },
    answer: Buffer.concat([
      Buffer.from(`${OK}Content-Encoding: gzip\r\nContent-Length: ${COMPRESSED.length}\r\n\r\n`),
      COMPRESSED,
    ]),
  },
  "phpservermon/phpservermon 251: an endless audio stream": {
    type: "http",
    answer: `${OK}Content-Type: audio/mpeg\r\n\r\nla la la`,
    timeoutMs: 500,
  },
  "snoyberg/http-client 521: 103 Early Hints before the response": {
    type: "http",
    answer: `HTTP/1.1 103 Early Hints\r\nLink: </a.css>; rel=preload\r\n\r\n${OK}Content-Length: 2\r\n\r\nok`,
  },
  "cherrypy/cheroot 282: a keep-alive connection is reset when it is reused": {
    type: "http",
    answer: (_request, socket) => {
      if (socket.bytesWritten > 0) socket.resetAndDestroy();
      else socket.write(`${OK}Content-Length: 2\r\n\r\nok`);
    },
  },
  "openSUSE/xinetd 14, acassen/keepalived 180: an xinetd script never reads the request, so a reset follows its response":
    {
      type: "http",
      answer: `${OK}Content-Type: text/plain\r\nConnection: close\r\nContent-Length: 40\r\n\r\nPercona XtraDB Cluster Node is synced.\r\n`,
      isReset: true,
    },
  "haproxy/haproxy 1079: a shell's echo doubles the line endings, so most headers end up in the body": {
    type: "http",
    options: { expect_body: "Primary" },
    answer: `${OK}\nContent-Type: text/plain\r\n\nContent-Length: 8\r\n\n\r\n\nPrimary\r\n\n`,
    isReset: true,
  },
  "louislam/uptime-kuma 4899: a header that is folded onto the next line": {
    type: "http",
    answer: `${OK}Content-Security-Policy: default-src 'self';\r\n  img-src *\r\nContent-Length: 2\r\n\r\nok`,
  },
  "sparklemotion/mechanize 138, apify/crawlee 1067: an invalid Content-Encoding": {
    type: "http",
    options: { expect_body: "ok" },
    answer: `${OK}Content-Encoding: UTF-8, none\r\nContent-Length: 2\r\n\r\nok`,
  },
  "prometheus/prometheus 3364: a byte order mark before the text": {
    type: "http",
    options: { expect_body: { regex: "^# HELP" } },
    answer: `${OK}Content-Length: 12\r\n\r\n\uFEFF# HELP up`,
  },
  "redis/ioredis 284, redis/node-redis 704: twemproxy closes the connection on CLIENT and INFO": {
    type: "info",
    answer: (request, socket) =>
      /CLIENT|INFO|ROLE/.test(request) ? socket.destroy() : redis({ other: "+PONG" })(request, socket),
    word: /only PING is checked/,
  },
  "redis/RedisDesktopManager 5270: a user without permission for INFO": {
    type: "info",
    answer: redis({
      INFO: "-NOPERM this user has no permissions to run the 'info' command",
      ROLE: "*3\r\n$6\r\nmaster\r\n:0\r\n*0",
      other: "+OK",
    }),
    word: /Grant \+info/,
  },
  "haproxy/haproxy 1521, phpredis/phpredis 1995: KeyDB's active replica": {
    type: "info",
    options: { require_role: "primary" },
    answer: redis({
      INFO: bulkString(["role:active-replica", "master_global_link_status:up", "master_link_status:up"]),
      ROLE: "*5\r\n$14\r\nactive-replica\r\n$8\r\n10.0.0.1\r\n:6379\r\n$9\r\nconnected\r\n:7",
      other: "+OK",
    }),
  },
  "oliver006/redis_exporter 371: KeyDB with several primaries, one of which is down": {
    type: "info",
    answer: redis({
      INFO: bulkString(["role:active-replica", "master_link_status:up", "master_1_link_status:down"]),
      ROLE: `*2${"\r\n*5\r\n$14\r\nactive-replica\r\n$1\r\na\r\n:1\r\n$7\r\nconnect\r\n:-1".repeat(2)}`,
      other: "+OK",
    }),
  },
};

async function serve(t: TestContext, situation: Situation): Promise<string> {
  const { answer, isClosed = false, isReset = false } = situation;
  const server = await startFakeServer((socket) =>
    socket.on("data", (data) => {
      if (typeof answer === "function") return answer(data.toString("latin1"), socket);
      socket.write(answer);
      // A reset that arrives together with the response would look like an orderly close.
      if (isReset) setTimeout(() => socket.resetAndDestroy(), 20);
      if (isClosed) socket.end();
    }),
  );
  atEnd(t, () => server.stop());
  return server.addr;
}

for (const [name, situation] of Object.entries(SITUATIONS)) {
  test(`no false alarm: ${name}`, async (t) => {
    const { type, options = {}, timeoutMs, word } = situation;
    const address = parseAddress(await serve(t, situation));
    const check = makeCheck(t, createHealthCheck, { type, options, address });

    for (let run = 0; run < 3; run++) {
      const seen = await runOnce(check, timeoutMs);

      assert.equal(seen.outcome, "passed", JSON.stringify(seen));
      const warnings = "warnings" in seen ? seen.warnings?.join() : "";
      assert.match(warnings ?? "", word ?? /^$/);
    }
  });
}

longTest("the built coordinator reports all of these servers as healthy", async (t) => {
  const clusters: Record<string, unknown> = {};
  for (const [index, situation] of Object.values(SITUATIONS).entries()) {
    const { type, options, timeoutMs = 5_000 } = situation;
    clusters[`c${index}`] = {
      type: type === "info" ? "redis" : "http",
      nodes: [await serve(t, situation)],
      health_checks: [{ type, every: "200ms", timeout: `${timeoutMs}ms`, ...options }],
    };
  }

  const { control } = await startCoordinatorProgram(
    t,
    coordinatorYaml(`clusters: ${JSON.stringify(clusters)}`),
  );

  let seen = "";
  await until(
    async () => {
      const { nodes } = await control.listNodes({});
      seen = nodes.map(({ cluster, state, cause }) => `${cluster} ${NodeState[state]}: ${cause}`).join("\n");
      return nodes.length > 0 && nodes.every(({ state }) => state === NodeState.HEALTHY);
    },
    () => `all nodes are healthy:\n${seen}`,
  );
});

longTest(
  "NginxProxyManager/nginx-proxy-manager 5853: an unresolvable host name does not keep other servers out of the proxy",
  async (t) => {
    needProgram("nginx");
    needProgram("haproxy");
    needNamespace();
    const nodes = '["127.0.0.1:81", "gone.invalid:81"]';
    const tier = await startTestTier({
      yaml: `
clusters:
  web: {type: http, nodes: ${nodes}, pass_without_checks: true}
balancers:
  one: {type: nginx, clusters: web, mode: include, path: FOLDER/nginx.conf, reload: none}
  two: {type: haproxy, clusters: web, mode: file, path: FOLDER/haproxy.cfg, reload: none, bind: "127.0.0.1:${await freePort()}"}
`,
    });
    atEnd(t, () => tier.stop());

    for (const file of ["nginx.conf", "haproxy.cfg"])
      await until(
        async () =>
          (await readFile(join(tier.folder, file), "utf8").catch(() => "")).includes("127.0.0.1:81"),
        `${file} has the server that there is`,
      );
    const { out } = await tier.eventually(["status"], (result) => /is running without gone/.test(result.out));
    assert.match(out, /gone\.invalid:81: host name not found on this host/);
  },
);

longTest(
  "grpc-ecosystem/grpc-health-probe 2, hashicorp/consul 3959: a server without the health service is up",
  async (t) => {
    const server = new Server();
    const port = await new Promise<number>((resolve, reject) => {
      server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
        error === null ? resolve(bound) : reject(error),
      );
    });
    atEnd(t, () => server.forceShutdown());
    const check = makeCheck(t, createHealthCheck, {
      type: "grpc",
      options: {},
      address: parseAddress(`127.0.0.1:${port}`),
    });

    const seen = await runOnce(check);

    assert.equal(seen.outcome, "passed");
    assert.match("warnings" in seen ? (seen.warnings?.join() ?? "") : "", /does not implement grpc\.health/);
  },
);

longTest(
  "a healthy node whose checks become inconclusive stays healthy, and the status says why",
  async (t) => {
    const server = await startRedis();
    atEnd(t, () => server.stop());
    const checks = "health_checks: [{type: basic, every: 200ms, timeout: 5s}]";
    const tier = await startTestTier({
      yaml: `clusters: {cache: {type: redis, nodes: ["${server.addr}"], ${checks}}}`,
    });
    atEnd(t, () => tier.stop());
    await tier.eventually(["nodes", "list"], ({ out }) => /healthy/.test(out));
    const admin = new Redis(server.port, "127.0.0.1");
    atEnd(t, () => admin.disconnect());

    await admin.config("SET", "requirepass", "new");
    await admin.call("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes");

    const { out } = await tier.eventually(["status"], (result) =>
      /is inconclusive, so the node stays/.test(result.out),
    );
    assert.match(out, /stays healthy: NOAUTH/);
  },
);
