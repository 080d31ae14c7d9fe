/** Generated names do not collide with each other or with the user's, in the real proxies. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { get } from "node:http";
import type { IncomingMessage } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { TestContext } from "node:test";

import { validateStagedFile } from "../../agent/appliers/nginx/validate.js";
import type { BalancerConfig } from "../../common/config/schema/balancers/balancer.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startEnvoy } from "../support/envoy.js";
import { envoyConfig } from "../support/envoy-golden.js";
import { freePort } from "../support/free-port.js";
import { clusterSlice, haproxyConfig, nodeSlice, viewOf } from "../support/haproxy-views.js";
import { needProgram } from "../support/needs.js";
import { nginxConfig } from "../support/nginx-golden.js";
import { temporaryPaths } from "../support/nginx.js";
import { startRendered, renderedText, writeNginxFile } from "../support/rendered-proxy.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

/** One cluster for each name, with a web server that answers `answer`, and a free port for its frontend. */
async function sitesOf(t: TestContext, names: readonly string[]) {
  return Promise.all(
    names.map(async (name) => {
      const web = await startWebServer();
      atEnd(t, () => web.stop());
      const cluster = clusterSlice([nodeSlice(web.addr)], { name });
      return { name, cluster, addr: web.addr, answer: String(web.port), port: await freePort() };
    }),
  );
}

async function request(
  port: number,
  headers: Readonly<Record<string, string>> = {},
  method = "GET",
): Promise<string> {
  const sent = get({ host: "127.0.0.1", port, headers, method, agent: false });
  const [response] = (await once(sent, "response")) as [IncomingMessage];
  return text(response);
}

const AWKWARD = [
  "web",
  "Web",
  "web-2",
  "web-in",
  "web.",
  "123",
  "127.0.0.1",
  "localhost",
  "unix",
  "from",
  "MASTER",
  "GLOBAL",
  "_",
];

for (const configOf of [haproxyConfig, nginxConfig, envoyConfig]) {
  for (const protocol of ["http", "tcp"] as const) {
    longTest(
      `${configOf().type} routes ${protocol} to the right one of clusters with similar or special names`,
      async (t) => {
        const sites = await sitesOf(t, AWKWARD);
        const frontends = Object.fromEntries(
          sites.map(({ name, port }) => [name, { bind: [`127.0.0.1:${port}`], options: [] }]),
        );

        await startRendered(
          t,
          viewOf(
            configOf({ frontends, protocol }),
            sites.map(({ cluster }) => cluster),
          ),
        );

        for (const { name, port, answer } of sites) assert.equal(await request(port), answer, name);
      },
    );
  }
}

longTest("an HAProxy frontend is renamed only if another section has its name", () => {
  const names = ["web", "web-in", "stats", "api"];
  const frontends = Object.fromEntries(
    names.map((name, at) => [name, { bind: [`:${at + 1}`], options: [] }]),
  );
  const clusters = names.map((name) => clusterSlice([nodeSlice("127.0.0.1:1")], { name }));
  const view = viewOf(haproxyConfig({ frontends, defaultsOptions: ["listen stats-in"] }), clusters);

  assert.deepEqual(renderedText(view).match(/(?<=^frontend ).*/gm), [
    "web-in-2",
    "web-in-in",
    "stats-in-2",
    "api-in",
  ]);
  assert.match(renderedText({ ...view, hasLegacySettings: true }), /^frontend web-in$/m);
});

longTest(
  "nginx keeps the user's zones, upstreams, variables and named locations apart from the generated ones",
  async (t) => {
    const [site] = await sitesOf(t, ["web"]);
    assert.ok(site !== undefined);
    const changes: Partial<BalancerConfig> = {
      defaultsOptions: [
        "map_hash_bucket_size 128;",
        "limit_req_zone $binary_remote_addr zone=web:1m rate=100r/s;",
        "limit_conn_zone $binary_remote_addr zone=web-2:1m;",
        "upstream web { server 127.0.0.1:1; }",
        "map $host $duck_once { default mine; }",
      ],
      frontends: {
        web: {
          bind: [`127.0.0.1:${site.port}`],
          options: ["location @once { return 200 $duck_once; }", "location /mine { try_files /none @once; }"],
        },
      },
    };

    await startRendered(t, viewOf(nginxConfig(changes), [site.cluster]));

    assert.deepEqual(
      [await request(site.port), await request(site.port, {}, "PUT")],
      [site.answer, site.answer],
    );
    assert.equal(await (await fetch(`http://127.0.0.1:${site.port}/mine`)).text(), "mine");
  },
);

