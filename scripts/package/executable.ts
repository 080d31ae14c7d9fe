import { execFileSync, spawnSync } from "node:child_process";
import { chmod, copyFile, readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build, transform } from "esbuild";
import type { Plugin } from "esbuild";

import { DAEMONS, TOOL } from "../build.mjs";
import { defineCommit } from "../commit.mjs";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const PROGRAMS = { ...DAEMONS, ...TOOL };

/** What Node looks for in itself: https://nodejs.org/docs/latest-v20.x/api/single-executable-applications.html */
const BLOB = "NODE_SEA_BLOB";
const FUSE = "NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2";

/** Called once while its code is compiled, so that nobody waits for that afterwards: it loads what most uses need. */
const WARM_UP: Readonly<Record<string, readonly string[]>> = {
  "duck-agent": ["--help"],
  "duck-coordinator": ["--help"],
  duckctl: ["status", "--server", "127.0.0.1:9", "--timeout", "100ms"],
};

/**
 * Makes one file of the Node that runs this, all programs and the page. `work` is a folder for what comes between.
 */
export async function buildExecutable(file: string, work: string): Promise<void> {
  await bundlePrograms(work);
  const programs = Object.keys(PROGRAMS);
  for (const program of programs) keepCompiled(program, work);
  await writeFile(join(work, "contents.json"), JSON.stringify({ programs, page: await readPage() }));
  const names = ["contents.json", ...programs.flatMap((program) => [`${program}.js`, `${program}.cache`])];
  const config = {
    main: join(work, "launcher.js"),
    output: join(work, "blob"),
    disableExperimentalSEAWarning: true,
    assets: Object.fromEntries(names.map((name) => [name, join(work, name)])),
  };
  await writeFile(join(work, "sea.json"), JSON.stringify(config));
  execFileSync(process.execPath, ["--experimental-sea-config", join(work, "sea.json")], { stdio: "pipe" });
  await copyFile(process.execPath, file);
  await chmod(file, 0o755);
  // The names of its functions, a sixth of it, help nobody here. Without binutils they stay.
  spawnSync("strip", [file]);
  // By its command, whose remarks on the names of sections can be left unread.
  const postject = join(ROOT, "node_modules/postject/dist/cli.js");
  execFileSync(process.execPath, [postject, file, BLOB, config.output, "--sentinel-fuse", FUSE], {
    stdio: "pipe",
  });
}

/** A single executable takes no ES modules. */
const COMMONJS = {
  absWorkingDir: ROOT,
  bundle: true,
  platform: "node",
  format: "cjs",
  target: "node20.19",
  logLevel: "warning",
} as const;

/** Each by itself, as a function that gets `require`. */
async function bundlePrograms(outdir: string): Promise<void> {
  await build({ ...COMMONJS, entryPoints: ["scripts/package/launcher.ts"], outdir });
  await build({
    ...COMMONJS,
    entryPoints: PROGRAMS,
    outdir,
    define: { ...defineCommit(ROOT), "import.meta.url": "__place" },
    banner: { js: `(function (require) {\n${PLACES}` },
    footer: { js: "})" },
    minifySyntax: true,
    legalComments: "none",
    plugins: [AWAITING],
  });
}

/** The programs look for each other, and for examples/, from the folder dist/ of a package. */
const PLACES = `
const __dirname = require("node:path").join(process.execPath, "../dist"), __filename = __dirname + "/program.js";
const __place = require("node:url").pathToFileURL(__filename).href;
const exports = {}, module = { exports };`;

/** CommonJS knows no \`await\` outside of functions, and the programs' main files do. */
const AWAITING: Plugin = {
  name: "awaiting",
  setup(building) {
    const mains = new Set(Object.values(PROGRAMS).map((source) => join(ROOT, source)));
    building.onLoad({ filter: /program\.ts$/ }, async ({ path }) => {
      if (!mains.has(path)) return undefined;
      const { code } = await transform(await readFile(path, "utf8"), { loader: "ts" });
      const [imports = ""] = /^(import [^;]*;\n)*/.exec(code) ?? [];
      const body = code.slice(imports.length);
      // As Node does where nothing is left that could end the waiting.
      const contents = `${imports}const stuck = () => process.exit(13);
        process.once("beforeExit", stuck);
        void (async () => {\n${body}\n})().then(() => process.off("beforeExit", stuck));`;
      return { contents, loader: "js" };
    });
  },
};

function keepCompiled(program: string, work: string): void {
  const script = `
    const { readFileSync, writeFileSync } = require("node:fs");
    const { constants, Script } = require("node:vm");
    // Code that was compiled under other flags would not be taken.
    require("node:v8").setFlagsFromString = () => undefined;
    const [, file, ...args] = process.argv;
    const importModuleDynamically = constants.USE_MAIN_CONTEXT_DEFAULT_LOADER;
    const script = new Script(readFileSync(file + ".js", "latin1"), { filename: file, importModuleDynamically });
    process.argv.splice(1, 1, "program");
    process.on("exit", () => writeFileSync(file + ".cache", script.createCachedData()));
    script.runInThisContext()(require);`;
  const args = ["-e", script, "--", join(work, program), ...(WARM_UP[program] ?? [])];
  // How it ends does not matter: no coordinator answers here, and no parent.
  spawnSync(process.execPath, args, { env: {}, timeout: 60_000 });
}

async function readPage(): Promise<Readonly<Record<string, string>>> {
  const folder = join(ROOT, "dist", "web");
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const names = entries
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  const files = names.map(async (path) => [path.slice(folder.length + 1), await readFile(path, "base64")]);
  return Object.fromEntries(await Promise.all(files)) as Readonly<Record<string, string>>;
}
