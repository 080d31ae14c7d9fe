/** A health check's warning or inconclusive result ends when the operator does what its text says. */
import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import type { Socket } from "node:net";
import { join } from "node:path";
import { describe } from "node:test";
import type { TestContext } from "node:test";
import { createServer as createTlsServer } from "node:tls";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { HealthImplementation } from "grpc-health-check";

import type { HealthCheck } from "../../agent/checks/check.js";
import { createHealthCheck } from "../../agent/checks/registry.js";
import { parseConfigText } from "../../common/config/load.js";
import { scheduledChecks } from "../../common/config/node-checks.js";
import { formatAddress, parseAddress } from "../../common/model/address.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { checkContext, runOnce } from "../support/check-context.js";
import { longTest } from "../support/effort.js";
import { startFakeServer } from "../support/fake-server.js";
import { listenForTest } from "../support/listening.js";
import { replicaOf, send, start, untilLinked } from "../support/readiness.js";
import { startRealSentinel } from "../support/real-sentinel.js";
import { until } from "../support/until.js";

/** A node and its check. All but `addr` are YAML keys in flow style. */
type Settings = {
  readonly addr: string;
  readonly check: string;
  readonly attributes?: string;
  readonly extensions?: string;
};

/** Gets the groups of the pattern. `edit` replaces the check, as a reload does. Otherwise the same check keeps running. */
type Remedy = (parts: readonly string[], edit: (changes: Partial<Settings>) => void) => unknown;
type Case = Settings & {
  /** Runs once the check has passed. */
  readonly cause?: () => unknown;
  /** The texts that the check reports, in order, each with its remedy. */
  readonly steps: readonly (readonly [RegExp, Remedy])[];
};

const OK = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok";
const LOGIN = "username: duck, password: secret";
const LIMITED = { user: "duck on >secret +ping +role" };
const WITH_GET = `type: basic, ${LOGIN}, commands: [[PING], [GET, key]]`;

const replaceCheck: Remedy = ([check = ""], edit) => edit({ check });

