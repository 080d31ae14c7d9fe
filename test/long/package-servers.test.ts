/** On a systemd host, supervised servers survive their agent's restart, crash and upgrade. */
import assert from "node:assert/strict";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { debianHostProblem, debianPackage, startDebianHost } from "../support/debian-host.js";
import { SAVING_SERVER } from "../support/saving-server.js";
import { until } from "../support/until.js";

const SERVER =
  "[/usr/lib/clusterduck/clusterduck, /usr/lib/clusterduck/examples/first-run/web-server.mjs, '{port}']";
const CHECKS = "health_checks: [{ type: http, url: /health, every: 500ms }]";
const CONFIG = `
clusters:
  pooled: { type: http, ${CHECKS}, min_active_nodes: 1, pool: { start: pooled } }
  kept: { type: http, ${CHECKS} }
  saving:
    type: tcp
    pass_without_checks: true
    triggers: [{ name: slow, on: [nodes], do: [{ type: shell, commands: [sh /opt/trigger.sh], timeout: 5m }] }]
coordinator: { trigger_stop_timeout: 2m }
agent:
  commands:
    pooled: { command: ${SERVER}, ports: 7000-7009 }
    kept: { command: ${SERVER}, ports: 7010-7019 }
    saving:
      command: [sh, -c, "/usr/lib/clusterduck/clusterduck /opt/server.cjs; true"]
      cwd: /opt
      ports: 7020-7029
      drain: 0s
      stop_timeout: 2m
`;

const STATE = "/var/lib/clusterduck/coordinator";
/** If the file `slow` exists, runs until the file `go` exists. */
const TRIGGER = `cd ${STATE}; [ -e slow ] || exit 0
echo started >> trigger.log; until [ -e go ]; do sleep 0.1; done; rm go slow; echo finished >> trigger.log`;

const problem = debianHostProblem();

test("servers keep running while their agent is restarted, killed and upgraded, and stop on request", async (t) => {
  if (problem !== null) return t.skip(problem);
  const { root, run } = await startDebianHost(t);
  copyFileSync(debianPackage(), join(root, "opt", "clusterduck.deb"));
  run("apt install -y /opt/clusterduck.deb");
  writeFileSync(join(root, "etc/clusterduck/clusterduck.yaml"), CONFIG);
  writeFileSync(join(root, "opt/server.cjs"), SAVING_SERVER);
  writeFileSync(join(root, "opt/trigger.sh"), TRIGGER, { mode: 0o644 });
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

  for (const disruption of [
    "systemctl restart duck-agent",
    "systemctl kill --signal SIGKILL --kill-who main duck-agent",
    "dpkg -i /opt/clusterduck.deb",
  ]) {
    const former = agent();
    run(disruption);
    await until(
      () => agent() !== former && run("systemctl is-active duck-agent || true") === "active\n",
      disruption,
    );
    await until(
      () => run("duck-agent status 2>&1 || true").match(/serving +yes/g)?.length === 2,
      () => `${disruption}: ${run("duck-agent status 2>&1 || true")}`,
    );
    assert.deepEqual([servers(), nodes()], [before, both], disruption);
  }
  assert.doesNotMatch(run("duckctl events --type state"), /→ (down|unknown)/);

  const mainPid = (name: string): string => run(`systemctl show --value --property MainPID ${name}`);
  const crash = async (name: string): Promise<void> => {
    const former = mainPid(name);
    run(`systemctl kill --signal SIGKILL --kill-who main ${name}`);
    await until(
      () => mainPid(name) !== former && run(`systemctl is-active ${name} || true`) === "active\n",
      `${name} is restarted`,
    );
  };
  await crash("duck-server@kept");
  assert.equal(servers(), before);

  run("systemctl stop duck-server@kept");
  assert.equal(servers().trim().split("\n").length, 1);
  assert.equal(nodes(), "pooled/127.0.0.1:7000\n");

  const becomes = (command: string, text: string): Promise<unknown> =>
    until(
      () => run(`${command} 2>&1 || true`) === text,
      () => `${command}: ${run(`${command} 2>&1 || true`)}`,
    );

  // A trigger command survives a crash of the coordinator, and has time to finish when the coordinator stops.
  run(`touch ${STATE}/slow; duckctl triggers run saving slow > /dev/null 2>&1 &`);
  await becomes(`cat ${STATE}/trigger.log`, "started\n");
  await crash("duck-coordinator");
  run(`touch ${STATE}/go`);
  await becomes(`cat ${STATE}/trigger.log`, "started\nfinished\n");
  run(`touch ${STATE}/slow; duckctl triggers run saving slow > /dev/null 2>&1 &`);
  await becomes(`cat ${STATE}/trigger.log`, "started\nfinished\nstarted\n");

  // Both stops must outlast TimeoutStopSec. A control unit with the same limit, stopped later, shows when that limit
  // has passed.
  const slow = "duck-coordinator duck-server@saving";
  run(`systemctl start duck-server@saving
    systemd-run --unit control --property TimeoutStopSec=4s --property KillSignal=SIGCONT sleep infinity
    for name in ${slow}; do
      mkdir /run/systemd/system/$name.service.d
      printf '[Service]\\nTimeoutStopSec=4s\\n' > /run/systemd/system/$name.service.d/short.conf
    done
    systemctl daemon-reload; systemctl stop --no-block ${slow}`);
  await becomes("cat /opt/log", "SIGTERM\n");
  run("systemctl stop control");
  assert.equal(run("systemctl show --value --property Result control"), "timeout\n");
  run(`touch ${STATE}/go /opt/finish; systemctl stop ${slow}`);
  for (const name of slow.split(" "))
    assert.equal(run(`systemctl show --value --property Result ${name}`), "success\n", name);
  assert.equal(run(`tail -n 1 ${STATE}/trigger.log`), "finished\n");
  assert.equal(run("cat /opt/log"), "SIGTERM\nsaved\n");
});
