/** The problems of load balancers, from their appearance, through their hints, to a clean status. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { describe } from "node:test";
import type { TestContext } from "node:test";

import { atEnd } from "../support/at-end.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { followHint, problemAppears, problemClears, runHint, shownProblems } from "../support/follow-hint.js";
import { startEnvoy } from "../support/envoy.js";
import { freePort } from "../support/free-port.js";
import { fetchText } from "../support/haproxy-fixture.js";
import { needProgram } from "../support/needs.js";
import { startProblemTier } from "../support/problem-tier.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { startTestAgent } from "../support/test-agent.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

longTest(
  "the hints lead from an empty load balancer through failures and rollbacks to a clean status",
  async (t) => {
    needProgram("haproxy");
    const [port, web] = [await freePort(), await startWebServer()];
    atEnd(t, () => web.stop());
    const yaml = (options = ""): string => `
clusters: {web: {type: http, health_checks: [{type: http, every: 100ms, timeout: 5s}]}}
balancers:
  edge: {type: haproxy, mode: file, clusters: [web], deliver: agents, frontends: {web: {bind: "127.0.0.1:${port}", options: [${options}]}}}`;
    const started = await startTestTier({ yaml: yaml() });
    atEnd(t, () => started.stop());
    const { folder } = started;
    const io = { env: { DUCK_SERVER: started.coordinator.grpcAddress }, prompt: async () => "y" };
    const tier = { ...started, duckctl: (...args: readonly string[]) => runDuckctl(args, io) };
    const apply = async (options: string): Promise<void> => {
      await writeFile(join(folder, "next.yaml"), yaml(options));
      await succeed(tier, "config", "apply", join(folder, "next.yaml"));
    };
    // The health command fails for one particular setting.
    const proxy = `path: ${folder}/haproxy.cfg, reload: {master: ${folder}/m.sock}, health: "! grep -q X-Bad ${folder}/haproxy.cfg"`;
    const agent = `agent: {id: lb, proxies: {edge: {type: haproxy, ${proxy}}}}`;

    await followHint(tier, /Cannot render the configuration/, { fill: { ADDRESS: web.addr } });
    await problemAppears(tier, /No agent manages this load balancer/);
    const stopAgent = startTestAgent(t, tier, agent);
    await followHint(tier, /at lb: failed: .*HAProxy is running.*result of the last attempt/, {
      before: async () => {
        const haproxy = await SERVED_PROXIES.haproxy.start(tier);
        atEnd(t, () => haproxy.stop());
      },
    });
    await problemClears(tier);
    assert.equal(await fetchText(port), String(web.port));

    await apply('"http-response set-header X-Good 1"');
    await succeed(tier, "wait", "balancers", "--timeout", "1m");
    await succeed(tier, "balancers", "rollback", "edge");
    await followHint(tier, /An operator rolled back/);
    await problemClears(tier);

    await succeed(tier, "balancers", "rollback", "edge");
    assert.match((await problemAppears(tier, /An operator rolled back/)).hint, /^Correct the configuration/);
    await apply('"http-response set-header X-Good 2"');
    await problemClears(tier);

    await apply('"http-response set-header X-Bad 0"');
    assert.match((await problemAppears(tier, /Rolled back to the previous/)).hint, /^Correct the settings/);
    await apply('"http-response set-header X-Good 3"');
    await problemClears(tier);

    await apply('"http-response set-header X-Bad 1"');
    await followHint(tier, /Rolled back to the previous settings/);
    await followHint(tier, /The proxy is unhealthy: health command/);
    await apply("");
    await problemClears(tier);

    await apply('"http-response set-header X-Bad 2"');
    await followHint(tier, /Rolled back to the previous settings/);
    await problemAppears(tier, /The proxy is unhealthy/);
    await stopAgent();
    await problemClears(tier, /The proxy is unhealthy/);
    await problemAppears(tier, /^agent lb: .*disconnected/);
    await followHint(tier, /at lb: unreachable: The agent is disconnected/);
  },
);

// These tests mostly wait for timers.
void describe("proxy problems", { concurrency: true }, () => {
  longTest("Envoy: not started, a port in use, and stopped", async (t) => {
    needProgram("envoy");
    const { tier, port, web } = await startEdge(t, "type: envoy");
    const file = join(tier.folder, "envoy.yaml");
    const start = async () => {
      const envoy = await startEnvoy({ file });
      atEnd(t, () => envoy.stop());
      return envoy;
    };
    const squatter = createServer().listen(port, "127.0.0.1");
    atEnd(t, () => void squatter.close());
    await once(squatter, "listening");

    const { hint } = await problemAppears(tier, /No Envoy has connected yet/);
    await writeFile(file, await runHint(tier, hint));
    const envoy = await start();
    await followHint(tier, /failed: .*already in use.*result of the last attempt/s, {
      before: () => once(squatter.close(), "close"),
    });
    await problemClears(tier);
    assert.equal(await fetchText(port), String(web.port));

    await envoy.stop();
    assert.match((await problemAppears(tier, /unreachable/)).hint, /^Start this Envoy/);
    await start();
    await problemClears(tier);
  });

  longTest("nginx: not started, and a node that it cannot use", async (t) => {
    needProgram("nginx");
    const { balancer, file, start } = SERVED_PROXIES.nginx;
    const { tier, port, web } = await startEdge(t, `${balancer}, ${file}`);

    await followHint(tier, /at local: failed: .*result of the last attempt/s, {
      before: async () => {
        const nginx = await start(tier);
        atEnd(t, () => nginx.stop());
      },
    });
    await problemClears(tier);
    assert.equal(await fetchText(port), String(web.port));

    const zoned = `[::ffff:127.0.0.1%lo]:${web.port}`;
    await succeed(tier, "nodes", "add", "web", zoned);
    await followHint(tier, /omits 1 node in rotation/, {
      after: (output) => {
        assert.match(output, /does not support IPv6 zones/);
        return succeed(tier, "nodes", "remove", "web", zoned);
      },
    });
    await problemClears(tier);
  });

  longTest("HAProxy: a hung proxy is reported until it is restarted", async (t) => {
    needProgram("haproxy");
    const { balancer, file, start } = SERVED_PROXIES.haproxy;
    const { tier, port, web } = await startEdge(t, `${balancer}, ${file}`);
    await problemAppears(tier, /at local: failed/);
    const haproxy = await start(tier);
    atEnd(t, () => haproxy.stop());
    await succeed(tier, "balancers", "reload", "edge");
    await problemClears(tier);

    process.kill(-haproxy.pid, "SIGSTOP");
    assert.match((await problemAppears(tier, /The proxy is not responding/)).hint, /restart it if it hangs/);
    // The error of an update must not hide the hang.
    await tier.duckctl("balancers", "reload", "edge", "--no-wait");
    assert.match((await problemAppears(tier, /m\.sock/)).message, /The proxy is not responding/);
    await haproxy.stop();
    const restarted = await start(tier);
    atEnd(t, () => restarted.stop());

    await problemClears(tier);
    assert.equal(await fetchText(port), String(web.port));
  });

  longTest("HAProxy: a stopped proxy is one problem, until it is started", async (t) => {
    needProgram("haproxy");
    const { balancer, file, start } = SERVED_PROXIES.haproxy;
    const { tier } = await startEdge(t, `${balancer}, ${file}, health: "test ! -e FOLDER/stopped"`);
    await problemAppears(tier, /at local: failed/);
    const haproxy = await start(tier);
    atEnd(t, () => haproxy.stop());
    await problemClears(tier);
    await tier.eventually(["balancers", "get", "edge", "-o", "json"], ({ out }) => /"traffic": \{/.test(out));

    await haproxy.stop();
    await writeFile(join(tier.folder, "stopped"), "");
    await tier.eventually(["balancers", "get", "edge", "-o", "json"], ({ out }) =>
      out.includes("health command"),
    );
    await tier.eventually(["status"], ({ out }) => out.includes("try: Start the proxy"));
    const shown = await shownProblems(tier);
    assert.equal(shown?.length, 1, JSON.stringify(shown));
    await rm(join(tier.folder, "stopped"));
    const restarted = await start(tier);
    atEnd(t, () => restarted.stop());

    await problemClears(tier);
  });

  longTest("HAProxy: a node in rotation that refuses the proxy is reported until it responds", async (t) => {
    needProgram("haproxy");
    const { balancer, file, start } = SERVED_PROXIES.haproxy;
    const { tier, port, web } = await startEdge(t, `${balancer}, ${file}`, "pass_without_checks: true");
    await problemAppears(tier, /at local: failed/);
    const haproxy = await start(tier);
    atEnd(t, () => haproxy.stop());
    await problemClears(tier);

    await web.stop();
    await assert.rejects(fetchText(port), /503/);
    await problemAppears(tier, /The proxy gets no response from/);
    const again = await startWebServer(web.port);
    atEnd(t, () => again.stop());

    await until(
      async () => (await fetchText(port)) === String(web.port) && (await shownProblems(tier))?.length === 0,
      "requests succeed, and the problem clears",
    );
  });

  longTest("a template's unknown property is reported until the template is corrected", async (t) => {
    const web = await startWebServer();
    atEnd(t, () => web.stop());
    const yaml = (property: string): string => `${webCluster(web.addr)}
balancers:
  list: {type: template, path: FOLDER/list, reload: none, clusters: [web], template: "{% for node in clusters.web.nodes %}{% if node.${property} %}at {{ node.addr }}{% endif %}{% endfor %}"}`;
    const tier = await startProblemTier(t, yaml("adress"));

    await followHint(tier, /a node has no property "adress"/, { after: () => tier.apply(yaml("addr")) });

    await problemClears(tier);
    assert.match(await succeed(tier, "balancers", "config", "list"), new RegExp(`at ${web.addr}`));
  });
});

function webCluster(
  addr: string,
  checks = "health_checks: [{type: http, every: 100ms, timeout: 5s}]",
): string {
  return `clusters: {web: {type: http, nodes: ["${addr}"], ${checks}}}`;
}

/** Starts a web server, and a tier with the load balancer `edge` for it. */
async function startEdge(t: TestContext, keys: string, checks?: string) {
  const [port, web] = [await freePort(), await startWebServer()];
  atEnd(t, () => web.stop());
  const edge = `{${keys}, clusters: [web], frontends: {web: {bind: "127.0.0.1:${port}"}}}`;
  return {
    port,
    web,
    tier: await startProblemTier(t, `${webCluster(web.addr, checks)}\nbalancers: {edge: ${edge}}`),
  };
}
