import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { connect as connectHttp2 } from "node:http2";
import type { IncomingHttpHeaders } from "node:http2";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { after, before, test } from "node:test";
import type { TestContext } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Client, Metadata, credentials, status } from "@grpc/grpc-js";
import { AgentService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { longTest } from "../../test/support/effort.js";
import { needProgram } from "../../test/support/needs.js";
import { DAY_MS, createTlsTier } from "../../test/support/tls.js";
import type { TestTlsTier } from "../../test/support/tls.js";
import type { TlsConfig } from "../config/schema/tls.js";
import { ClusterduckError } from "../errors.js";
import { createLogger, silentLogger } from "../logging/logger.js";
import type { TlsRole } from "../tls/identity.js";
import { createGrpcClient } from "./client.js";
import { createGrpcServer } from "./server.js";
import type { CallContext, ServiceHandlers } from "./service.js";
import { bindService } from "./service.js";

const LOOPBACK = { host: "127.0.0.1", port: 0 };
let tier: TestTlsTier;
let foreign: TestTlsTier;
before(async () => {
  [tier, foreign] = await Promise.all([createTlsTier(), createTlsTier()]);
});
after(() => {
  tier.remove();
  foreign.remove();
});

type Seen = { context: CallContext | null };

/** Starts a control service that records its call context, and an agent service that echoes. */
async function start(t: TestContext, config: TlsConfig, role: TlsRole = "member") {
  const lines: string[] = [];
  const logger = createLogger({
    program: "test",
    write: (line) => void lines.push(line),
    isTextFormat: false,
  });
  const seen: Seen = { context: null };
  const answer = async (_request: unknown, context: CallContext) => {
    seen.context = context;
    return { yaml: "x" };
  };
  const control = Object.fromEntries(
    ControlService.methods.map(({ localName }) => [localName, answer]),
  ) as unknown as ServiceHandlers<typeof ControlService>;
  const tls = await tier.open(config, role, logger);
  const server = await createGrpcServer({
    listen: LOOPBACK,
    logger,
    tls,
    readToken: (token) => {
      if (token === "good") return { name: 'token "phone"', role: "viewer", clusters: null };
      throw new ClusterduckError("UNAUTHENTICATED", "Unknown token");
    },
    services: [
      bindService(ControlService, control, ["client"]),
      bindService(
        AgentService,
        {
          connect: async function* (requests) {
            for await (const _request of requests) yield {};
          },
        },
        ["agent"],
      ),
    ],
  });
  t.after(async () => {
    tls.close();
    await server.close(0);
  });
  const events = () => lines.map((line) => JSON.parse(line) as Record<string, unknown>);
  return { server, tls, seen, events };
}

async function callWith(
  t: TestContext,
  address: string,
  options: { readonly files: TlsConfig; readonly role?: TlsRole; readonly of?: TestTlsTier },
) {
  const tls = await (options.of ?? tier).open(options.files, options.role ?? "client");
  const client = createGrpcClient(ControlService, address, { tls });
  t.after(() => {
    client.close();
    tls.close();
  });
  return client.call.getConfig({}, { timeoutMs: 10_000 });
}

/** The error of a call that must fail. */
async function refusal(call: Promise<unknown>): Promise<ClusterduckError> {
  try {
    await call;
  } catch (thrown) {
    assert.ok(thrown instanceof ClusterduckError);
    return thrown;
  }
  assert.fail("the call was answered");
}

test("a client certificate of the installation is accepted, and the handler gets its identity", async (t) => {
  const { server, seen } = await start(t, await tier.issue("member", "c1"));
  const files = await tier.issue("client", "admin");

  await callWith(t, server.address, { files });
  assert.deepEqual(seen.context?.identity, { role: "client", name: "admin", cluster: "test" });
  assert.match(seen.context.caller, /^client "admin" at 127\.0\.0\.1:\d+$/);

  // The server's certificate also covers the host name.
  await callWith(t, server.address.replace("127.0.0.1", "localhost"), { files });
});

test("an untrusted certificate without a name or with a malformed address is refused like any other", async (t) => {
  needProgram("openssl");
  const { server } = await start(t, await tier.issue("member", "c1"));
  const make = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout -";

  for (const oddity of ["-subj /", "-subj /CN=x -addext subjectAltName=DER:30058703010203"]) {
    const pem = execFileSync("openssl", `${make} ${oddity}`.split(" "), { stdio: "pipe" });
    const session = connectHttp2(`https://${server.address}`, { ca: tier.ca, cert: pem, key: pem });
    t.after(() => session.destroy());
    const path = "/clusterduck.v1.ControlService/GetConfig";
    const call = session.request({ ":method": "POST", ":path": path, "content-type": "application/grpc" });
    const [headers] = (await once(call.end(Buffer.alloc(5)), "response")) as [IncomingHttpHeaders];

    assert.equal(headers["grpc-status"], String(status.UNAUTHENTICATED), oddity);
    // The server soon resets a refused connection.
    session.destroy();
  }
});

test("each kind of invalid client certificate is refused with a reason and a hint", async (t) => {
  const { server, events } = await start(t, await tier.issue("member", "c1"));
  const foreignFiles = await foreign.issue("client", "mallory");
  appendFileSync(foreignFiles.ca, tier.ca);
  const cases: readonly {
    readonly files: TlsConfig;
    readonly role?: TlsRole;
    readonly of?: TestTlsTier;
    readonly code: string;
    readonly message: RegExp;
    readonly hint: RegExp;
  }[] = [
    {
      files: await tier.issue("client", "old", { wallMs: Date.now() - 10 * DAY_MS }),
      code: "UNAUTHENTICATED",
      message: /the certificate of client "old" expired at .*Z \(the time on this host is .*Z\)/,
      hint: /duckctl tls renew/,
    },
    {
      files: await tier.issue("client", "young", { wallMs: Date.now() + 10 * DAY_MS }),
      code: "UNAUTHENTICATED",
      message: /the certificate of client "young" is not valid before/,
      hint: /clocks/,
    },
    {
      files: foreignFiles,
      of: foreign,
      code: "UNAUTHENTICATED",
      message:
        /the certificate of client "mallory" is signed by "clusterduck CA test \w+", which is not a trusted CA/,
      hint: /certificates from the same CA/,
    },
    {
      files: await tier.issue("agent", "a1"),
      role: "agent",
      code: "PERMISSION_DENIED",
      message: /it is for agent "a1", but ControlService requires a certificate for a client/,
      hint: /duckctl tls issue client NAME/,
    },
    {
      files: await tier.issue("member", "c2"),
      role: "member",
      code: "PERMISSION_DENIED",
      message: /it is for member "c2", but ControlService requires a certificate for a client/,
      hint: /duckctl tls issue client NAME/,
    },
  ];

  for (const { files, role = "client", of = tier, code, message, hint } of cases) {
    const error = await refusal(callWith(t, server.address, { files, role, of }));

    assert.equal(error.code, code, error.message);
    assert.match(error.message, message);
    const what = code === "UNAUTHENTICATED" ? "rejected" : "does not allow this request with";
    assert.ok(error.message.includes(`${what} the certificate "${files.cert}"`), error.message);
    assert.match(error.hint ?? "", hint);
  }
  const logged = events().map(({ event, certificate }) => `${String(event)} ${String(certificate)}`);
  assert.ok(logged.includes('tls.refused client "old"'), logged.join("\n"));
  assert.ok(
    logged.includes('tls.denied agent "a1"') && logged.includes('tls.denied member "c2"'),
    logged.join("\n"),
  );
});

longTest("the client refuses each kind of invalid coordinator certificate", async (t) => {
  const files = await tier.issue("client", "admin");
  const cases: readonly (readonly [files: TlsConfig, role: TlsRole, message: RegExp, hint: RegExp])[] = [
    [
      await tier.issue("member", "c1", { hosts: ["c1.example", "10.9.8.7"] }),
      "member",
      /the certificate of member "c1" is valid for c1\.example, 10\.9\.8\.7, not for 127\.0\.0\.1$/,
      /duckctl tls issue member c1 --host c1\.example 10\.9\.8\.7 127\.0\.0\.1 --replace/,
    ],
    [
      await tier.issue("member", "c1", { wallMs: Date.now() - 10 * DAY_MS }),
      "member",
      /its certificate or its CA certificate has expired/,
      /duckctl tls renew/,
    ],
    [
      await tier.issue("member", "c1", { wallMs: Date.now() + 10 * DAY_MS }),
      "member",
      /its certificate is not valid yet/,
      /clocks/,
    ],
    [
      await tier.issue("member", "c1", { cluster: "prod" }),
      "member",
      /it is member "c1" of "prod", not of "test"/,
      /a different installation/,
    ],
    [
      await tier.issue("agent", "a1"),
      "agent",
      /its certificate is not a coordinator certificate/,
      /duckctl tls issue member/,
    ],
    [
      await foreign.issue("member", "c1"),
      "member",
      /is not signed by a CA in ".*client-admin-.*\.ca"/,
      /Use the coordinators' ca\.crt/,
    ],
  ];

  for (const [config, role, message, hint] of cases) {
    const { server } = await start(t, config, role);
    const error = await refusal(callWith(t, server.address, { files }));

    assert.equal(error.code, "UNAUTHENTICATED", error.message);
    assert.match(error.message, message);
    assert.match(error.hint ?? "", hint);
  }
});

test("the error says so if only one side uses TLS", async (t) => {
  const { server, events } = await start(t, await tier.issue("member", "c1"));
  const plain = createGrpcClient(ControlService, server.address);
  t.after(() => plain.close());

  const error = await refusal(plain.call.getConfig({}, { timeoutMs: 10_000 }));

  assert.equal(error.code, "UNREACHABLE");
  assert.match(error.hint ?? "", /may require TLS: connect with certificates/);
  assert.ok(
    events().some(({ reason }) => /does not use TLS/.test(String(reason))),
    JSON.stringify(events()),
  );

  const open = await createGrpcServer({ listen: LOOPBACK, logger: silentLogger, services: [] });
  t.after(() => open.close(0));
  const other = await refusal(callWith(t, open.address, { files: await tier.issue("client", "admin") }));
  assert.equal(other.code, "UNREACHABLE");
  assert.match(other.message, /the server does not use TLS/);
});

longTest(
  "without a certificate every method is refused, including health, and the server closes the connection",
  async (t) => {
    const { server } = await start(t, await tier.issue("member", "c1"));
    const raw = new Client(server.address, credentials.createSsl(Buffer.from(tier.ca)), {
      "grpc.ssl_target_name_override": "localhost",
    });
    t.after(() => raw.close());

    for (const path of ["/grpc.health.v1.Health/Check", "/clusterduck.v1.ControlService/GetConfig"]) {
      const answer = await new Promise<{ code: number; details: string }>((resolve) =>
        raw
          .makeUnaryRequest(
            path,
            (bytes: Buffer) => bytes,
            (bytes) => bytes,
            Buffer.alloc(0),
            new Metadata(),
            () => undefined,
          )
          .on("status", resolve),
      );

      assert.equal(answer.code, status.UNAUTHENTICATED, path);
      assert.match(answer.details, /a client certificate is required, and none was presented/);
    }
    const idle = connectTls({
      port: server.port,
      host: "127.0.0.1",
      ca: tier.ca,
      servername: "localhost",
      ALPNProtocols: ["h2"],
    });
    idle.on("error", () => undefined).resume();
    await once(idle, "close");
  },
);

longTest(
  "unauthenticated clients can hold only a few connections, and valid clients are still served",
  async (t) => {
    const { server } = await start(t, await tier.issue("member", "c1"));
    const unauthenticated = Array.from({ length: 40 }, () =>
      connectTls({
        port: server.port,
        host: "127.0.0.1",
        ca: tier.ca,
        servername: "localhost",
        ALPNProtocols: ["h2"],
      })
        .on("error", () => undefined)
        .resume(),
    );
    t.after(() => unauthenticated.forEach((socket) => socket.destroy()));
    let closed = 0;
    const enough = new Promise<void>((resolve) => {
      for (const socket of unauthenticated)
        socket.once("close", () => (++closed >= 24 ? resolve() : undefined));
    });

    await callWith(t, server.address, { files: await tier.issue("client", "admin") });
    await enough;

    assert.ok(closed >= 24);
  },
);

longTest("unauthenticated connections from one address do not lock out another address", async (t) => {
  const { server } = await start(t, await tier.issue("member", "c1"));
  const open = (localAddress: string) =>
    connectTls({
      port: server.port,
      host: "127.0.0.1",
      localAddress,
      ca: tier.ca,
      servername: "localhost",
      ALPNProtocols: ["h2"],
    }).on("error", () => undefined);
  const unauthenticated = Array.from({ length: 16 }, () => open("127.0.0.1").resume());
  t.after(() => unauthenticated.forEach((socket) => socket.destroy()));
  // The session ticket shows that the server has finished the handshake.
  await Promise.all(unauthenticated.map((socket) => once(socket, "session")));

  const session = connectHttp2("https://localhost", { createConnection: () => open("127.0.0.2") });
  t.after(() => session.destroy());
  const request = session.request({
    ":method": "POST",
    ":path": "/clusterduck.v1.ControlService/GetStatus",
    "content-type": "application/grpc",
    te: "trailers",
  });
  const [headers] = (await once(request, "response")) as [IncomingHttpHeaders];

  assert.equal(headers["grpc-status"], String(status.UNAUTHENTICATED));
});

test("bytes that are not TLS do not disturb the server", async (t) => {
  const { server } = await start(t, await tier.issue("member", "c1"));
  const socket = connect(server.port, "127.0.0.1").on("error", () => undefined);
  socket.end("GET / HTTP/1.1\r\nhost: x\r\n\r\n");
  socket.resume();
  await once(socket, "close");

  await callWith(t, server.address, { files: await tier.issue("client", "admin") });
});

test("new connections get the reloaded certificate, and open streams continue while their CA is trusted", async (t) => {
  const memberFiles = await tier.issue("member", "c1");
  const { server, tls } = await start(t, memberFiles);
  const agentTls = await tier.open(await tier.issue("agent", "a1"), "agent");
  const agent = createGrpcClient(AgentService, server.address, { tls: agentTls });
  t.after(() => {
    agent.close();
    agentTls.close();
  });
  const queue: (() => void)[] = [];
  const requests = async function* () {
    for (;;) {
      yield {};
      await new Promise<void>((resolve) => queue.push(resolve));
    }
  };
  const answers = agent.call.connect(requests())[Symbol.asyncIterator]();
  await answers.next();

  // The coordinator now has a certificate from the other CA and trusts both. The agent still trusts the first.
  const member = { role: "member", name: "c1", cluster: "test" } as const;
  await foreign.replace(memberFiles, member, { ca: `${foreign.ca}${tier.ca}` });
  assert.equal(await tls.reload(), true);

  queue.shift()?.();
  assert.equal((await answers.next()).done, false);
  const files = await foreign.issue("client", "admin");
  await callWith(t, server.address, { files, of: foreign });

  await foreign.replace(memberFiles, member);
  assert.equal(await tls.reload(), true);

  await assert.rejects(answers.next(), { code: "UNREACHABLE" });
  const old = await refusal(callWith(t, server.address, { files: await tier.issue("client", "admin") }));
  assert.match(old.message, /not signed by a CA/);
});

test("a long-lived client reconnects with its renewed certificate", async (t) => {
  const { server, seen } = await start(t, await tier.issue("member", "c1"));
  const files = await tier.issue("client", "admin", { wallMs: Date.now() - 10 * DAY_MS });
  const tls = await tier.open(files, "client");
  const client = createGrpcClient(ControlService, server.address, { tls });
  t.after(() => {
    client.close();
    tls.close();
  });
  assert.equal((await refusal(client.call.getConfig({}))).code, "UNAUTHENTICATED");

  await tier.replace(files, { role: "client", name: "admin", cluster: "test" });
  await tls.reload();
  const deadlineMs = performance.now() + 15_000;
  while (seen.context === null) {
    if (performance.now() > deadlineMs) assert.fail("the new certificate was never used");
    await client.call.getConfig({}).catch(() => new Promise((resolve) => setTimeout(resolve, 50)));
  }

  assert.equal(seen.context.identity?.name, "admin");
});

test("a token authenticates without a valid certificate, and an untrusted certificate is ignored", async (t) => {
  const { server, seen } = await start(t, await tier.issue("member", "c1"));
  // A token holder can present a certificate with any content.
  const forged = await foreign.issue("client", "root");
  const [cert, key] = await Promise.all([readFile(forged.cert), readFile(forged.key)]);
  const client = new Client(server.address, credentials.createSsl(Buffer.from(tier.ca), key, cert), {
    "grpc.ssl_target_name_override": "localhost",
  });
  t.after(() => client.close());
  const callWithHeader = (authorization: string | null) =>
    new Promise<number>((resolve) => {
      const metadata = new Metadata();
      if (authorization !== null) metadata.set("authorization", authorization);
      const same = (bytes: Buffer) => bytes;
      const path = "/clusterduck.v1.ControlService/GetConfig";
      client.makeUnaryRequest(path, same, same, Buffer.alloc(0), metadata, (error) =>
        resolve(error?.code ?? status.OK),
      );
    });

  assert.equal(await callWithHeader("Bearer good"), status.OK);
  assert.equal(seen.context?.identity, null);
  assert.deepEqual([seen.context?.who.name, seen.context?.who.role], ['token "phone"', "viewer"]);
  // Over the same connection.
  assert.equal(await callWithHeader(null), status.UNAUTHENTICATED);
  assert.equal(await callWithHeader("Bearer bad"), status.UNAUTHENTICATED);
  assert.equal(await callWithHeader("Bearer good"), status.OK);
});

test("a server has closed only when a call in flight has its response", async (t) => {
  const order: string[] = [];
  let closing: Promise<unknown> | undefined;
  const getConfig = async () => {
    closing = server.close(60_000).then(() => order.push("closed"));
    await delay(50);
    order.push("responded");
    return { yaml: "x" };
  };
  const handlers = { getConfig } as unknown as ServiceHandlers<typeof ControlService>;
  const [tls, clientTls] = await Promise.all([
    tier.open(await tier.issue("member", "c1"), "member"),
    tier.open(await tier.issue("client", "alice"), "client"),
  ]);
  const services = [bindService(ControlService, handlers, ["client"])];
  const server = await createGrpcServer({ listen: LOOPBACK, logger: silentLogger, tls, services });
  const client = createGrpcClient(ControlService, server.address, { tls: clientTls });
  t.after(() => [client, tls, clientTls].forEach((each) => each.close()));

  assert.equal((await client.call.getConfig({})).yaml, "x");
  await closing;

  assert.deepEqual(order, ["responded", "closed"]);
});
