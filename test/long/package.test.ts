/** The Debian package, from installation to purge, on a host that has neither Node nor npm. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { temporaryFolder } from "../support/at-end.js";
import { debianHostProblem, debianPackage, startDebianHost } from "../support/debian-host.js";
import { until } from "../support/until.js";

/** Large enough to be parsed in a child process. The user's modules also run in child processes. */
const CONFIG = `# ${"-".repeat(4_000)}
clusters:
  web:
    type: http
    nodes:
      - addr: 127.0.0.1:8081
    health_checks:
      - type: module
        module: health
    triggers:
      - on: active
        do:
          - type: shell
            commands: ['echo "$nodes_active_addrs" > /var/lib/clusterduck/coordinator/by-shell']
          - type: module
            path: extension.mjs
agent:
  extensions:
    health: extension.mjs
`;
const EXTENSION = `
import { writeFileSync } from "node:fs";
export const apiVersion = 1;
export const check = {
  async run({ host, port }, { signal }) {
    if (!(await fetch(\`http://\${host}:\${port}/health\`, { signal })).ok) throw new Error("not well");
  },
};
export const action = {
  run: ({ activeAddrs }) => writeFileSync("/var/lib/clusterduck/coordinator/by-module", activeAddrs.join()),
};
`;

const problem = debianHostProblem();

