/** Servers that clusterduck runs on a host of systemd's outlive the agent: its restart, its death and its upgrade. */
import assert from "node:assert/strict";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { debianHostProblem, debianPackage, startDebianHost } from "../support/debian-host.js";
import { until } from "../support/until.js";

const SERVER =
  "[/usr/lib/clusterduck/clusterduck, /usr/lib/clusterduck/examples/first-run/web-server.mjs, '{port}']";
const CHECKS = "health_checks: [{ type: http, url: /health, every: 500ms }]";
const CONFIG = `
clusters:
  pooled: { type: http, ${CHECKS}, min_active_nodes: 1, pool: { start: pooled } }
  kept: { type: http, ${CHECKS} }
agent:
  commands:
    pooled: { command: ${SERVER}, ports: 7000-7009 }
    kept: { command: ${SERVER}, ports: 7010-7019 }
`;

const problem = debianHostProblem();

test("servers go on while their agent is restarted, killed and upgraded, and end when they are told to", async (t) => {
  if (problem !== null) return t.skip(problem);
  const { root, run } = await startDebianHost(t);
  copyFileSync(debianPackage(), join(root, "opt", "clusterduck.deb"));
  run("dpkg -i /opt/clusterduck.deb");
  writeFileSync(join(root, "etc/clusterduck/clusterduck.yaml"), CONFIG);
  const unit = "/usr/lib/systemd/system/duck-server@.service";
  assert.equal(run(`ls ${unit}`), `${unit}\n`);
  run("systemctl enable --now duck-coordinator duck-agent");
  run("systemctl enable --now duck-server@kept");

  const nodes = (): string => run("duckctl nodes list -o name --state healthy 2>&1 || true");
  const both = "kept/127.0.0.1:7010\npooled/127.0.0.1:7000\n";
  await until(
    () => nodes() === both,
    () => `both are nodes: ${nodes()}${run("duckctl nodes list 2>&1; journalctl --no-pager | tail -n 40")}`,
  );
  const servers = (): string => run("grep -l 'web-server[.]mjs' /proc/[0-9]*/cmdline 2> /dev/null || true");
  const agent = (): string => run("systemctl show --value --property MainPID duck-agent");
  const before = servers();
  assert.equal(before.trim().split("\n").length, 2, before);

  for (const upset of [
    "systemctl restart duck-agent",
    "systemctl kill --signal SIGKILL --kill-who main duck-agent",
    "dpkg -i /opt/clusterduck.deb",
  ]) {
    const former = agent();
    run(upset);
    await until(
      () => agent() !== former && run("systemctl is-active duck-agent || true") === "active\n",
      upset,
    );
    await until(
      () => run("duck-agent status 2>&1 || true").match(/serving +yes/g)?.length === 2,
      () => `${upset}: ${run("duck-agent status 2>&1 || true")}`,
    );
    assert.deepEqual([servers(), nodes()], [before, both], upset);
  }
  assert.doesNotMatch(run("duckctl events --type state"), /→ (down|unknown)/);

  run("systemctl stop duck-server@kept");
  assert.equal(servers().trim().split("\n").length, 1);
  assert.equal(nodes(), "pooled/127.0.0.1:7000\n");
});
