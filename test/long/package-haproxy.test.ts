/** Follows docs/load-balancers/production.md on three Debian hosts with systemd and Debian's own HAProxy unit. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { test } from "node:test";

import { debianHostProblem, debianPackage, startDebianHost } from "../support/debian-host.js";
import type { DebianHost } from "../support/debian-host.js";
import { hostSteps } from "../support/docs/host-steps.js";
import { until } from "../support/until.js";

const PAGE = readFileSync(new URL("../../docs/load-balancers/production.md", import.meta.url), "utf8");
const INSTALL = "apt-get update && apt-get install -y ./clusterduck_*.deb haproxy curl";
const PROGRAMS = ["/usr/sbin/haproxy", "/usr/bin/curl"];
const FILES = [...PROGRAMS, "/lib/systemd/system/haproxy.service"];
/** The lines of Debian's haproxy.cfg that matter to clusterduck. */
const ORIGINAL = `global
  chroot /var/lib/haproxy
  stats socket /run/haproxy/admin.sock mode 660 level admin
  user haproxy
  group haproxy`;

const hasPackages =
  FILES.every((path) => existsSync(path)) && readFileSync("/etc/os-release", "utf8").includes("bookworm");
const problem = debianHostProblem() ?? (hasPackages ? null : "it needs haproxy and curl of Debian 12");

test("the production page puts a service behind three proxies, which avoid a server that hangs", async (t) => {
  if (problem !== null) return t.skip(problem);
  const [c1, c2, c3] = await Promise.all([startDebianHost(t), startDebianHost(t), startDebianHost(t)]);
  connect(c1, [c2, c3]);

  const outputs = followPage({ c1, c2, c3 });

  const [healthy = "", whileHanging = ""] = outputs.filter((output) => output.startsWith("Hello"));
  assert.match(healthy, /^(Hello from 10\.0\.0\.[123]\n){3}$/);
  assert.match(whileHanging, /^(Hello from 10\.0\.0\.[23]\n){3}$/);
  assert.match(outputs.at(-4) ?? "", /10\.0\.0\.2:8080/, "the drain includes the host's node");
  const status = (): string => c1.run("duckctl status 2>&1 || true");
  await until(() => /^No problems/m.test(status()), status);
  const proxies = c1.run("duckctl wait balancers edge; duckctl balancers list");
  assert.equal(proxies.match(/ c\d +in sync/g)?.length, 3, proxies);
});

/** Returns the output of each command. */
function followPage(hosts: Readonly<Record<string, DebianHost>>): readonly string[] {
  const joinCommands: string[] = [];
  return hostSteps(PAGE).map(({ host: name, command: shown }) => {
    const host = hosts[name];
    assert.ok(host !== undefined, name);
    if (shown === INSTALL) return installOffline(host);
    // The page abbreviates the token of the commands that `init` prints.
    const command = shown.endsWith("…") ? (joinCommands.shift() ?? "") : shown;
    assert.ok(command.startsWith(shown.replace(/…$/, "")), `init does not print ${shown}`);
    const output = host.run(`exec 2>&1; ${command.replace(/^duck-agent setup .*/, "$& --yes")}`);
    joinCommands.push(...(output.match(/^duck-coordinator join .*/gm) ?? []));
    return output;
  });
}

/** Stands in for apt-get, because the hosts reach no mirror. */
function installOffline({ root, run }: DebianHost): string {
  copyFileSync(debianPackage(), join(root, "opt/clusterduck.deb"));
  for (const path of FILES) copyFileSync(path, join(root, path));
  for (const library of execFileSync("ldd", PROGRAMS, { encoding: "utf8" }).match(/(?<==> )\S+/g) ?? [])
    if (!existsSync(join(root, library))) copyFileSync(library, join(root, "usr/lib", basename(library)));
  return run(`dpkg -i /opt/clusterduck.deb
    useradd --system haproxy; mkdir -p /etc/haproxy /run/haproxy /var/lib/haproxy/dev
    echo '${ORIGINAL}' > /etc/haproxy/haproxy.cfg
    systemctl start haproxy`);
}

/** Gives the hosts the page's addresses, on a bridge inside the first host. */
function connect(first: DebianHost, others: readonly DebianHost[]): void {
  ip(first, "link add eth0 up type bridge", "address add 10.0.0.1/24 dev eth0");
  for (const [at, host] of others.entries()) {
    const pid = basename(dirname(host.root));
    ip(first, `link add port${at} up master eth0 type veth peer name eth0 netns ${pid}`);
    ip(host, "link set eth0 up", `address add 10.0.0.${at + 2}/24 dev eth0`);
  }
}

function ip({ root }: DebianHost, ...commands: readonly string[]): void {
  const input = `${commands.join("\n")}\n`;
  execFileSync("nsenter", [`--net=${join(root, "../ns/net")}`, "ip", "-batch", "-"], { input });
}
