/** Every secret here contains "planted". The cluster "payroll" and its node 127.0.0.77 are outside the tokens' scope. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { JsonObject } from "@bufbuild/protobuf";

import { createGrpcClient } from "../../common/grpc/client.js";
import type { ControlMethod } from "../../common/grpc/control-methods.js";
import { ROUTES } from "../../coordinator/api/http/routes.js";
import { METHOD_TABLE } from "../../coordinator/api/method-table.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd } from "../support/at-end.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { callHttp, callRpc, readEventStream, recordRoutes } from "../support/every-endpoint.js";
import type { CallResult } from "../support/every-endpoint.js";
import { freePort } from "../support/free-port.js";
import { needProgram } from "../support/needs.js";
import { startTestAgent } from "../support/test-agent.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const ENV = { DB_PASSWORD: 'planted"login', EDGE_KEY: "planted-option", RACK: "rack-7" };
const SPARE = "127.0.0.5:1";

const configOf = (addr: string, version: string, more = ""): string => `
# password: planted-comment
notifications:
  hook: {via: url, url: "http://${addr}/planted-url", headers: {X-Any: planted-header}}
clusters:
  web:
    type: http
    pass_without_checks: true
    nodes:
      - addr: ${addr}
        rack: \${RACK}
        login: \${DB_PASSWORD}
        tags: "a,\${EDGE_KEY}"
        other: \${UNSET_TOKEN:-planted-default}
        password: planted-${version}
        auth: planted-auth
        link: "postgres://app:planted-link@db.test/app"
    triggers:
      - name: note
        on: [nodes]
        env: {API_TOKEN: planted-env, LOGIN: "\${DB_PASSWORD}", ANY: planted-unprinted}
        do:
          - {type: webhook, url: "http://${addr}/planted-hook", secret: whsec_plantedplantedplantedplanted0000}
          - {type: shell, commands: ['true redis-cli -a planted-argument; echo "$API_TOKEN $LOGIN $HEADLINE"; exit 3']}
  cache:
    type: redis
    health_checks: [{type: basic, password: planted-redis}, {type: tcp, send: "AUTH planted-send"}]
  payroll:
    type: http
    nodes: [{addr: "127.0.0.77:1", weight: 999}]
    health_checks: [{type: http, fall: 1, url: "/?token=planted-query", headers: {Authorization: Bearer planted-bearer}}]
    triggers: [{name: payroll-note, on: [nodes], do: {type: shell, commands: ["false"]}}]
    balancers: [{type: haproxy, deliver: agents}]
  ${more}
balancers:
  edge:
    type: haproxy
    clusters: [web, payroll]
    mode: file
    path: FOLDER/edge.cfg
    reload: none
    frontends: {web: {bind: "127.0.0.1:2"}, payroll: {bind: "127.0.0.1:3"}}
    options: ["stats auth admin:planted-stats", "\${EDGE_KEY} is refused"]
  list:
    type: template
    clusters: [web]
    path: FOLDER/list
    reload: none
    check: 'cat $FILE; false'
    template: "{% for node in cluster.nodes %}{% for each in node.attributes %}{{ each[1] | json }}\\n{% endfor %}{% endfor %}requirepass planted-template"
`;

const CALLERS = {
  guest: null,
  viewer: ["--role", "viewer"],
  operator: ["--role", "operator"],
  admin: ["--role", "admin"],
  "scoped-viewer": ["--role", "viewer", "--cluster", "web", "--cluster", "gone"],
  "scoped-operator": ["--role", "operator", "--cluster", "web", "--cluster", "gone"],
  "scoped-admin": ["--role", "admin", "--cluster", "web", "--cluster", "gone"],
};

longTest(
  "only admins get credentials, and scoped tokens get no other cluster, from any route or method",
  async (t) => {
    needProgram("haproxy");
    const { tier, routes, callers, addr, consul } = await plant(t);
    const http = tier.coordinator.httpAddress ?? assert.fail();
    const leaks = new Set<string>();
    const succeeded = new Set<string>();
    let readByAdmin = "";
    const inspect = (caller: string, what: string, { isOk, text }: CallResult): void => {
      if (isOk) succeeded.add(what);
      if (caller === "admin") readByAdmin += text;
      const secret = caller.endsWith("admin") ? -1 : text.indexOf("planted");
      // Metrics ignore tokens: they are for local users, and for certificates that cover all clusters.
      const other =
        caller.startsWith("scoped") && what !== "GET /metrics" ? text.search(/payroll|127\.0\.0\.77/) : -1;
      for (const at of [secret, other])
        if (at >= 0) leaks.add(`${caller}, ${what}: ${text.slice(Math.max(0, at - 90), at + 40)}`);
    };
    const files = { config: true, withConfig: true };
    const reads: JsonObject[] = [
      files,
      { ...files, cluster: "web", name: "web", addr, trigger: "unknown" },
      { ...files, cluster: "gone", name: "list", addr },
      { ...files, cluster: "cache", name: "edge" },
      { name: "gone", trigger: "unknown" },
    ];
    const change = { cluster: "web", addr: SPARE, trigger: "note", name: "list", id: "a1", intent: "drain" };
    const changes: JsonObject[] = [
      { ...change, isDryRun: true },
      { ...change, isTest: true },
      { ...change, cluster: "gone" },
    ];
    const isRead = (name: string): boolean => METHOD_TABLE[name as ControlMethod].audit === "none";

    for (const { name, headers } of callers) {
      for (const [path, end] of [
        ["events?since=0", /event: status/],
        ["log", /trigger/],
      ] as const)
        inspect(name, path, {
          isOk: true,
          text: await readEventStream(`http://${http}/api/v1/${path}`, headers, end),
        });
    }
    for (const path of [
      "agent/self",
      "catalog/nodes",
      "catalog/services",
      "catalog/service/web",
      "health/service/web",
      "health/checks/web",
      "health/state/any",
    ])
      inspect("Consul client", path, { isOk: true, text: await consul(path) });
    for (const variants of [reads, changes])
      for (const values of variants)
        for (const { name, headers, calls } of callers) {
          // Operators alone try the later variants, because they can read all that lower roles can.
          const isForAll = variants.indexOf(values) < (variants === reads ? 3 : 1);
          if (!isForAll && !name.endsWith("operator")) continue;
          if (variants === changes) await tier.duckctl("nodes", "add", "web", SPARE, "token=planted-api");
          for (const method of ControlService.methods.filter(
            ({ localName }) => isRead(localName) === (variants === reads),
          ))
            inspect(name, method.localName, await callRpc(calls, method, values));
          for (const route of routes.filter(({ verb }) => (verb === "GET") === (variants === reads)))
            inspect(name, `${route.verb} ${route.url}`, await callHttp(http, route, headers, values));
        }

    assert.deepEqual([...leaks], []);
    assert.ok(routes.length > ROUTES.length);
    const allReads = [
      ...routes.filter(({ verb }) => verb === "GET").map(({ url }) => `GET ${url}`),
      ...Object.keys(METHOD_TABLE).filter(isRead),
    ];
    assert.deepEqual(
      allReads.filter((what) => !succeeded.has(what)),
      [],
      "add parameters for these to `reads`",
    );
    for (const secret of ["stats", "option", "env", "agent", "api", "default", "template", "old"])
      assert.ok(readByAdmin.includes(`planted-${secret}`), secret);
    for (const { name, token } of callers.filter((each) => /^(viewer|operator|admin)$/.test(each.name))) {
      const { out } = await runDuckctl(["-s", tier.coordinator.grpcAddress, "balancers", "config", "edge"], {
        env: { DUCK_TOKEN: token },
      });
      assert.match(
        out,
        name === "admin" ? /stats auth admin:planted-stats/ : /backend web[^]*stats auth \(secret\)/,
      );
    }
    assert.match(await consul("catalog/service/web"), /rack-7/);
  },
);

/** Starts a coordinator whose history has refused files, a failed trigger, a replaced password and a removed cluster. */
async function plant(t: TestContext) {
  const server = await startWebServer();
  atEnd(t, () => server.stop());
  const { addr } = server;
  const { started: tier, routes } = await recordRoutes(() =>
    startTestTier({
      yaml: configOf(addr, "old", "gone: {type: tcp}"),
      env: { ...ENV, PATH: process.env["PATH"] },
    }),
  );
  atEnd(t, () => tier.stop());
  const { grpcAddress } = tier.coordinator;
  const callers = [];
  for (const [name, flags] of Object.entries(CALLERS)) {
    const token = flags === null ? "" : (await succeed(tier, "access", "create", name, ...flags)).trim();
    // The client would otherwise use the Unix socket, where this process is an admin.
    const open = () => connect(Number(grpcAddress.split(":")[1]), "127.0.0.1");
    const client = createGrpcClient(ControlService, grpcAddress, { open, ...(token !== "" && { token }) });
    atEnd(t, () => client.close());
    callers.push({
      name,
      token,
      calls: client.call,
      headers: token === "" ? {} : { authorization: `Bearer ${token}` },
    });
  }
  const port = await freePort();
  startTestAgent(
    t,
    tier,
    `agent:
  id: a1
  dns: false
  http: false
  consul_api: ${port}
  labels: {token: planted-label}
  nodes:
    - {cluster: web, addr: "127.0.0.6:1", login: "\${AGENT_PASSWORD:-planted-agent}"}
    - {cluster: payroll, addr: "127.0.0.77:2"}`,
  );
  const consul = async (path: string): Promise<string> =>
    (await fetch(`http://127.0.0.1:${port}/v1/${path}`)).text();
  const shows = (text: string, ...args: string[]) =>
    tier.eventually([...args, "-o", "json"], ({ out }) => out.includes(text));
  await succeed(tier, "nodes", "add", "web", SPARE, "token=planted-api");
  await shows("planted-agent", "balancers", "config", "list");
  await shows("planted-option", "balancers", "list", "edge");
  await shows("planted-env", "triggers", "runs");
  await until(
    async () => (await consul("catalog/service/web")).includes("127.0.0.6"),
    "the agent has the catalog",
  );
  const file = join(tier.folder, "next.yaml");
  writeFileSync(file, configOf(addr, "new").replaceAll("FOLDER", tier.folder));
  await succeed(tier, "config", "apply", file, "--yes");
  await callers.find(({ name }) => name === "admin")?.calls.drainAgent({ id: "a1", isForced: true });
  return { tier, routes, callers, addr, consul };
}
