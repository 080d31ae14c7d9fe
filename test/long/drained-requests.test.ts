/** Requests that are open when their node is drained, through real proxies and from discovery clients. */
import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";

import { atEnd } from "../support/at-end.js";
import { askConsul } from "../support/consul-api.js";
import { succeed } from "../support/duckctl.js";
import { freeDnsPort, freePorts } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startNginx, temporaryPaths } from "../support/nginx.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestAgent } from "../support/test-agent.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

/** Each cluster is named after how its clients reach it. HAProxy also serves the last four. */
const CLUSTERS = ["nginx", "envoy", "template", "mixed", "direct", "consul", "dns", "api", "counted"];
/** Longer than the time for which nginx keeps requests after a reload, up to feature level 19. */
const REQUEST_MS = 11_000;

test("a drain keeps open requests, and ends early only if a proxy counts all of them", async (t) => {
  const { nginx, envoy, haproxy } = SERVED_PROXIES;
  for (const { program } of [nginx, envoy, haproxy]) needProgram(program);
  const [viaNginx, viaEnvoy, viaHaproxy, viaTemplate, viaMixed, viaStream, consul = 0, api, ...ports] =
    await freePorts(10);
  const dns = await freeDnsPort();
  const held: ServerResponse[] = [];
  for (const port of ports) {
    const server = createServer((_, response) => void held.push(response)).listen(port, "127.0.0.1");
    atEnd(t, () => server.close().closeAllConnections());
    await once(server, "listening");
  }
  const cluster = {
    type: "http",
    pass_without_checks: true,
    nodes: ports.map((port) => `127.0.0.1:${port}`),
  };
  const routes = CLUSTERS.slice(-4).map((name) => ({ host: `${name}.test`, cluster: name }));
  const clusters = {
    ...Object.fromEntries([...CLUSTERS, "included"].map((name) => [name, cluster])),
    stream: { ...cluster, type: "tcp" },
  };
  const template = `pid FOLDER/template.pid; error_log stderr; events {} worker_shutdown_timeout 5m;
http {
  access_log off; ${temporaryPaths("FOLDER")}
  upstream app { {% for node in cluster.nodes %} server {{ node.addr }} {% if node.place != "in" %} down {% endif %}; {% endfor %} }
  server { listen 127.0.0.1:${viaTemplate}; location / { proxy_pass http://app; } }
}`;
  const tier = await startTestTier({
    yaml: `
clusters: ${JSON.stringify(clusters)}
balancers:
  front: {${nginx.balancer}, ${nginx.file}, clusters: nginx, bind: "127.0.0.1:${viaNginx}"}
  edge: {${envoy.balancer}, clusters: envoy, bind: "127.0.0.1:${viaEnvoy}"}
  written: {type: template, clusters: template, template: ${JSON.stringify(template)}, path: FOLDER/template.conf, reload: {command: 'test ! -f FOLDER/template.pid || kill -HUP $(cat FOLDER/template.pid)'}}
  both: {${nginx.balancer}, ${nginx.file.replaceAll("nginx", "mixed")}, global: ["worker_shutdown_timeout 5m;"], clusters: [mixed, stream], frontends: {mixed: {bind: "127.0.0.1:${viaMixed}"}, stream: {bind: "127.0.0.1:${viaStream}"}}}
  own: {type: nginx, mode: include, clusters: included, path: FOLDER/part.conf, extra_files: [FOLDER/main.conf], reload: none}
  sites: {${haproxy.balancer}, ${haproxy.file}, global: [hard-stop-after 1s], frontends: {all: {bind: "127.0.0.1:${viaHaproxy}", routes: ${JSON.stringify(routes)}}}}
`,
  });
  atEnd(t, () => tier.stop());
  const listeners = `consul_api: "127.0.0.1:${consul}", http: "127.0.0.1:${api}", dns: "127.0.0.1:${dns}"`;
  const commands = `{deploy: {command: [sh, -c, 'touch "ran-$CLUSTER"'], cwd: ${tier.folder}}}`;
  startTestAgent(t, tier, `agent: {id: a1, ${listeners}, commands: ${commands}}`);
  const exists = (name: string): boolean => existsSync(join(tier.folder, name));
  await until(
    () => ["nginx.conf", "haproxy.cfg", "template.conf", "mixed.conf"].every(exists),
    "the files are written",
  );
  for (const proxy of [nginx, envoy, haproxy]) atEnd(t, (await proxy.start(tier)).stop);
  for (const path of ["template", "mixed"].map((name) => join(tier.folder, name))) {
    const server = await startNginx({ file: `${path}.conf`, pidFile: `${path}.pid` });
    atEnd(t, () => server.stop());
  }
  await succeed(tier, "wait", "balancers", "--timeout", "1m");
  const resolver = new Resolver();
  resolver.setServers([`127.0.0.1:${dns}`]);
  const poll = async (): Promise<void> => {
    await until(async () => (await askConsul(consul, "health/service/Consul")).status === 200, "the catalog");
    await (await fetch(`http://127.0.0.1:${api}/v1/clusters/api/nodes`)).text();
    // A drained host leaves no records.
    await resolver.resolveSrv("dns.service.duck").catch((thrown) => assert.match(String(thrown), /ENODATA/));
  };
  const restart = (name: string, timeout = "5m") => [
    "clusters",
    "restart",
    name,
    "--command",
    "deploy",
    "--drain-timeout",
    timeout,
    "--no-wait",
  ];

  await t.test("a short timeout in the user's own nginx.conf is named", async () => {
    writeFileSync(join(tier.folder, "main.conf"), "worker_shutdown_timeout 10s;\n");

    const { err } = await tier.eventually([...restart("included"), "--dry-run"], (result) =>
      result.err.includes("warning"),
    );

    assert.match(err, /"own" closes open connections 10s after a reload.*worker_shutdown_timeout/);
    await tier.eventually([...restart("counted"), "--dry-run"], (result) =>
      result.err.startsWith("Nothing was done"),
    );
  });

  await t.test("so is that of a template, and of an nginx that also serves TCP", async () => {
    const warningOf = async (name: string) => (await tier.duckctl(...restart(name, "6m"), "--dry-run")).err;

    assert.match(await warningOf("template"), /"written" closes .* 5m .*worker_shutdown_timeout .* of 6m$/m);
    assert.match(await warningOf("mixed"), /"both" closes .* a separate nginx$/m);
  });

  await t.test("a rolling restart", async () => {
    const requests = [viaNginx, viaEnvoy, viaTemplate, viaMixed].flatMap((port) =>
      Array.from({ length: 8 }, () =>
        fetch(`http://127.0.0.1:${port}`).then((reply) => reply.text(), String),
      ),
    );
    await until(() => held.length === requests.length, "the requests are open");
    await poll();

    for (const name of CLUSTERS) assert.equal((await tier.duckctl(...restart(name))).err, "");
    await succeed(tier, "restarts", "show", "counted", "--wait");
    await poll();
    await delay(REQUEST_MS);
    for (const response of held) response.end("done");

    assert.deepEqual(new Set(await Promise.all(requests)), new Set(["done"]));
    assert.deepEqual(
      CLUSTERS.filter((name) => exists(`ran-${name}`)),
      ["counted"],
    );
  });

  await t.test("a host drain", async () => {
    const drain = ["agents", "drain", "a1", "--force", "--within", "1ms", "--drain-timeout"];
    await until(async () => {
      await poll();
      const { err } = await tier.duckctl(...drain, "5m");
      const waiting = err.match(/^(nginx|envoy|template|consul|dns|api)\/.*: waiting 5m for requests/gm);
      return waiting?.length === 12 && /^counted\/.*: drained$/m.test(err);
    }, "only the uncounted nodes wait");

    await tier.eventually([...drain, "1s"], ({ code }) => code === 0);
  });
});
