/** Publishes installed commands. This is the last step of an installation, so tests never find a partial one. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join, relative } from "node:path";

import { CACHE_BIN } from "./find.mjs";

/** @param {string} command @param {string} target */
export function addLink(command, target) {
  symlinkSync(relative(CACHE_BIN, target), vacate(command));
}

/** @param {string} command @param {readonly string[]} lines Shell commands, in which `$cache` is the cache folder. */
export function addLauncher(command, lines) {
  const header = ["#!/bin/sh", 'cache=$(command -p readlink -f "$0")', "cache=${cache%/bin/*}"];
  writeFileSync(vacate(command), [...header, ...lines, ""].join("\n"), { mode: 0o755 });
}

/** @param {string} command */
function vacate(command) {
  mkdirSync(CACHE_BIN, { recursive: true });
  const path = join(CACHE_BIN, command);
  rmSync(path, { force: true });
  return path;
}
