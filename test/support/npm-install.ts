/** For tests that install this package with npm. */
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { TestContext } from "node:test";

import { atEnd, temporaryFolder } from "./at-end.js";
import { freePorts } from "./free-port.js";
import { until } from "./until.js";

/**
 * Returns a function that runs npm in a folder, offline and with an empty cache, and returns its output.
 * @param bin The folder of another npm than this machine's.
 */
export async function offlineNpm(
  t: TestContext,
  bin?: string,
): Promise<(cwd: string, ...args: readonly string[]) => string> {
  // Variables, unlike flags, also reach every npm that an install script starts.
  const env = {
    ...process.env,
    PATH: [bin, process.env["PATH"]].filter(Boolean).join(":"),
    npm_config_cache: await temporaryFolder(t),
    npm_config_offline: "true",
    npm_config_audit: "false",
    npm_config_fund: "false",
    npm_config_update_notifier: "false",
    npm_config_loglevel: "error",
    // The user's own npm configuration may disable scripts.
    npm_config_ignore_scripts: "false",
  };
  return (cwd, ...args) => execFileSync("npm", args, { cwd, env, encoding: "utf8", stdio: "pipe" }).trim();
}

/** For a package that was built in another folder, this also shows that both files are reproducible. */
export function assertNoticesInstalled(prefix: string): void {
  for (const file of ["dist/sbom.cdx.json", "dist/licences.txt"]) {
    const installed = readFileSync(join(prefix, "lib/node_modules/clusterduck", file), "utf8");
    assert.equal(installed, readFileSync(new URL(`../../${file}`, import.meta.url), "utf8"));
  }
}

/** Starts the installed coordinator and agent in another folder, then queries them with duckctl and fetches the web UI. */
export async function assertProgramsWork(t: TestContext, bin: string): Promise<void> {
  const folder = await temporaryFolder(t);
  const [grpc, http] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  const file = join(folder, "clusterduck.yaml");
  writeFileSync(
    file,
    `coordinator: {listen: "${grpc}", data_dir: data}
transports: [{type: http, listen: "${http}"}]
agent: {id: a1, coordinators: ["${grpc}"], state_dir: agent, dns: false, http: false}`,
  );
  for (const name of ["duck-coordinator", "duck-agent"]) {
    const program = spawn(join(bin, name), ["-c", file], { cwd: folder, stdio: "inherit" });
    const ended = once(program, "exit");
    atEnd(t, async () => {
      program.kill();
      await ended;
    });
  }
  const page = await until(() => fetch(`http://${http}/`).catch(() => null), "the web UI is served");
  assert.match(await page.text(), /<script/);
  const args = [`--server=${grpc}`, "agents", "list", "-o", "name"];
  const agents = () => spawnSync(join(bin, "duckctl"), args, { encoding: "utf8" });
  await until(
    () => agents().stdout === "a1\n",
    () => `the agent is known: ${agents().stderr}`,
  );
}