const CASES: Readonly<Record<string, (t: TestContext) => Promise<Case>>> = {
  "Redis denies a command: allow it": async (t) => {
    const server = await start(t, LIMITED);
    const allow: Remedy = ([name]) => send(server, "ACL", "SETUSER", "duck", `+${name}`, "~key");
    return { addr: server.addr, check: WITH_GET, steps: [[/\((\w+)\)\. Allow the command/, allow]] };
  },
  "Redis denies a command: remove it": async (t) => {
    const remove: Remedy = ([name], edit) => edit({ check: WITH_GET.replace(`, [${name}, key]`, "") });
    const { addr } = await start(t, LIMITED);
    return { addr, check: WITH_GET, steps: [[/\((\w+)\)\. .* remove it from the check/, remove]] };
  },
  "Redis denies INFO: grant it": async (t) => {
    const server = await start(t, LIMITED);
    const grant: Remedy = (rights) => send(server, "ACL", "SETUSER", "duck", ...rights);
    return { addr: server.addr, check: `type: info, ${LOGIN}`, steps: [[/Grant (\S+) to/, grant]] };
  },
  "Redis denies INFO: use another type": async (t) => ({
    addr: (await start(t, LIMITED)).addr,
    check: `type: info, ${LOGIN}`,
    steps: [[/rejects INFO.* use (type: \w+)/, ([type], edit) => edit({ check: `${type}, ${LOGIN}` })]],
  }),
  "a Redis proxy has no role and no INFO": async (t) => ({
    addr: await respond(t, (request, socket) => {
      for (const name of request.match(/(?<=^\*\d+\r\n\$\d+\r\n)\w+/gm) ?? [])
        if (name === "PING") socket.write("+PONG\r\n");
        else socket.destroy();
    }),
    check: "type: info, require_role: primary",
    steps: [
      [/Remove require_role$/, (_, edit) => edit({ check: "type: info" })],
      [/as Redis proxies do.* Use (type: \w+)/, replaceCheck],
    ],
  }),
  "the node is a Sentinel": async (t) => ({
    addr: `127.0.0.1:${(await startRealSentinel(t, [])).port}`,
    check: "type: info",
    steps: [[/is a Redis Sentinel.* with (type: \w+)/, replaceCheck]],
  }),
  "max_lag is below the ping period: raise it": async (t) => ({
    addr: (await startReplica(t)).replica.addr,
    check: "type: info, max_lag: 5s",
    steps: [[/limit is (\d+) s/, ([limit], edit) => edit({ check: `type: info, max_lag: ${limit}s` })]],
  }),
  "max_lag is below the ping period: shorten the period": async (t) => {
    const { primary, replica } = await startReplica(t);
    const shorten: Remedy = ([name = ""]) =>
      Promise.all([primary, replica].map((server) => send(server, "CONFIG", "SET", name, "1")));
    return { addr: replica.addr, check: "type: info, max_lag: 5s", steps: [[/max_lag .*\((.*)\)/, shorten]] };
  },
  "Redis requires a password that the check lacks": async (t) => {
    const server = await start(t);
    const add: Remedy = (_, edit) => edit({ check: "type: basic, password: secret" });
    return {
      addr: server.addr,
      check: "type: basic",
      cause: () => send(server, "CONFIG", "SET", "requirepass", "secret"),
      steps: [[/requires a password for new connections/, add]],
    };
  },
  "Redis requires no password: set it": async (t) => {
    const server = await start(t);
    const set: Remedy = () => send(server, "CONFIG", "SET", "requirepass", "secret");
    return { addr: server.addr, check: "type: basic, password: secret", steps: [[/requires none/, set]] };
  },
  "gRPC without the health service": async (t) => {
    const server = new Server();
    atEnd(t, () => server.forceShutdown());
    const port = await new Promise<number>((resolve, reject) =>
      server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (error, bound) =>
        error === null ? resolve(bound) : reject(error),
      ),
    );
    const add: Remedy = () => new HealthImplementation({ "": "SERVING" }).addToServer(server);
    return { addr: `127.0.0.1:${port}`, check: "type: grpc", steps: [[/Add that service/, add]] };
  },
  "an HTTP server that handles one connection at a time": async (t) => {
    let earlier: Promise<unknown> = Promise.resolve();
    const addr = await serve(t, (socket) => {
      void earlier.then(() => socket.on("data", () => socket.write(OK)));
      earlier = Promise.all([earlier, new Promise((resolve) => socket.on("close", resolve))]);
    });
    return { addr, check: "type: http", steps: [[/no other client.* Set (.*) to remove/, addToHttp]] };
  },
  "an HTTP body in an unknown encoding": async (t) => {
    const encoded = "HTTP/1.1 200 OK\r\nContent-Encoding: compress\r\nContent-Length: 2\r\n\r\n\x1f\x9d";
    const check = "type: http, expect_body: {equals: ok}";
    return {
      addr: await respond(t, (request, socket) =>
        socket.write(/^accept-encoding: identity/im.test(request) ? OK : encoded, "latin1"),
      ),
      check,
      steps: [[/Add (.*) to the check/, ([keys], edit) => edit({ check: `${check}, ${keys}` })]],
    };
  },
  "the PROXY header is rejected: turn it off in the check": async (t) => ({
    addr: await respond(t, (request, socket) => (/^PROXY/.test(request) ? socket.end() : socket.write(OK))),
    check: "type: http",
    attributes: "send-proxy: true",
    steps: [[/set (.*) in the check/, addToHttp]],
  }),
  "the PROXY header is rejected: enable it on the node": async (t) => {
    let isEnabled = false;
    const sockets = new Set<Socket>();
    const addr = await serve(t, (socket) =>
      socket.once("data", (first: Buffer) => {
        if (first.toString().startsWith("PROXY") !== isEnabled) return void socket.end();
        sockets.add(socket);
        const reply = (data: Buffer): unknown => data.includes("HTTP/1.1") && socket.write(OK);
        socket.on("data", reply);
        reply(first);
      }),
    );
    const enable = (): void => {
      isEnabled = true;
      for (const socket of sockets) socket.destroy();
    };
    const steps = [[/enable the PROXY protocol on it/, enable]] as const;
    return { addr, check: "type: http", attributes: "send-proxy: true", steps };
  },
  "a mail server does not accept the host": (t) =>
    refusingGreeter(t, "554 no access", "220 ready", /does not accept this host/),
  "OpenSSH blocks the host": (t) =>
    refusingGreeter(t, "Not allowed at this time", "SSH-2.0-OpenSSH_9.9", /PerSourcePenaltyExemptList/),
  "MySQL delays denied logins": async (t) => ({
    addr: await serve(t, (socket) => {
      socket.write("\x07\0\0\0\n8.4.0\0");
      socket.once("data", (login: Buffer) => {
        if (login.includes("monitor\0")) socket.end("\x01\0\0\x02\0");
        else setTimeout(() => socket.end("\x03\0\0\x02\xff\x15\x04", "latin1"), 3_500).unref();
      });
    }),
    check: "type: tcp",
    steps: [[/set (\w+) in the check/, ([key], edit) => edit({ check: `type: tcp, ${key}: monitor` })]],
  }),
  "a module is not listed on the host": async (t) => {
    const path = join(await temporaryFolder(t), "mine.mjs");
    await writeFile(path, "export const apiVersion = 1; export const check = { async run() {} };");
    const add: Remedy = ([name], edit) => edit({ extensions: `${name}: ${path}` });
    const steps = [[/module "(.*)" is not in agent\.extensions/, add]] as const;
    return { addr: "127.0.0.1:1", check: "type: module, module: mine", steps };
  },
  "the server does not offer HTTP/2: use HTTP/1.1": (t) => withoutHttp2(t, /Set (\w+) to (\S+) or/),
  "the server does not offer HTTP/2: negotiate": (t) => withoutHttp2(t, /Set (\w+) to \S+ or (\S+)/),
};

