import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:https";
import { join } from "node:path";
import { test } from "node:test";
import * as z from "zod";

import { atEnd, temporaryFolder } from "../../test/support/at-end.js";
import { createAuthority } from "../../test/support/certificates.js";
import { until } from "../../test/support/until.js";
import { VirtualClock } from "../../test/support/virtual-clock.js";
import { KubernetesApi } from "./api-client.js";

const RESOURCE = { path: () => "/object", schema: z.object({ token: z.string() }) };
const echoToken = (request, response) =>
  response.end(JSON.stringify({ token: request.headers.authorization }));

async function start(t, respond, host = "127.0.0.1") {
  const folder = await temporaryFolder(t);
  const settings = {
    server: null,
    namespace: "shop",
    caFile: join(folder, "ca"),
    tokenFile: join(folder, "token"),
  };
  const server = createServer(respond);
  const rotate = (token) => {
    const authority = createAuthority();
    server.setSecureContext(authority.issue([`IP:${host}`]));
    authority.remove();
    writeFileSync(settings.tokenFile, `${token}\n`);
    return () => writeFileSync(settings.caFile, authority.ca);
  };
  rotate("first")();
  await once(server.listen(0, host), "listening");
  const clock = new VirtualClock();
  const api = new KubernetesApi(
    settings,
    { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: String(server.address().port) },
    clock,
  );
  atEnd(t, () => (api.close(), server.close()));
  return { server, clock, rotate, get: () => api.get(RESOURCE, "name", t.signal) };
}

test("a rotated token and CA are used, and an untrusted server is refused", async (t) => {
  const { get, rotate } = await start(t, (request, response) =>
    echoToken(request, response.setHeader("connection", "close")),
  );
  assert.deepEqual(await get(), { token: "Bearer first" });

  const trust = rotate("second");
  await assert.rejects(get, { hint: /ca_file/ });
  trust();
  assert.deepEqual(await get(), { token: "Bearer second" });

  rotate("");
  await assert.rejects(get, /token is empty/);
});

test("the API server may have an IPv6 address", async (t) => {
  const { get } = await start(t, echoToken, "::1");

  assert.deepEqual(await get(), { token: "Bearer first" });
});

test("only OpenShift's refusal of a pod address names its extra right", async (t) => {
  const reasons = ["endpoint address 10.128.0.7 is not allowed", 'User "duck" cannot patch resource'];
  const { get } = await start(t, (_, response) => {
    const message = `endpointslices.discovery.k8s.io "cache-replicas" is forbidden: ${reasons.shift()}`;
    response.writeHead(403).end(JSON.stringify({ message }));
  });

  await assert.rejects(get, { hint: /create on endpointslices\/restricted/ });
  await assert.rejects(get, { hint: /^Restore the coordinators' Role/ });
});

test("the next request waits for Retry-After", async (t) => {
  let requests = 0;
  const { get, clock } = await start(t, (request, response) =>
    requests++ > 0
      ? echoToken(request, response)
      : response.writeHead(429, { "retry-after": "7" }).end("Slow down"),
  );
  await assert.rejects(get, { status: 429, message: /Too Many Requests/ });
  const sleep = t.mock.method(clock, "sleep", async () => undefined);

  await get();

  assert.deepEqual(
    sleep.mock.calls.map((call) => call.arguments[0]),
    [7_000],
  );
});

test("a response that hangs or is no object fails, and the next request works", async (t) => {
  const responses = [
    () => undefined,
    (_, response) => response.write("{"),
    (_, response) => response.end("<html>"),
    echoToken,
  ];
  const { get, clock } = await start(t, (request, response) => responses.shift()(request, response));

  for (const remaining of [3, 2]) {
    const failed = assert.rejects(get, /no response within 5 s/);
    await until(() => responses.length === remaining, "the request");
    await clock.advance(6_000);
    await failed;
  }
  await assert.rejects(get, /did not return a Kubernetes object/);
  assert.deepEqual(await get(), { token: "Bearer first" });
});
