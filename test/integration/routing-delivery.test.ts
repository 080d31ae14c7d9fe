/** Routes that a real coordinator delivers to each proxy, and changes to the routed clusters. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { connect } from "node:tls";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { createAuthority } from "../support/certificates.js";
import { send } from "../support/conformance/client.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

for (const [kind, { program, balancer, file, start }] of Object.entries(SERVED_PROXIES)) {
  longTest(`${kind}: routes and certificates are delivered, and a routed node can be drained`, async (t) => {
    needProgram(program);
    const [shop, first, second] = [await startWebServer(), await startWebServer(), await startWebServer()];
    for (const server of [shop, first, second]) atEnd(t, () => server.stop());
    const authority = createAuthority();
    atEnd(t, () => authority.remove());
    const folder = await temporaryFolder(t);
    for (const name of ["a.test", "b.test"]) {
      const { cert, key } = authority.issue([`DNS:${name}`]);
      await writeFile(join(folder, name), cert + key);
    }
    const [port, directPort] = [await freePort(), await freePort()];
    const settings = [balancer.replace("PORT", String(await freePort())), ...(file === "" ? [] : [file])];
    const tier = await startTestTier({
      yaml: `
clusters:
  shop: {type: http, pass_without_checks: true, nodes: ["${shop.addr}"]}
  api: {type: http, pass_without_checks: true, nodes: ["${first.addr}", "${second.addr}"]}
balancers:
  edge: {${settings.join(", ")}, frontends: {
    direct: {bind: "127.0.0.1:${directPort}", cluster: shop},
    sites: {
      bind: "127.0.0.1:${port}",
      certificates: [{file: ${folder}/a.test, hosts: a.test}, {file: ${folder}/b.test, hosts: b.test}],
      routes: [{host: a.test, cluster: shop}, {host: a.test, path: /api, cluster: api}]}}}
`,
    });
    atEnd(t, () => tier.stop());
    if (file !== "") await tier.eventually(["balancers", "list"], ({ out }) => / failed /.test(out));
    const proxy = await start(tier);
    atEnd(t, () => proxy.stop());
    await tier.eventually(["balancers", "list"], ({ out }) => / in sync /.test(out));
    const get = (path: string, host = "A.test:1") => send(port, { isTls: true, path, headers: { host } });
    await until(async () => (await get("/").catch(() => null))?.status === 200, "the route works");

    assert.equal((await get("/apix")).body, String(shop.port));
    assert.equal((await get("/", "b.test")).status, 404);
    await until(
      async () => (await send(directPort).catch(() => null))?.body === String(shop.port),
      "the other frontend works",
    );
    const socket = connect({ host: "127.0.0.1", port, servername: "b.test", ca: authority.ca });
    await once(socket, "secureConnect");
    socket.destroy();

    await succeed(tier, "nodes", "drain", "api", first.addr, "--yes");
    await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");

    await until(async () => {
      const responses = await Promise.all([1, 2, 3, 4].map((id) => get(`/api/${id}`).catch(() => null)));
      return responses.every((response) => response?.body === String(second.port));
    }, "only the other node gets requests");
    if (kind === "haproxy") assert.match(await succeed(tier, "balancers", "get", "edge"), /runtime API/);

    const shown = join(folder, "shown.yaml");
    const before = await succeed(tier, "config", "show");
    await writeFile(shown, before);
    await succeed(tier, "config", "apply", shown, "--yes");
    assert.match(before, /path: \/api/);
    assert.equal(await succeed(tier, "config", "show"), before);
  });
}