void describe("the remedy in a check's result", { concurrency: true }, () => {
  for (const [name, prepare] of Object.entries(CASES))
    longTest(name, async (t) => {
      const { cause, steps, ...initial } = await prepare(t);
      let settings: Settings = initial;
      let check = createCheck(settings);
      atEnd(t, () => check.close());
      const edit = (changes: Partial<Settings>): void => {
        check.close();
        check = createCheck((settings = { ...settings, ...changes }));
      };
      if (cause !== undefined) await untilReports(check, /^passed$/).then(cause);

      for (const [pattern, remedy] of steps) await remedy(await untilReports(check, pattern), edit);

      await untilReports(check, /^passed$/);
      // Some warnings need many runs to appear.
      for (let run = 0; run < 100; run++) assert.equal(await report(check), "passed");
    });
});

function addToHttp(...[[keys], edit]: Parameters<Remedy>): void {
  edit({ check: `type: http, ${keys}` });
}

function createCheck({ addr, check, attributes = "", extensions = "" }: Settings): HealthCheck {
  const type = /type: (basic|info)/.test(check) ? "redis" : "tcp";
  const yaml = `agent: {extensions: {${extensions}}}
clusters: {c: {type: ${type}, nodes: [{addr: "${addr}", ${attributes}}], health_checks: [{timeout: 5s, ${check}}]}}`;
  const { replicated, agent } = parseConfigText(yaml, "a.yaml", {});
  const cluster = replicated.clusters["c"];
  assert.ok(cluster?.nodes[0] !== undefined);
  const [config = assert.fail()] = scheduledChecks(replicated, cluster, cluster.nodes[0]);
  const context = checkContext({ ...config, address: parseAddress(addr) });
  return createHealthCheck({ ...context, config, extensions: agent.extensions });
}

/** Runs the check, and returns its outcome with the warnings or the detail. */
async function report(check: HealthCheck): Promise<string> {
  const seen = await runOnce(check);
  return [seen.outcome, ...(seen.outcome === "passed" ? (seen.warnings ?? []) : [seen.detail])].join(": ");
}

async function untilReports(check: HealthCheck, pattern: RegExp): Promise<string[]> {
  let text = "";
  const match = await until(
    async () => pattern.exec((text = await report(check))),
    () => `the check reports ${String(pattern)}, not: ${text}`,
  );
  return match.slice(1);
}

async function serve(t: TestContext, onConnection: (socket: Socket) => void): Promise<string> {
  const server = await startFakeServer(onConnection);
  atEnd(t, () => server.stop());
  return server.addr;
}

function respond(t: TestContext, onRequest: (request: string, socket: Socket) => unknown): Promise<string> {
  return serve(t, (socket) => socket.on("data", (data) => onRequest(data.toString(), socket)));
}

async function refusingGreeter(
  t: TestContext,
  refusal: string,
  welcome: string,
  text: RegExp,
): Promise<Case> {
  let greeting = refusal;
  const addr = await serve(t, (socket) => socket.resume().end(`${greeting}\r\n`));
  return { addr, check: "type: tcp", steps: [[text, () => (greeting = welcome)]] };
}

async function withoutHttp2(t: TestContext, text: RegExp): Promise<Case> {
  const authority = createAuthority();
  atEnd(t, () => authority.remove());
  const { cert, key } = authority.issue(["IP:127.0.0.1"]);
  // This server ignores ALPN. Node.js would otherwise end the handshake with an alert.
  const server = createTlsServer({ cert, key }, (socket) =>
    socket.on("error", () => undefined).on("data", () => socket.write(OK)),
  );
  const { address } = await listenForTest(t, server);
  const check = `type: http, tls: {ca_file: ${authority.caFile}}`;
  const set: Remedy = ([name, value], edit) => edit({ check: `${check}, ${name}: ${value}` });
  return { addr: formatAddress(address), check: `${check}, http_version: 2`, steps: [[text, set]] };
}

async function startReplica(t: TestContext) {
  const primary = await start(t);
  const replica = await start(t, replicaOf(primary));
  await untilLinked(replica);
  return { primary, replica };
}