longTest(
  "the zones of nginx include files do not collide with the user's, or between http and stream",
  async (t) => {
    const folder = await temporaryFolder(t);
    const included = (protocol: "http" | "tcp"): string =>
      renderedText(
        viewOf(nginxConfig({ mode: "include", protocol }), [clusterSlice([nodeSlice("127.0.0.1:1")])]),
      );
    const path = join(folder, "nginx.conf");
    await writeFile(
      path,
      `include /etc/nginx/modules-enabled/*.conf; pid ${folder}/pid;
events {}
http { access_log off; ${temporaryPaths(folder)} limit_conn_zone $host zone=web:1m;\n${included("http")}}
stream {\n${included("tcp")}}`,
    );

    await assertNginxAccepts(t, path);
  },
);

longTest(
  "nginx frontends share an address by server name, and the one without a name gets the other requests",
  async (t) => {
    const sites = await sitesOf(t, ["shop", "long", "rest"]);
    const port = await freePort();
    const hosts = ["shop.test", `${"long-name.".repeat(24)}test`, "unknown.test"];
    const frontends = Object.fromEntries(
      sites.map(({ name }, at) => [
        name,
        { bind: [`127.0.0.1:${port}`], options: name === "rest" ? [] : [`server_name ${hosts[at]};`] },
      ]),
    );

    await startRendered(
      t,
      viewOf(
        nginxConfig({ frontends }),
        sites.map(({ cluster }) => cluster),
      ),
    );

    assert.deepEqual(
      await Promise.all(hosts.map((host) => request(port, { host }))),
      sites.map(({ answer }) => answer),
    );
  },
);

longTest("nginx accepts two frontends on the IPv6 wildcard", async (t) => {
  const names = ["shop", "blog"];
  const bind = [`[::]:${await freePort()}`];
  const frontends = Object.fromEntries(
    names.map((name) => [name, { bind, options: [`server_name ${name};`] }]),
  );
  const clusters = names.map((name) => clusterSlice([nodeSlice("127.0.0.1:1")], { name }));

  const { file } = await writeNginxFile(
    await temporaryFolder(t),
    viewOf(nginxConfig({ frontends }), clusters),
  );

  await assertNginxAccepts(t, file);
});

async function assertNginxAccepts(t: TestContext, path: string): Promise<void> {
  needProgram("nginx");
  const target = { program: "nginx", path, extraFiles: [], reload: { kind: "none" } } as const;
  assert.deepEqual(await validateStagedFile(target, path, t.signal), { kind: "valid", warnings: [] });
}

function envoyYaml(sites: Awaited<ReturnType<typeof sitesOf>>, settings: object): string {
  const byName = (value: (site: (typeof sites)[number]) => object): object =>
    Object.fromEntries(sites.map((site) => [site.name, value(site)]));
  const edge = {
    type: "envoy",
    clusters: sites.map(({ name }) => name),
    frontends: byName(({ port }) => ({ bind: `127.0.0.1:${port}` })),
    ...settings,
  };
  const clusters = byName(({ addr }) => ({ type: "http", nodes: [addr], pass_without_checks: true }));
  return `clusters: ${JSON.stringify(clusters)}\nbalancers: ${JSON.stringify({ edge })}`;
}

longTest("a cluster named like the bootstrap file's own is reached over xDS", async (t) => {
  const sites = await sitesOf(t, ["clusterduck"]);
  const tier = await startTestTier({ yaml: envoyYaml(sites, {}) });
  atEnd(t, () => tier.stop());
  await tier.eventually(["balancers", "list"], ({ out }) => out.includes("edge"));
  const file = join(tier.folder, "bootstrap.yaml");
  await writeFile(file, await succeed(tier, "balancers", "bootstrap", "edge"));

  const envoy = await startEnvoy({ file });
  atEnd(t, () => envoy.stop());

  for (const { port, answer } of sites)
    await until(async () => (await request(port).catch(() => "")) === answer, "the node's response");
});

longTest(
  "Envoy's file mode gets in sync with names that collide in its statistics or are too long for a file name",
  async (t) => {
    const sites = await sitesOf(t, ["a:b", "a_b", "a_b.", `a${":".repeat(99)}`]);
    const admin = `127.0.0.1:${await freePort()}`;
    const tier = await startTestTier({
      yaml: envoyYaml(sites, { mode: "file", path: "FOLDER/envoy.yaml", admin }),
    });
    atEnd(t, () => tier.stop());
    await tier.eventually(["balancers", "list", "edge"], ({ out }) => /Cannot reach Envoy's admin/.test(out));

    const envoy = await startEnvoy({ file: join(tier.folder, "envoy.yaml"), admin });
    atEnd(t, () => envoy.stop());

    await succeed(tier, "wait", "balancers", "edge", "--timeout", "1m");
    for (const { name, port, answer } of sites) assert.equal(await request(port), answer, name);
  },
);
