/**
 * The lab's images, made without a registry. The stand-ins have the users, paths, entry points and stop signals of the
 * official images. Their programs come from conda-forge and from this machine.
 */
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { VERSION } from "../../../common/version.js";
import { buildExecutable } from "../../../scripts/package/executable.js";
import { findCommand, findProgram } from "../../../scripts/programs/find.mjs";
import { run } from "../../../scripts/programs/run.mjs";
import {
  putFile,
  putLibraries,
  putPrograms,
  writeImageArchive,
  writeLayer,
} from "../../support/image-archive.js";
import type { Image } from "../../support/image-archive.js";
import { CHECKOUT } from "./lab.js";
import { TOOLS } from "./tools.js";

const ENTRYPOINT = join(CHECKOUT, "deploy/container/entrypoint.sh");
const REDIS_VERSION = "8.8";
/** Essential packages, which every image based on Debian has. */
const BASE_PACKAGES = ["coreutils", "dash", "bash", "sed", "grep", "findutils", "diffutils", "hostname"];
/** A module without commands. A module's context starts with the function that looks up the server's API. */
const MODULE_SOURCE = `int RedisModule_OnLoad(int (**context)(const char *, void *)) {
  void (*describe)(void *, const char *, int, int);
  context[0]("RedisModule_SetModuleAttribs", &describe);
  describe(context, "stand-in", 1, 1);
  return 0;
}`;

/** Writes the archives FOLDER/*.tar, unless they are current. */
export async function buildImages(folder: string): Promise<void> {
  const layer = (name: string, fill: (root: string) => void): string => {
    const file = join(folder, "layers", name);
    return isCurrent(file) ? file : writeLayer(file, fill);
  };
  const base = layer("base", fillBase);
  const server = (name: string, bin: string, ...tags: string[]): Image => ({
    tags,
    layers: [base, layer(name, (root) => fillServer(root, name, bin))],
    config: {
      Entrypoint: ["docker-entrypoint.sh"],
      Cmd: [`${name}-server`],
      WorkingDir: "/data",
      Volumes: { "/data": {} },
    },
  });
  const valkey = server(
    "valkey",
    dirname(pathOf("valkey-server")),
    "docker.io/valkey/valkey:9",
    "docker.io/valkey/valkey:9.1",
  );
  const standIns = join(folder, "stand-ins.tar");
  if (!isCurrent(standIns))
    writeImageArchive(standIns, [
      {
        tags: ["localhost/pause:lab"],
        layers: [base, layer("tini", fillTini)],
        config: { User: "65535:65535", Entrypoint: ["tini", "--", "sleep", "infinity"] },
      },
      server("redis", await installRedis(), `docker.io/library/redis:${REDIS_VERSION}`),
      valkey,
      {
        tags: ["docker.io/valkey/valkey-bundle:9.1"],
        layers: [...valkey.layers, layer("valkey-bundle", fillValkeyBundle)],
        config: { ...valkey.config, Entrypoint: ["bundle-docker-entrypoint.sh"] },
      },
      {
        tags: ["docker.io/oliver006/redis_exporter:v1.88.0"],
        layers: [layer("exporter", fillExporter)],
        config: { User: "59000:59000", Entrypoint: ["/redis_exporter"] },
      },
      {
        tags: ["docker.io/library/haproxy:3.4"],
        layers: [base, layer("haproxy", fillHaproxy)],
        config: {
          User: "haproxy",
          StopSignal: "SIGUSR1",
          WorkingDir: "/var/lib/haproxy",
          Entrypoint: ["docker-entrypoint.sh"],
          Cmd: ["haproxy", "-f", "/usr/local/etc/haproxy/haproxy.cfg"],
        },
      },
    ]);
  const own = join(folder, "clusterduck.tar");
  if (isCurrent(own, join(CHECKOUT, "dist/duckctl.js"), ENTRYPOINT)) return;
  const work = join(folder, "executable");
  mkdirSync(work, { recursive: true });
  await buildExecutable(join(work, "clusterduck"), work);
  const programs = writeLayer(join(work, "layer"), (root) =>
    fillClusterduck(root, join(work, "clusterduck")),
  );
  writeImageArchive(own, [
    {
      tags: [`clusterduck:${VERSION}`, "clusterduck:latest"],
      layers: [base, layer("tini", fillTini), programs],
      config: {
        User: "999:999",
        Entrypoint: ["tini", "-s", "--", "clusterduck-entrypoint"],
        Volumes: { "/var/lib/clusterduck": {} },
      },
    },
  ]);
  rmSync(work, { recursive: true });
}

function fillBase(root: string): void {
  const files = execFileSync("dpkg", ["--listfiles", ...BASE_PACKAGES], { encoding: "utf8" }).split("\n");
  putPrograms(root, "usr/bin", [
    ...files.filter((file) => /^(\/usr)?\/bin\/./.test(file)),
    "/usr/bin/setpriv",
    "/usr/bin/getent",
  ]);
  // glibc and libstdc++. Debian's images have the latter because apt needs it.
  putLibraries(root, [process.execPath]);
  for (const name of ["bin", "lib", "lib64"]) symlinkSync(`usr/${name}`, join(root, name));
  putFolder(root, "tmp", 0, 0o1777);
  putFolder(root, "run", 0);
  putFile(root, "etc/nsswitch.conf", "hosts: files dns\n");
  putUser(root, "nobody", 65534, "/nonexistent");
}

