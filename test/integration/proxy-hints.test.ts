/** Render errors, and the faults of proxies and their files, from their appearance through their hints to a clean status. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFile, rename, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:net";
import { join } from "node:path";
import { describe } from "node:test";
import type { TestContext } from "node:test";
import { rootCertificates } from "node:tls";

import { queryHaproxy } from "../../agent/appliers/haproxy/cli.js";
import { parseDuration } from "../../common/text/duration.js";
import { atEnd, temporaryFolder } from "../support/at-end.js";
import { startCoordinatorTier } from "../support/coordinator-tier.js";
import { runDuckctl, succeed } from "../support/duckctl.js";
import { longTest } from "../support/effort.js";
import { startEnvoy } from "../support/envoy.js";
import { followHint, problemAppears, problemClears } from "../support/follow-hint.js";
import type { ShownProblem } from "../support/follow-hint.js";
import { freePort } from "../support/free-port.js";
import { fetchText } from "../support/haproxy-fixture.js";
import { needProgram } from "../support/needs.js";
import { startProblemTier } from "../support/problem-tier.js";
import { SERVED_PROXIES } from "../support/served-proxies.js";
import { shiftedClock } from "../support/shifted-clock.js";
import { replaceSystemFile } from "../support/system-files.js";
import { startTestAgent } from "../support/test-agent.js";
import { until } from "../support/until.js";
import { startWebServer } from "../support/web-server.js";

const UNCHECKED = "type: http, pass_without_checks: true";
const LIST = "type: template, path: FOLDER/list, reload: none, clusters: [web]";

/** A configuration that cannot be rendered, and the edit (for sed) that corrects it. */
const RENDER_ERRORS = {
  "a template that fails": [
    `clusters: {web: {${UNCHECKED}, nodes: ["127.0.0.1:1"]}}\nbalancers: {edge: {${LIST}, template: "{{ nodez }}"}}`,
    "s/nodez/balancer/",
  ],
  "a template that fails, and may be empty": [
    `clusters: {web: {${UNCHECKED}}}\nbalancers: {edge: {${LIST}, may_be_empty: true, template: "{{ nodez }}"}}`,
    "s/nodez/balancer/",
  ],
  "a cluster name that nginx cannot use": [
    `clusters: {"a:b": {${UNCHECKED}, nodes: ["127.0.0.1:1"]}}\nbalancers: {edge: {type: nginx, mode: include, path: FOLDER/list, reload: none, clusters: ["a:b"]}}`,
    "s/a:b/ab/g",
  ],
} as const;

