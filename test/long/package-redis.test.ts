/** The packaged drop-in, applied to Debian's own Redis unit on a systemd host. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";

import { debianHostProblem, debianPackage, startDebianHost } from "../support/debian-host.js";
import { until } from "../support/until.js";

const UNIT = "/lib/systemd/system/redis-server.service";
const SERVER = "/usr/bin/redis-server";
const CONFIG = `clusters:
  cache:
    type: redis
    failover: auto
    nodes: [127.0.0.1:6379, 127.0.0.1:6380]
    health_checks: [{ type: info, require_role: primary, every: 300ms }]
`;

const isBookworm = existsSync(UNIT) && readFileSync("/etc/os-release", "utf8").includes("bookworm");
const problem = debianHostProblem() ?? (isBookworm ? null : "it needs the redis-server package of Debian 12");

test("Redis switches over before its agent and coordinator stop, and starts fenced", async (t) => {
  if (problem !== null) return t.skip(problem);
  const { root, run } = await startDebianHost(t);
  copyFileSync(debianPackage(), join(root, "opt/clusterduck.deb"));
  for (const path of [UNIT, SERVER, "/usr/bin/redis-cli"]) copyFileSync(path, join(root, path));
  for (const library of execFileSync("ldd", [SERVER], { encoding: "utf8" }).match(/(?<==> )\S+/g) ?? [])
    if (!existsSync(join(root, library))) copyFileSync(library, join(root, "usr/lib", basename(library)));
  run(`dpkg -i /opt/clusterduck.deb
    useradd --system redis; install -d -o redis /etc/redis /var/lib/redis
    printf 'dir /var/lib/redis\\nrepl-diskless-sync-delay 0\\n' > /etc/redis/redis.conf
    systemctl start redis-server; redis-cli set key kept
    systemd-run redis-server --port 6380 --dir /opt --replicaof 127.0.0.1 6379 --repl-diskless-sync-delay 0`);
  writeFileSync(join(root, "etc/clusterduck/clusterduck.yaml"), CONFIG);
  run("systemctl start duck-coordinator duck-agent");
  const page = readFileSync(new URL("../../docs/how-to/redis-failover.md", import.meta.url), "utf8");
  run((page.match(/(?<=^sudo ).*/gm) ?? []).join("\n"));
  const journal = (): string => run("journalctl -u redis-server -u 'duck-*' | tail -n 60");
  // The coordinator names a successor even before the agent, which `pre-stop` needs, has received its servers.
  const wouldPromote = (port: number) =>
    until(
      () => {
        const checklist = run("duckctl failovers check cache 2>&1 || true");
        return checklist.includes(`Would promote: 127.0.0.1:${port}`) && /^ok +fencing /m.test(checklist);
      },
      () => `${port} is ready to take over\n${journal()}`,
    );
  await wouldPromote(6380);

  // One transaction, as at shutdown. `systemctl stop` would make one per unit, and ignore their order.
  const units = "duck-coordinator.service duck-agent.service redis-server.service";
  run(`systemd-run --wait -p "Conflicts=${units}" -p "After=${units}" true`);

  await until(
    () => run("journalctl -u redis-server").includes("127.0.0.1:6380 is now the primary"),
    () => `pre-stop has switched over\n${journal()}`,
  );
  run("systemctl start --job-mode=ignore-dependencies redis-server");
  assert.match(run("redis-cli info replication"), /master_port:0\r/);
  run("systemctl start duck-coordinator duck-agent");
  await wouldPromote(6379);
  assert.equal(run("redis-cli get key"), "kept\n");

  run("systemctl kill -s KILL redis-server");
  await until(() => run("systemctl show -P NRestarts redis-server") === "1\n", journal);
  assert.equal(run("redis-cli -p 6380 set key changed"), "OK\n");
});
