import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "node:test";
import type { TestContext } from "node:test";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { foreignCa, mountCertificate } from "../../test/support/secret-volume.js";
import { systemClock } from "../async/clock.js";
import type { TlsConfig } from "../config/schema/tls.js";
import { silentLogger as logger } from "../logging/logger.js";
import { describeCertificate } from "../tls/certificate.js";
import { createAuthority, issueCertificate } from "../tls/issue.js";
import type { KeyPair } from "../tls/issue.js";
import { readTlsOnce } from "../tls/source.js";
import { HOLDER_KEY } from "./caller.js";
import { createGrpcClient } from "./client.js";
import type { GrpcClientOptions } from "./client.js";
import { createGrpcServer } from "./server.js";
import { bindService } from "./service.js";
import type { CallContext, ServiceHandlers } from "./service.js";

const MEMBERS = ["prod/member/c0", "prod/member/c1", "prod/member/c2"];

const open = (config: TlsConfig, name: string) =>
  readTlsOnce({ config, expected: { role: "member", name }, clock: systemClock, logger });

/** Starts coordinator c1, which responds with its caller's name and certified hosts. */
async function serve(t: TestContext, files: TlsConfig) {
  const getConfig = async (_request: unknown, { caller, certifiedHosts }: CallContext) => ({
    yaml: `${caller.split(" ", 2).join(" ")}: ${certifiedHosts?.join(" ")}`,
  });
  const handlers = { getConfig } as unknown as ServiceHandlers<typeof ControlService>;
  const server = await createGrpcServer({
    listen: { host: "127.0.0.1", port: 0 },
    logger,
    tls: await open(files, "c1"),
    services: [bindService(ControlService, handlers, ["member", "agent", "client"])],
  });
  atEnd(t, () => server.close(0));
  return async (options: GrpcClientOptions) => {
    const client = createGrpcClient(ControlService, server.address, options);
    atEnd(t, () => client.close());
    return { seen: (await client.call.getConfig({})).yaml, outdated: client.outdated };
  };
}

async function mount(t: TestContext, ca: KeyPair, holders: readonly string[]) {
  return mountCertificate(await temporaryFolder(t), ca, holders);
}

test("the holder of a shared certificate acts only under a listed name", async (t) => {
  const ca = foreignCa();
  const files = await mount(t, ca, MEMBERS);
  const call = await serve(t, files);
  const tls = await open(files, "c2");
  const headers = () => ({ [HOLDER_KEY]: "c3" });

  assert.equal((await call({ tls, member: "c1" })).seen, 'member "c2": c2 c2.duck.test 127.0.0.1');
  assert.equal(describeCertificate(tls.material.own), 'member "c2" (shared with 2 more)');
  await assert.rejects(call({ tls, headers }), /it is for members "c0", "c1", "c2", not for "c3"/);
  await assert.rejects(call({ tls, member: "c3" }), /but coordinator "c3" was expected/);
  await assert.rejects(open(files, "c3"), { hint: /^Add clusterduck:\/\/prod\/member\/c3 to its URIs/ });
  const single = await open(await mount(t, ca, ["prod/member/c0", "prod/member/c0"]), "c0");
  assert.match((await call({ tls: single, headers })).seen, /^member "c0"/);
});

test("both sides refuse a certificate that would let its holder choose permissions", async (t) => {
  const ca = foreignCa();
  const valid = await mount(t, ca, MEMBERS);
  const call = await serve(t, valid);

  for (const [holders, message] of [
    ["prod/member/c1 prod/member/c2 prod/agent/c1", /mixes roles: \S+member\/c1 and \S+agent\/c1/],
    ["prod/member/c1 test/member/c2", /mixes installations/],
    ["prod/agent/a1 prod/agent/a2?role=viewer&cluster=web", /mixes permissions/],
    ["prod/client/alice prod/client/bob", /names several clients/],
    ["prod/balancer/edge prod/balancer/inner", /names several balancers/],
    ["prod/member/c1 prod/member/*", /malformed identity "clusterduck:\/\/prod\/member\/\*"/],
  ] as const) {
    const files = await mount(t, ca, holders.split(" "));
    const tls = await open(valid, "c0");
    Object.assign(tls.material, { cert: readFileSync(files.cert, "utf8") });

    await assert.rejects(open(files, "c1"), { code: "CONFIG_INVALID", message });
    await assert.rejects(call({ tls }), { code: "PERMISSION_DENIED", message });
  }
});

test("a reload accepts more names, and keeps the old certificate if the holder's name is gone", async (t) => {
  const ca = foreignCa();
  const files = await mount(t, ca, ["prod/member/c1"]);
  const tls = await open(files, "c1");

  mountCertificate(dirname(files.ca), ca, MEMBERS);
  assert.equal(await tls.reload(), true);
  mountCertificate(dirname(files.ca), ca, ["prod/member/c0", "prod/member/c2"]);
  await assert.rejects(tls.reload(), /is for members "c0", "c2", but must be for member "c1"/);

  assert.deepEqual([tls.material.identity.name, tls.material.own.names], ["c1", ["c0", "c1", "c2"]]);
});

test("while two versions of a shared certificate are in use, only the older one causes a reconnect", async (t) => {
  const ca = await createAuthority({ cluster: "prod", wallMs: Date.now() - 60_000 });
  const identity = { role: "member", name: "c0", cluster: "prod" } as const;
  const request = { identity, names: ["c0", "c1"], hosts: ["127.0.0.1"], wallMs: Date.now() };
  const callOld = await serve(t, { ca: ca.cert, ...(await issueCertificate(ca, request)) });
  const files = await mount(t, ca, MEMBERS);
  const callNew = await serve(t, files);
  const tls = await open(files, "c2");

  const connections = [await callOld({ tls }), await callNew({ tls }), await callOld({ tls })];

  assert.deepEqual(
    connections.map(({ outdated }) => outdated.aborted),
    [true, false, false],
  );
});
