import { execFileSync, spawnSync } from "node:child_process";
import { chmod, copyFile, readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { build } from "esbuild";

import { PROGRAMS } from "../build.mjs";
import { executableLicences, executableSbom } from "./notices.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

/**
 * The resource name and fuse that Node expects:
 * https://nodejs.org/docs/latest-v20.x/api/single-executable-applications.html
 */
const BLOB = "NODE_SEA_BLOB";
const FUSE = "NODE_SEA_FUSE_fce680ab2cc467b6e072b8b5df1996b2";

/** Builds one executable from the running Node binary and the contents of dist/. `work` is a scratch folder. */
export async function buildExecutable(file: string, work: string): Promise<void> {
  const dist = join(ROOT, "dist");
  const notices = { sbom: join(work, "sbom"), licences: join(work, "licences") };
  await writeFile(notices.sbom, executableSbom());
  await writeFile(notices.licences, executableLicences());
  await build({
    absWorkingDir: ROOT,
    entryPoints: ["scripts/package/launcher.ts"],
    outdir: work,
    bundle: true,
    platform: "node",
    // A single executable cannot be an ES module.
    format: "cjs",
    target: "node20.19",
    logLevel: "warning",
  });
  const programs = Object.keys(PROGRAMS);
  const contents = join(work, "contents.json");
  await writeFile(contents, JSON.stringify({ programs, page: await readPage(join(dist, "web")) }));
  const names = programs.flatMap((program) => [`${program}.js`, `${program}.cache`]);
  const config = {
    main: join(work, "launcher.js"),
    output: join(work, "blob"),
    disableExperimentalSEAWarning: true,
    assets: {
      "contents.json": contents,
      ...notices,
      ...Object.fromEntries(names.map((name) => [name, join(dist, "bundles", name)])),
    },
  };
  await writeFile(join(work, "sea.json"), JSON.stringify(config));
  execFileSync(process.execPath, ["--experimental-sea-config", join(work, "sea.json")], { stdio: "pipe" });
  await copyFile(process.execPath, file);
  await chmod(file, 0o755);
  // The symbol table is a sixth of the binary and is not needed. If binutils is not installed, it stays.
  spawnSync("strip", [file]);
  // Run postject as a child process to hide its warnings about section names.
  const postject = join(ROOT, "node_modules/postject/dist/cli.js");
  execFileSync(process.execPath, [postject, file, BLOB, config.output, "--sentinel-fuse", FUSE], {
    stdio: "pipe",
  });
}

async function readPage(folder: string): Promise<Readonly<Record<string, string>>> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const names = entries
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name));
  const files = names.map(async (path) => [path.slice(folder.length + 1), await readFile(path, "base64")]);
  return Object.fromEntries(await Promise.all(files)) as Readonly<Record<string, string>>;
}
