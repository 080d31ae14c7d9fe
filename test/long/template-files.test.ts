/**
 * An agent, selected by its labels, writes several template files that belong together. Either all are updated or none.
 */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { mkdir, readFile, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";

import { atEnd } from "../support/at-end.js";
import { runProgram } from "../support/program.js";
import { startTestTier } from "../support/test-tier.js";
import { until } from "../support/until.js";

test("an agent with the label keeps two files at the same generation through rejections, kill -9 and a manual edit", async (t) => {
  const tier = await startTestTier({
    yaml: `
clusters:
  idle: {type: tcp, pass_without_checks: true, nodes: ["127.0.0.1:1", "127.0.0.1:2"]}
balancers:
  app:
    type: template
    clusters: idle
    agents: {role: web}
    template:
      count: "{{ cluster.active | size }}\\n"
      ports: "{% for node in cluster.active %}{{ node.port }} {% endfor %}\\n"
`,
  });
  atEnd(t, () => tier.stop());
  const { folder } = tier;
  const write = (role: string): Promise<void> =>
    writeFile(
      join(folder, "agent.yaml"),
      `
agent:
  id: edge
  coordinators: ["${tier.coordinator.grpcAddress}"]
  state_dir: edge
  labels: {role: ${role}}
  proxies:
    app:
      type: template
      path: {count: app/count, ports: ports, later: later}
      check: "! grep -q 666 $FILES/ports && grep -q . $FILES/count"
      # While the hang file exists, the reload blocks. It then fails without loading the files.
      reload:
        command: "if test -e ${folder}/hang; then touch ${folder}/hangs; while test -e ${folder}/hang; do sleep 0.1; done; exit 1; fi;
          cat ${folder}/app/count ${folder}/ports > ${folder}/taken"
`,
    );
  const text = (name: string): Promise<string> => readFile(join(folder, name), "utf8").catch(() => "");
  const becomes = (count: number, ports: string): Promise<unknown> =>
    until(async () => (await text("taken")) === `${count}\n${ports} \n`, `it took ${ports}`);
  const start = () => runProgram("duck-agent", ["-c", join(folder, "agent.yaml")]);
  const failed = (what: RegExp): Promise<unknown> =>
    tier.eventually(["balancers", "get", "app"], ({ out }) => what.test(out));

  await writeFile(join(folder, "later"), "nothing of the tier's");
  await write("db");
  const first = start();
  atEnd(t, () => first.kill());
  await failed(/of 1 agent, but none has the labels {role: web}/);
  await write("web");
  first.signal("SIGHUP");
  await failed(/create the directory ".*app"/);
  assert.equal(await text("ports"), "");
  await mkdir(join(folder, "app"));
  await becomes(2, "1 2");

  // The check command rejects the new files.
  await tier.duckctl("nodes", "add", "idle", "127.0.0.1:666");
  await failed(/The new file was rejected: check command ".*" exited with code 1/);
  assert.deepEqual([await text("app/count"), await text("ports")], ["2\n", "1 2 \n"]);
  await tier.duckctl("nodes", "remove", "idle", "127.0.0.1:666", "--yes");
  await tier.duckctl("wait", "balancers", "app");

  // The agent is killed between writing and reloading.
  await writeFile(join(folder, "hang"), "");
  await tier.duckctl("nodes", "disable", "idle", "127.0.0.1:1", "--yes");
  await until(() => existsSync(join(folder, "hangs")), "the reload runs");
  await first.kill();
  await rm(join(folder, "hang"));
  assert.deepEqual([await text("app/count"), await text("taken")], ["1\n", "2\n1 2 \n"]);
  const second = start();
  atEnd(t, () => second.kill());
  await becomes(1, "2");

  await writeFile(join(folder, "ports"), "a person's\n");
  await until(async () => (await text("ports")) === "2 \n", "the edited file is put right");
  await tier.duckctl("wait", "balancers", "app");
  assert.equal(await text("later"), "nothing of the tier's");
});
