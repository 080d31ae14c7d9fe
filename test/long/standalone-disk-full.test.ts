/** Triggers and notifications of a single coordinator whose disk is full. Needs root to mount a small disk. */
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { atEnd } from "../support/at-end.js";
import { coordinatorYaml, startCoordinatorProgram, temporaryFolder } from "../support/coordinator-program.js";
import { respondWith, startReceiver } from "../support/receiver.js";
import { SmallDisk } from "../support/small-disk.js";
import { until } from "../support/until.js";

const WAIT_MS = 120_000;

test("a single coordinator notifies on a full disk, and its list catches up afterwards", async (t) => {
  const folder = temporaryFolder(t);
  const disk = new SmallDisk(join(folder, "data"), 192);
  try {
    disk.mount();
  } catch (thrown) {
    return t.skip(`no file system can be mounted here: ${String(thrown)}`);
  }
  atEnd(t, () => disk.unmount());
  const { url, received } = await startReceiver(t, [respondWith(204)]);
  const list = join(disk.path, "list");
  const yaml = `
notifications: {pager: {via: url, url: "${url}"}}
clusters:
  web:
    type: tcp
    pass_without_checks: true
    triggers:
      - {name: chat, on: nodes, do: {type: notify, via: url, url: "${url}"}}
      - {name: list, on: active, do: {type: shell, commands: ['echo "$nodes_active_addrs" > ${list}']}}
`;
  const { control, program } = await startCoordinatorProgram(t, coordinatorYaml(yaml), folder);
  const notified = (text: string) =>
    until(() => received.some(({ body }) => body.includes(text)), text, WAIT_MS);

  disk.fill();
  await control.addNode({ node: { cluster: "web", addr: "10.0.0.1:80" } });
  await notified("web now has 1 node");
  await until(
    async () => (await control.getStatus({})).problems.some(({ subject }) => subject === "trigger web/list"),
    "the warning",
    WAIT_MS,
  );

  for (let change = 0; !program.events.some(({ event }) => event === "raft.disk_full"); change++) {
    assert.ok(change < 20, "twenty large changes left room");
    const padding = Array.from({ length: 3 * 1024 }, () => `# ${randomBytes(768).toString("base64")}\n`);
    await control
      .applyConfig({ yaml: `${yaml}  more${change}: {type: tcp}\n${padding.join("")}` })
      .catch((thrown: unknown) => assert.match(String(thrown), /Cannot extend the log/));
  }
  await notified("has a full disk");

  disk.free();
  await until(
    () => existsSync(list) && readFileSync(list, "utf8") === '["10.0.0.1:80"]\n',
    "the list",
    WAIT_MS,
  );
});
