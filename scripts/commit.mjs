/** Finds the commit of the sources, which the build writes into the programs (`COMMIT` in common/version.ts). */
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";

const HASH_LENGTH = 12;

/**
 * The value of esbuild's `define` option.
 * @param {string} root
 * @returns {Record<string, string>}
 */
export function defineCommit(root) {
  return { BUILD_COMMIT: JSON.stringify(checkedOutCommit(root) ?? archivedCommit(root) ?? "unknown") };
}

/** @param {string} root */
function checkedOutCommit(root) {
  // Without this check, sources unpacked inside another repository would get that repository's commit.
  if (!existsSync(join(root, ".git"))) return null;
  const args = ["describe", "--always", "--dirty", "--exclude=*", `--abbrev=${HASH_LENGTH}`];
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}

/**
 * `git archive`, which also makes GitHub's downloads, writes the commit into this file (see .gitattributes).
 * @param {string} root
 */
function archivedCommit(root) {
  const text = readFileSync(join(root, "scripts/archived-commit.txt"), "utf8");
  return /^[0-9a-f]{40}/.test(text) ? text.slice(0, HASH_LENGTH) : null;
}