test("the package works without Node, keeps its configuration when upgraded, and leaves nothing after a purge", async (t) => {
  if (problem !== null) return t.skip(problem);
  const packages = await buildPackages(await temporaryFolder(t));
  const { root, run } = await startDebianHost(t);
  const before = run(LIST_FILES);
  for (const [name, file] of Object.entries(packages)) copyFileSync(file, join(root, "opt", name));

  run("dpkg -i /opt/first.deb");

  assert.match(
    run("duckctl version; clusterduck=/usr/lib/clusterduck/clusterduck; $clusterduck duckctl version"),
    /^(\S+ \(commit \S+\))\n\1\n$/,
  );
  assert.equal(run("systemctl is-active duck-agent duck-coordinator || true"), "inactive\ninactive\n");
  assert.match(run("cat /usr/share/doc/clusterduck/docs/how-to/install.md"), /^# Install/);
  assertNotices(run);
  assertLibrariesDeclared(run);
  run("cp /usr/share/doc/clusterduck/examples/clusterduck.yaml /etc/clusterduck/");
  assert.match(run("duck-coordinator validate && duck-agent validate"), /is valid: .*\n.*is valid: /);
  writeFileSync(join(root, "etc/clusterduck/clusterduck.yaml"), CONFIG);
  writeFileSync(join(root, "etc/clusterduck/extension.mjs"), EXTENSION);
  run(`systemd-run --quiet --unit=web /usr/lib/clusterduck/clusterduck ${WEB_SERVER} 8081`);
  run("systemctl enable --now duck-coordinator duck-agent");
  const nodes = (): string => run("duckctl nodes list web -o name --state up 2>&1 || true");
  const triggerOutput = (): string =>
    run("cd /var/lib/clusterduck/coordinator; cat by-shell by-module 2>&1 || true");
  await until(
    () => triggerOutput() === '["127.0.0.1:8081"]\n127.0.0.1:8081',
    () => `triggers ran: ${triggerOutput()}${nodes()}`,
  );

  const pids = (): string => run("systemctl show --value --property MainPID duck-agent duck-coordinator");
  const pidsBefore = pids();
  run("dpkg -i /opt/second.deb");

  assert.equal(run("dpkg-query --show --showformat '${Version}' clusterduck"), "999");
  assert.equal(readFileSync(join(root, "etc/clusterduck/clusterduck.yaml"), "utf8"), CONFIG);
  assert.equal(run("systemctl is-active duck-agent duck-coordinator"), "active\nactive\n");
  assert.notEqual(pids(), pidsBefore);

  // Without systemd, a watchdog process supervises the agent. It runs from the same executable.
  run("printf 'agent: { state_dir: /opt/agent }' > /opt/agent.yaml; duck-agent -d -c /opt/agent.yaml 2>&1");
  assert.match(run("duck-agent stop -c /opt/agent.yaml 2>&1"), /^duck-agent \(pid \d+\) has stopped$/m);

  const asUser = "setpriv --reuid clusterduck --regid clusterduck --clear-groups";
  run(
    `${asUser} sh -c 'echo own > /var/log/clusterduck/a.log; ln -s /opt /var/lib/clusterduck/coordinator/log'`,
  );
  run("echo foreign > /opt/b.log; logrotate -f -s /opt/state /etc/logrotate.d/clusterduck || true");
  assert.equal(run("cat /var/log/clusterduck/a.log.1 /opt/b.log"), "own\nforeign\n");
  for (const name of ["duckctl", "duck-agent", "duck-coordinator"])
    assert.match(run(`zcat /usr/share/man/man?/${name}.?.gz`), /^\.TH /m);
  run("bash -c '. /usr/share/bash-completion/completions/duckctl && complete -p duckctl'");

  run("systemctl stop web; dpkg --remove clusterduck");

  assert.equal(run("ls /etc/clusterduck"), "clusterduck.yaml\nextension.mjs\n");
  const left = (): string => run("ls -l /proc/[0-9]*/exe 2> /dev/null | grep clusterduck || true");
  await until(
    () => left() === "",
    () => `its processes end: ${left()}`,
  );

  run("dpkg --purge clusterduck; rm -r /opt/*");

  assert.equal(run(LIST_FILES), before);
  assert.equal(run("grep clusterduck /etc/passwd /etc/group /etc/shadow /etc/gshadow || true"), "");
});

test("packaging with a distribution's build of Node fails with one line that names the remedy", () => {
  const shared = `data:text/javascript,Object.defineProperty(process, "config", { value: { ...process.config, variables: { ...process.config.variables, node_shared: true } } })`;
  const args = ["--import", "tsx", "--import", shared, "scripts/package/program.ts"];

  const { status, stderr } = spawnSync(process.execPath, args, {
    cwd: new URL("../..", import.meta.url),
    encoding: "utf8",
  });

  assert.match(stderr, /^error: Cannot embed .* use Node from nodejs\.org .*\n$/);
  assert.equal(status, 1);
});

function assertLibrariesDeclared(run: (commands: string) => string): void {
  const owners = run(
    `for file in $(ldd /usr/bin/duckctl | grep -o '/[^ ]*'); do dpkg -S "*/\${file##*/}"; done`,
  );
  const depends = run("dpkg-query --show --showformat '${Depends}' clusterduck");
  assert.deepEqual(new Set(depends.match(/lib[^ ,]+/g)), new Set(owners.match(/^lib[^:]+/gm)));
}

/** The executable prints the same SBOM and licences that the package installs, and both cover Node. */
function assertNotices(run: (commands: string) => string): void {
  const sbom = run("cd /usr/lib/clusterduck; ./clusterduck sbom | cmp - sbom.cdx.json; cat sbom.cdx.json");
  for (const text of ["pkg:npm/fastify@", `pkg:generic/node@${process.versions.node}`, "node/openssl"])
    assert.ok(sbom.includes(text), text);
  const [print, file] = ["/usr/lib/clusterduck/clusterduck licences", "/usr/share/doc/clusterduck/copyright"];
  const licences = run(`${print} | cmp - ${file}; cat ${file}`);
  for (const text of ["GNU LESSER", "Buf Technologies", "Node.js is licensed"])
    assert.ok(licences.includes(text), text);
  assert.equal(run(`(${print} | head -c 11) 2>&1`), "clusterduck");
}

const WEB_SERVER = "/usr/lib/clusterduck/examples/first-run/web-server.mjs";

/** Lists all files, except the records of dpkg, systemd and the user account tools. */
const LIST_FILES = `find / -xdev \\( -path /var/lib/dpkg -o -path /var/log -o -path /var/lib/systemd -o -path /tmp \\
  -o -path /var/tmp -o -path /var/cache -o -path '/etc/*-' \\) -prune -o -print | sort`;

/** Returns this tree's package, and a copy of it with a later version. */
async function buildPackages(folder: string): Promise<Readonly<Record<string, string>>> {
  const first = debianPackage();
  const [tree, second] = [join(folder, "tree"), join(folder, "second.deb")];
  execFileSync("dpkg-deb", ["--raw-extract", first, tree]);
  const control = join(tree, "DEBIAN/control");
  writeFileSync(control, readFileSync(control, "utf8").replace(/^Version: .*$/m, "Version: 999"));
  execFileSync("dpkg-deb", ["-Znone", "--build", tree, second], { stdio: "ignore" });
  return { "first.deb": first, "second.deb": second };
}
