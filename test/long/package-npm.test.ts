/** What `npm pack` makes is all that a host with Node needs: none of this tree's modules is there. */
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

import { atEnd, temporaryFolder } from "../support/at-end.js";
import { freePorts } from "../support/free-port.js";
import { until } from "../support/until.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

test("the programs and the page work when npm has installed the tarball", async (t) => {
  const folder = await temporaryFolder(t);
  const npm = (...args: readonly string[]): string =>
    execFileSync("npm", [...args, "--silent", "--offline", "--ignore-scripts"], {
      cwd: ROOT,
      encoding: "utf8",
    }).trim();
  const [grpc, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const file = join(folder, "clusterduck.yaml");
  writeFileSync(
    file,
    `coordinator: {listen: "${grpc}", data_dir: data}
transports: [{type: http, listen: "${http}"}]
agent: {id: a1, coordinators: ["${grpc}"], state_dir: agent, dns: false, http: false}`,
  );

  npm("install", "--global", "--prefix", folder, join(folder, npm("pack", "--pack-destination", folder)));

  for (const name of ["duck-coordinator", "duck-agent"]) {
    const program = spawn(join(folder, "bin", name), ["-c", file], { cwd: folder, stdio: "inherit" });
    const ended = once(program, "exit");
    atEnd(t, async () => {
      program.kill();
      await ended;
    });
  }
  const ask = [`--server=${grpc}`, "agents", "list", "-o", "name"];
  const agents = () => spawnSync(join(folder, "bin/duckctl"), ask, { encoding: "utf8" });
  await until(
    () => agents().stdout === "a1\n",
    () => `the agent is known: ${agents().stderr}`,
  );
  const page = await until(() => fetch(`http://${http}/`).catch(() => null), "the page is served");
  assert.match(await page.text(), /<script/);
});
