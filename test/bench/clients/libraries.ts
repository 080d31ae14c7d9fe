/** The Sentinel client libraries. Each has a small program in programs/, whose manifests pin the versions. */
import { execFileSync, spawn } from "node:child_process";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";

import { CACHE } from "../../../scripts/programs/find.mjs";
import { atEnd } from "../../support/at-end.js";
import type { CleanupContext } from "../../support/redis-hosts.js";

const FOLDER = join(CACHE, "sentinel-clients");
/** The optimizing compiler would take CPU time from the servers. */
const JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", "java/lib/*:java", "Writer"];
const NODE_REDIS = [process.execPath, "node/node-redis.mjs"];

export const LIBRARIES: Readonly<Record<string, readonly string[]>> = {
  Lettuce: [...JAVA, "lettuce"],
  "Lettuce MasterReplica": [...JAVA, "lettuce-replicas"],
  Jedis: [...JAVA, "jedis"],
  // go-redis keeps the Sentinel that responds first. Starting from one address takes that chance out of the comparison.
  "go-redis via host 1": ["go/writer", "go-redis", "0"],
  "go-redis via host 2": ["go/writer", "go-redis", "1"],
  rueidis: ["go/writer", "rueidis"],
  "redis-py": ["python/venv/bin/python", "python/writer.py"],
  "node-redis": [...NODE_REDIS, "redis", "0"],
  "node-redis 5, replica reads": [...NODE_REDIS, "redis-5", "1"],
  ioredis: [process.execPath, "node/ioredis.mjs"],
};

export type LibraryRun = {
  readonly name: string;
  readonly acknowledged: readonly { readonly key: string; readonly atMs: number }[];
  /** The last line that was not an acknowledgement. */
  readonly lastError: () => string;
};

/** Downloads the libraries and builds the programs. */
export function installLibraries(): void {
  cpSync(join(import.meta.dirname, "programs"), FOLDER, { recursive: true });
  const run = (folder: string, program: string, ...args: readonly string[]): void => {
    try {
      execFileSync(program, args, { cwd: join(FOLDER, folder), stdio: ["ignore", 2, 2] });
    } catch (cause) {
      const needs = "The drill needs npm, Python 3, Go, Maven and Java 17";
      throw new Error(`Cannot run \`${[program, ...args].join(" ")}\`. ${needs}`, { cause });
    }
  };
  run("node", "npm", "install", "--loglevel=error", "--no-audit", "--no-fund", "--ignore-scripts");
  run("python", "python3", "-m", "venv", "venv");
  run("python", "venv/bin/pip", "install", "-q", "--disable-pip-version-check", "-r", "requirements.txt");
  run("go", "go", "build", "-mod=mod", "-buildvcs=false", "-o", "writer", ".");
  run("java", "mvn", "--quiet", "--batch-mode", "dependency:copy-dependencies", "-DoutputDirectory=lib");
  run("java", "javac", "-cp", "lib/*", "Writer.java");
}

export function startLibrary(
  context: CleanupContext,
  name: string,
  sentinels: readonly string[],
): LibraryRun {
  const [program = "", ...args] = LIBRARIES[name] ?? [];
  const env = { ...process.env, SENTINELS: sentinels.join(), MASTER: "cache", PREFIX: `${name}:` };
  const child = spawn(program, args, { cwd: FOLDER, env, stdio: ["ignore", "pipe", "ignore"] });
  atEnd(context, () => child.kill("SIGKILL"));
  const acknowledged: LibraryRun["acknowledged"][number][] = [];
  let lastError = "";
  child.on("close", (code) => (lastError += ` (exit code ${code})`));
  createInterface(child.stdout).on("line", (line) => {
    if (line.startsWith("+")) acknowledged.push({ key: env.PREFIX + line.slice(1), atMs: performance.now() });
    else lastError = line.replace(/^-/, "");
  });
  return { name, acknowledged, lastError: () => lastError };
}
