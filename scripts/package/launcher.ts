/**
 * The entry point of the single executable. It runs the program named by the first argument (`clusterduck duckctl
 * status`), or else by the symlink it was called through (`duckctl status`). Programs start each other with the first
 * form, just as they would pass a file to Node.
 */
import { basename, join } from "node:path";
import { getAsset, getRawAsset } from "node:sea";
import { pathToFileURL } from "node:url";
import { constants, Script } from "node:vm";

import { compileBundle, runBundle } from "../../bin/bundle-format.js";

/** The programs that operators run. The others are internal helpers. */
const PUBLIC_PROGRAMS = ["duck-agent", "duck-coordinator", "duckctl"];

/** Embedded files that `clusterduck NAME` prints. */
const NOTICES = ["sbom", "licences"];

const { programs } = JSON.parse(getAsset("contents.json", "utf8")) as { programs: readonly string[] };
// In a single executable, `process.argv` starts with the executable's path twice.
const [executablePath = "", , ...cliArgs] = process.argv;
const [first = ""] = cliArgs;
const firstArgName = basename(first, ".js");
const invokedAs = basename(process.argv0);

if (programs.includes(firstArgName)) run(firstArgName, cliArgs);
else if (programs.includes(invokedAs)) run(invokedAs, [invokedAs, ...cliArgs]);
else if (NOTICES.includes(first)) print(first);
// Behave like Node when code, such as a user's module, runs `process.execPath` with a JavaScript file.
else if (/\.[cm]?js$/.test(first)) {
  process.argv = [executablePath, ...cliArgs];
  void importModule(pathToFileURL(first).href);
} else {
  process.stderr.write(
    `error: Name the program to run\n  ${invokedAs} ${PUBLIC_PROGRAMS.join("|")} ...\n  ${invokedAs} ${NOTICES.join("|")}\n`,
  );
  process.exitCode = 2;
}

function run(program: string, args: readonly string[]): void {
  process.argv = [executablePath, ...args];
  // The cache is not verified: source, cache and Node are one file.
  const script = compileBundle(program, assetOf(`${program}.js`), assetOf(`${program}.cache`));
  // Programs find examples/ relative to the dist/ folder of a package.
  runBundle(script, { require: requireBuiltin, dist: join(process.execPath, "../dist"), importModule });
}

function print(asset: string): void {
  process.stdout.on("error", ({ code, message }: NodeJS.ErrnoException) => {
    if (code === "EPIPE") return;
    process.stderr.write(`error: Cannot write the output: ${message}\n`);
    process.exitCode = 1;
  });
  process.stdout.write(getAsset(asset, "utf8"));
}

/** Returns a view of the embedded asset, without copying it. */
function assetOf(name: string): Buffer {
  return Buffer.from(getRawAsset(name) as ArrayBuffer);
}

/**
 * Some packages probe for optional accelerator modules. None are embedded, and Node's `require` would print a warning.
 */
function requireBuiltin(name: string): unknown {
  const builtin: unknown = process.getBuiltinModule(name);
  if (builtin !== undefined) return builtin;
  throw Object.assign(new Error(`Cannot find module '${name}'`), { code: "MODULE_NOT_FOUND" });
}

function importModule(url: string): Promise<unknown> {
  const importModuleDynamically = constants.USE_MAIN_CONTEXT_DEFAULT_LOADER;
  // Suppress Node's warning that this loader is experimental, which operators cannot act on.
  const warn = process.emitWarning.bind(process) as (...cliArgs: unknown[]) => void;
  process.emitWarning = (warning: string | Error, ...rest: unknown[]) => {
    if (!String(warning).includes("USE_MAIN_CONTEXT_DEFAULT_LOADER")) warn(warning, ...rest);
  };
  const script = new Script("(url) => import(url)", { filename: "import.js", importModuleDynamically });
  return (script.runInThisContext() as typeof importModule)(url);
}