// These tests mostly wait for timers.
void describe("proxy hints", { concurrency: true }, () => {
  for (const [name, [yaml, edit]] of Object.entries(RENDER_ERRORS))
    longTest(`a render error is corrected in the editor: ${name}`, async (t) => {
      const { coordinator, ...tier } = await startProblemTier(t, yaml);
      const env = {
        DUCK_SERVER: coordinator.grpcAddress,
        PATH: process.env["PATH"],
        EDITOR: `sed -i ${edit}`,
      };
      const duckctl = (...args: readonly string[]) => runDuckctl(args, { env, prompt: async () => "yes" });

      await followHint({ duckctl }, /Cannot render the configuration/);

      await problemClears(tier);
    });

  longTest("a load balancer whose labels match no agent, and whose agent stops or is slow", async (t) => {
    const yaml = (
      site: string,
      text = "one",
    ): string => `clusters: {web: {${UNCHECKED}, nodes: ["127.0.0.1:1"]}}
balancers: {edge: {type: template, deliver: agents, agents: {site: ${site}}, clusters: [web], template: ${text}}}`;
    const tier = await startProblemTier(t, yaml("west"));
    const [path, hold] = [join(tier.folder, "list"), join(tier.folder, "hold")];
    const reload = `{command: "while test -e ${hold}; do sleep 0.1; done"}`;
    const agent = `agent: {id: lb, labels: {site: east}, proxies: {edge: {type: template, path: ${path}, reload: ${reload}}}}`;
    const stopAgent = startTestAgent(t, tier, agent);

    assert.match((await problemAppears(tier, /none has the labels/)).hint, /change the labels/);
    await tier.apply(yaml("east"));
    await succeed(tier, "wait", "balancers", "--timeout", "1m");
    await problemClears(tier);

    await stopAgent();
    assert.match((await problemAppears(tier, /at lb: unreachable/)).hint, /^Start the agent/);
    startTestAgent(t, tier, agent);
    await problemClears(tier);

    await writeFile(hold, "");
    await tier.apply(yaml("east", "two"));
    await followHint(tier, /at lb: behind: the proxy has not confirmed/, { before: () => rm(hold) });
    await problemClears(tier);
    assert.equal(await readFile(path, "utf8"), "two");
  });

  longTest("a template that drops privileges: both choices end the fault", async (t) => {
    const yaml = (balancers: string): string =>
      `clusters: {web: {${UNCHECKED}, nodes: ["127.0.0.1:1"]}}\nbalancers: {${balancers}}`;
    const withText = (text: string): string => yaml(`edge: {${LIST}, template: "${text}"}`);
    const tier = await startProblemTier(t, yaml(""));
    await writeFile(join(tier.folder, "list"), "user proxy\n");
    await tier.apply(withText("text"));

    await followHint(tier, /lacks user of the original/, {
      before: () => tier.apply(withText("user proxy")),
    });
    await tier.apply(withText("text"));
    await followHint(tier, /lacks user of the original/, {
      before: ({ message }) => rename(/move "(.*)" away/.exec(message)?.[1] ?? "", join(tier.folder, "away")),
    });
    await problemClears(tier);
  });

  longTest("Envoy with files: not started, and stopped", async (t) => {
    needProgram("envoy");
    const { balancer, file } = SERVED_PROXIES["envoy with files"];
    const { tier, port, web } = await startEdge(
      t,
      `${balancer.replace("PORT", String(await freePort()))}, ${file}`,
    );
    let envoy: Awaited<ReturnType<typeof startEnvoy>> | undefined;
    atEnd(t, () => envoy?.stop());
    const before = async ({ message }: ShownProblem): Promise<void> => {
      envoy = await startEnvoy({ file: /"envoy -c (.*?)"/.exec(message)?.[1] ?? assert.fail(message) });
      await until(() => fetchText(port).catch(() => null), "Envoy has started");
    };

    await followHint(tier, /at local: failed/, { before });
    await problemClears(tier);
    assert.equal(await fetchText(port), String(web.port));

    await envoy?.stop();
    await problemAppears(tier, /at local: (drifted|failed): .*Cannot reach Envoy/);
    await followHint(tier, /at local: failed: .*Cannot reach Envoy/, { before });
    await problemClears(tier);
    assert.equal(await fetchText(port), String(web.port));
  });

  longTest("Envoy with files: a node that fails Envoy's own check", async (t) => {
    needProgram("envoy");
    const { balancer, file, start } = SERVED_PROXIES["envoy with files"];
    const keys = `${balancer.replace("PORT", String(await freePort()))}, ${file}, check: true`;
    const { tier, port, web } = await startEdge(t, keys);
    await web.stop();
    await problemAppears(tier, /at local: failed/);
    const envoy = await start(tier);
    atEnd(t, () => envoy.stop());

    await problemAppears(tier, new RegExp(`The proxy gets no response from .*${web.addr}`));
    const again = await startWebServer(web.port);
    atEnd(t, () => again.stop());

    await problemClears(tier);
    assert.equal(await fetchText(port), String(web.port));
  });

  longTest("an Envoy that stays away is forgotten after the time in its hint", async (t) => {
    needProgram("envoy");
    const clock = shiftedClock(join(await temporaryFolder(t), "clock"));
    const tier = await startCoordinatorTier(t, {
      size: 1,
      yaml: `clusters: {web: {${UNCHECKED}, nodes: ["127.0.0.1:1"]}}
balancers: {edge: {type: envoy, clusters: [web], frontends: {web: {bind: "127.0.0.1:${await freePort()}"}}}}`,
      env: () => ({ ...process.env, ...clock.env }),
    });
    await tier.settled();
    const envoy = await SERVED_PROXIES.envoy.start(tier);
    atEnd(t, () => envoy.stop());
    await succeed(tier, "wait", "balancers", "--timeout", "1m");
    await envoy.stop();
    const { hint } = await problemAppears(tier, /unreachable/);
    const afterMs = parseDuration(/forgotten after (.*)$/.exec(hint)?.[1] ?? "");

    await clock.set(tier.of("c1").program(), afterMs - 120_000);
    await problemAppears(tier, /unreachable/);
    await clock.set(tier.of("c1").program(), afterMs);

    await problemClears(tier, /unreachable/);
    await problemAppears(tier, /No Envoy has connected/);
  });

  for (const state of ["down", "drain"])
    longTest(`HAProxy: a server that its agent check keeps out with ${state}`, async (t) => {
      needProgram("haproxy");
      let reply: string = state;
      const agentPort = await freePort();
      const agent = createServer((socket) => socket.on("error", () => undefined).end(`${reply}\n`));
      await once(agent.listen(agentPort, "127.0.0.1"), "listening");
      atEnd(t, () => void agent.close());
      const { balancer, file, start } = SERVED_PROXIES.haproxy;
      const options = `options: ["default-server agent-check agent-port ${agentPort} agent-inter 200ms"]`;
      const { tier, port, web } = await startEdge(t, `${balancer}, ${file}, ${options}`);
      await problemAppears(tier, /at local: failed/);
      const haproxy = await start(tier);
      atEnd(t, () => haproxy.stop());

      await followHint(tier, new RegExp(`HAProxy sends no traffic to .*the agent check reports ${state}`), {
        before: () => (reply = "up"),
      });

      await problemClears(tier);
      assert.equal(await fetchText(port), String(web.port));
    });

  longTest("HAProxy: a server that tracks one in maintenance", async (t) => {
    needProgram("haproxy");
    const { balancer, file, start } = SERVED_PROXIES.haproxy;
    const [port, web] = [await freePort(), await startWebServer()];
    atEnd(t, () => web.stop());
    const tier = await startProblemTier(
      t,
      `clusters:
  base: {${UNCHECKED}, nodes: [{addr: "${web.addr}", check: true}]}
  web: {${UNCHECKED}, nodes: [{addr: "${web.addr}", track: "base/${web.addr}"}]}
balancers: {edge: {${balancer}, ${file}, clusters: [base, web], frontends: {web: {bind: "127.0.0.1:${port}"}}}}`,
    );
    await problemAppears(tier, /at local: failed/);
    const haproxy = await start(tier);
    atEnd(t, () => haproxy.stop());
    await succeed(tier, "nodes", "disable", "base", web.addr, "--yes");

    await followHint(tier, /HAProxy sends no traffic to web.*the tracked server is in maintenance/, {
      before: () => succeed(tier, "nodes", "enable", "base", web.addr),
    });

    await problemClears(tier);
    assert.equal(await fetchText(port), String(web.port));
  });

  longTest("HAProxy: a server whose host name does not resolve", async (t) => {
    needProgram("haproxy");
    replaceSystemFile(t, "/etc/nsswitch.conf", "passwd: files\ngroup: files\nhosts: files\n");
    replaceSystemFile(t, "/etc/hosts", "127.0.0.1 localhost\n");
    const { balancer, file, start } = SERVED_PROXIES.haproxy;
    const { tier, port, apply } = await startEdge(t, `${balancer}, ${file}`);
    const named = await startWebServer();
    atEnd(t, () => named.stop());
    await problemAppears(tier, /at local: failed/);
    const haproxy = await start(tier);
    atEnd(t, () => haproxy.stop());
    await apply(`"web.test:${named.port}"`);

    await followHint(tier, /HAProxy sends no traffic to .*the host name does not resolve/, {
      before: () => replaceSystemFile(t, "/etc/hosts", "127.0.0.1 localhost web.test\n"),
    });

    await problemClears(tier);
    await until(async () => (await fetchText(port)) === String(named.port), "the server gets traffic");
  });

  longTest("HAProxy: a server that it rejects, and a reload by another program that fails", async (t) => {
    needProgram("haproxy");
    const { balancer, file, start } = SERVED_PROXIES.haproxy;
    const { tier, apply } = await startEdge(t, `${balancer}, ${file}`);
    await problemAppears(tier, /at local: failed/);
    const haproxy = await start(tier);
    atEnd(t, () => haproxy.stop());
    const ca = join(tier.folder, "ca.pem");
    const writeCa = () => writeFile(ca, rootCertificates[0] ?? "");

    await apply(`{addr: "127.0.0.1:1", ssl: true, ca_file: ${ca}}`);
    await followHint(tier, /is omitted because HAProxy rejected it/, { before: writeCa });
    await problemClears(tier);

    await writeFile(ca, "");
    await queryHaproxy(join(tier.folder, "m.sock"), "reload").catch(() => "");
    await problemAppears(tier, /cannot reload or restart with the files on disk/);
    await followHint(tier, /last reload failed.*see its log/, {
      before: () => {
        assert.match(haproxy.output(), /ALERT.*ca\.pem/);
        return writeCa();
      },
    });
    await problemClears(tier);
  });
});

/** Starts a web server, and a tier with the load balancer `edge` for it. `apply` adds another node. */
async function startEdge(t: TestContext, keys: string) {
  const [port, web] = [await freePort(), await startWebServer()];
  atEnd(t, () => web.stop());
  const yaml = (more: string): string => `clusters: {web: {${UNCHECKED}, nodes: ["${web.addr}", ${more}]}}
balancers: {edge: {${keys}, clusters: [web], frontends: {web: {bind: "127.0.0.1:${port}"}}}}`;
  const tier = await startProblemTier(t, yaml(""));
  return { port, web, tier, apply: (node: string) => tier.apply(yaml(node)) };
}
