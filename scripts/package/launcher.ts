/**
 * The main of the one executable: runs the program that its first word names (`clusterduck duckctl status`), or else the one
 * that it is called as, by a link (`duckctl status`). Programs start each other by the first word, as they start files with
 * Node.
 */
import { basename, join } from "node:path";
import { getAsset, getRawAsset } from "node:sea";
import { pathToFileURL } from "node:url";
import { constants, Script } from "node:vm";

/** Of people. The others are the programs' own. */
const PUBLIC = ["duck-agent", "duck-coordinator", "duckctl"];

/** At the end of a cache file (bin/start.js). Not verified here: source, cache and Node are one file. */
const CHECKSUM_BYTES = 4;

/** See scripts/bundle.mjs. */
type Bundle = (require: typeof requireBuiltin, dist: string, load: typeof importModule) => void;

const { programs } = JSON.parse(getAsset("contents.json", "utf8")) as { programs: readonly string[] };
// Node tells a single executable its own path twice.
const [own = "", , ...words] = process.argv;
const [first = ""] = words;
const named = basename(first, ".js");
const called = basename(process.argv0);

if (programs.includes(named)) run(named, words);
else if (programs.includes(called)) run(called, [called, ...words]);
// Whoever starts `process.execPath` with a file of JavaScript, as users' modules do, means Node.
else if (/\.[cm]?js$/.test(first)) {
  process.argv = [own, ...words];
  void importModule(pathToFileURL(first).href);
} else {
  process.stderr.write(`error: Name the program to run\n  ${called} ${PUBLIC.join("|")} ...\n`);
  process.exitCode = 2;
}

function run(program: string, args: readonly string[]): void {
  process.argv = [own, ...args];
  const text = assetOf(`${program}.js`).toString("latin1");
  const cachedData = assetOf(`${program}.cache`).subarray(0, -CHECKSUM_BYTES);
  const main = new Script(text, { filename: `${program}.js`, cachedData }).runInThisContext() as Bundle;
  // Programs find examples/ relative to the dist/ folder of a package.
  main(requireBuiltin, join(process.execPath, "../dist"), importModule);
}

/** Not copied. */
function assetOf(name: string): Buffer {
  return Buffer.from(getRawAsset(name) as ArrayBuffer);
}

/** Packages look for others that would make them faster. Here are none, and Node's own warns of the attempt. */
function requireBuiltin(name: string): unknown {
  const found: unknown = process.getBuiltinModule(name);
  if (found !== undefined) return found;
  throw Object.assign(new Error(`Cannot find module '${name}'`), { code: "MODULE_NOT_FOUND" });
}

function importModule(url: string): Promise<unknown> {
  const importModuleDynamically = constants.USE_MAIN_CONTEXT_DEFAULT_LOADER;
  // It is called experimental, which is for us to know and not for whoever reads the log.
  const warn = process.emitWarning.bind(process) as (...words: unknown[]) => void;
  process.emitWarning = (warning: string | Error, ...rest: unknown[]) => {
    if (!String(warning).includes("USE_MAIN_CONTEXT_DEFAULT_LOADER")) warn(warning, ...rest);
  };
  const script = new Script("(url) => import(url)", { filename: "import.js", importModuleDynamically });
  return (script.runInThisContext() as typeof importModule)(url);
}
