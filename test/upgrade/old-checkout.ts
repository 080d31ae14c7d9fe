import { execFileSync, spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";

import { temporaryFolder } from "../support/at-end.js";

export const THIS_CHECKOUT = fileURLToPath(new URL("../..", import.meta.url));

/** Returns a built checkout: `source` itself if it is a folder, otherwise a temporary build of that commit. */
export async function oldCheckout(context: Pick<TestContext, "after">, source: string): Promise<string> {
  // npm runs scripts in the package's root, and INIT_CWD is where the user typed the command.
  const given = resolve(process.env["INIT_CWD"] ?? ".", source);
  if (existsSync(join(given, "bin", "duckctl.js"))) {
    if (existsSync(join(given, "dist"))) return given;
    throw new Error(`${given} is not built: run "npm ci && npm run build" there`);
  }
  const lookup = ["rev-parse", "--verify", "--quiet", "--end-of-options", `${source}^{commit}`];
  const { status, stdout } = spawnSync("git", lookup, { cwd: THIS_CHECKOUT, encoding: "utf8" });
  if (status !== 0)
    throw new Error(
      `"${source}" is neither a checkout nor a commit. In a shallow clone, run "git fetch --unshallow"`,
    );

  const folder = await temporaryFolder(context, "duck-old-");
  const archive = join(folder, "sources.tar");
  const run = (command: string, ...args: readonly string[]) =>
    execFileSync(command, args, { cwd: folder, stdio: ["ignore", "ignore", "inherit"] });
  process.stdout.write(`Building ${source} ...\n`);
  run("git", "-C", THIS_CHECKOUT, "archive", `--output=${archive}`, stdout.trim());
  run("tar", "-xf", archive);
  run("npm", "ci", "--include=dev", "--ignore-scripts", "--prefer-offline", "--loglevel=error");
  run("npm", "run", "build");
  return folder;
}