function fillTini(root: string): void {
  cpSync(join(TOOLS, "deb/usr/bin/tini"), join(root, "usr/bin/tini"));
}

function fillServer(root: string, name: string, bin: string): void {
  putPrograms(root, "usr/local/bin", [join(bin, `${name}-server`), join(bin, `${name}-cli`)]);
  putUser(root, name, 999, `/home/${name}`);
  putFolder(root, "data", 999);
  putEntrypoint(root, [
    `case $1 in -* | *.conf) set -- ${name}-server "$@" ;; esac`,
    "umask 077",
    `[ "\${1##*/}" = ${name}-server ] || exec "$@"`,
    // The official programs are compiled with this default.
    `grep -qsi '^ *protected-mode' -- "$2" || set -- "$@" --protected-mode no`,
    ...(name === "redis" ? [`set -- "$@" ${putModule(root, "/usr/local/lib/redis/modules")}`] : []),
    '[ "$(id -u)" = 0 ] || exec "$@"',
    'chown -R 999 . && exec setpriv --reuid 999 --regid 999 --clear-groups "$@"',
  ]);
}

function fillValkeyBundle(root: string): void {
  const script = `#!/bin/sh\nexec docker-entrypoint.sh "$@" ${putModule(root, "/usr/lib/valkey")}\n`;
  putFile(root, "usr/local/bin/bundle-docker-entrypoint.sh", script, 0o755);
}

/** Returns the server's arguments that load the module. */
function putModule(root: string, folder: string): string {
  if (findCommand(["cc"]) === null) throw new Error("The drills need cc on the PATH to build a Redis module");
  const file = join(folder, "stand-in.so");
  putFolder(root, folder, 0);
  execFileSync("cc", ["-shared", "-fPIC", "-xc", "-", "-o", join(root, file)], { input: MODULE_SOURCE });
  return `--loadmodule ${file}`;
}

/** No shell, as in the official image. Debian's version is older than the tag, and needs shared libraries. */
function fillExporter(root: string): void {
  const program = join(TOOLS, "exporter/usr/bin/prometheus-redis-exporter");
  cpSync(program, join(root, "redis_exporter"));
  putLibraries(root, [program]);
  for (const name of ["lib", "lib64"]) symlinkSync(`usr/${name}`, join(root, name));
}

function fillHaproxy(root: string): void {
  putPrograms(root, "usr/local/sbin", [pathOf("haproxy")]);
  putUser(root, "haproxy", 99, "/var/lib/haproxy");
  putFolder(root, "var/lib/haproxy", 99);
  putFolder(root, "usr/local/etc/haproxy", 0);
  putEntrypoint(root, [
    'case $1 in haproxy) shift ;; -*) ;; *) exec "$@" ;; esac',
    'exec haproxy -W -db "$@"',
  ]);
}

/** The layout of deploy/Containerfile. Building that file would also install the dependencies and bundle the sources again. */
function fillClusterduck(root: string, executable: string): void {
  cpSync(executable, join(root, "usr/lib/clusterduck/clusterduck"));
  cpSync(ENTRYPOINT, join(root, "usr/bin/clusterduck-entrypoint"));
  for (const name of ["duckctl", "duck-agent", "duck-coordinator"])
    symlinkSync("../lib/clusterduck/clusterduck", join(root, "usr/bin", name));
  for (const path of ["opt/clusterduck", "secrets/trust", "secrets/agent", "secrets/auth"])
    putFolder(root, path, 999);
  putUser(root, "clusterduck", 999, "/var/lib/clusterduck");
  putFolder(root, "var/lib/clusterduck", 999, 0o1777);
  putFolder(root, "etc/clusterduck", 0);
}

function putUser(root: string, name: string, id: number, home: string): void {
  putFile(root, "etc/passwd", `root:x:0:0::/root:/bin/sh\n${name}:x:${id}:${id}::${home}:/bin/sh\n`);
  putFile(root, "etc/group", `root:x:0:\n${name}:x:${id}:\n`);
}

function putFolder(root: string, path: string, owner: number, mode = 0o755): void {
  mkdirSync(join(root, path), { recursive: true });
  chownSync(join(root, path), owner, owner);
  chmodSync(join(root, path), mode);
}

function putEntrypoint(root: string, lines: readonly string[]): void {
  putFile(root, "usr/local/bin/docker-entrypoint.sh", ["#!/bin/sh", ...lines, ""].join("\n"), 0o755);
}

/** Returns the folder of its programs. The tests' own Redis is older than the default image. */
async function installRedis(): Promise<string> {
  const prefix = join(TOOLS, `redis-${REDIS_VERSION}`);
  if (!existsSync(join(prefix, "bin/redis-server")))
    await run("micromamba", [
      "create",
      "--yes",
      "--quiet",
      `--prefix=${prefix}`,
      "--channel=conda-forge",
      `redis-server=${REDIS_VERSION}`,
    ]);
  return join(prefix, "bin");
}

function pathOf(name: "haproxy" | "valkey-server"): string {
  return realpathSync(findProgram(name) ?? name);
}

/** A cached file is current if it is newer than its inputs and this recipe. */
function isCurrent(file: string, ...inputs: readonly string[]): boolean {
  const isOlder = (input: string): boolean => statSync(input).mtimeMs < statSync(file).mtimeMs;
  return existsSync(file) && [fileURLToPath(import.meta.url), ...inputs].every(isOlder);
}
