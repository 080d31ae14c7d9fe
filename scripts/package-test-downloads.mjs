/** Downloads what the packaging tests install, because the tests themselves have no network. */
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

import { findCommand } from "./programs/find.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const CACHE = join(root, "node_modules", ".cache");
const SUITE = "bookworm";
const PACKAGES = ["systemd-sysv", "logrotate", "dbus", "systemd-resolved", "passwd", "libstdc++6", "apt"];
/** Not installed, but downloaded into /srv: what the Containerfile and the package may need on a minimal host. */
const AVAILABLE = ["tini", "libatomic1"];

/** The root file system of a minimal Debian host. An archive keeps its devices and setuid programs out of the clone. */
export const DEBIAN_IMAGE = join(CACHE, `debian-${SUITE}-${[...PACKAGES, ...AVAILABLE].join("-")}.tar`);

/** The major versions of npm that the installation is tested with. `bin` is a folder for PATH. */
export const NPM_RELEASES = ["10.9.11", "11.19.1", "12.2.3"].map((version) => {
  const folder = join(CACHE, `npm-${version}`);
  return { version, folder, bin: join(folder, "node_modules", ".bin") };
});

/** A failure is a warning: the tests that need the download are then reported as skipped. */
export function downloadForPackageTests() {
  for (const download of [downloadTarballs, downloadNpm, downloadDebian]) {
    try {
      download();
    } catch (error) {
      process.stderr.write(`warning: A download for the packaging tests failed: ${String(error)}\n`);
    }
  }
}

/** The installed npm packages: the key in package-lock.json, and the file that holds the downloaded tarball. */
export function dependencyTarballs() {
  /** @type {{ packages: Record<string, { name?: string, version: string, integrity?: string, cpu?: string[] }> }} */
  const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
  return Object.entries(packages).flatMap(([key, { name, version, integrity, cpu }]) => {
    if (integrity === undefined || !existsSync(join(root, key))) return [];
    // The other native packages are optional: 200 MB of linters, which the build does not run.
    if (cpu !== undefined && !key.includes("@esbuild/")) return [];
    const spec = `${name ?? key.split("node_modules/").at(-1)}@${version}`;
    return [{ key, spec, integrity, file: join(CACHE, "tarballs", `${spec.replace("/", "+")}.tgz`) }];
  });
}

/**
 * Makes npm take the locked dependencies from the downloaded files. It still verifies their hashes.
 * @param {string} lockFile
 */
export function resolveToTarballs(lockFile) {
  /** @type {{ packages: Record<string, object> }} */
  const lock = JSON.parse(readFileSync(lockFile, "utf8"));
  for (const { key, file } of dependencyTarballs())
    lock.packages[key] = { ...lock.packages[key], resolved: `file:${file}` };
  writeFileSync(lockFile, JSON.stringify(lock));
}

/** `npm ci` has usually left every tarball in npm's cache, which names its files by their hash. */
function downloadTarballs() {
  const missing = dependencyTarballs().filter(({ file }) => !existsSync(file));
  if (missing.length === 0) return;
  const cache = process.env.npm_config_cache ?? npm("config", "get", "cache");
  /** @param {string} integrity */
  const cached = (integrity) => {
    const [algorithm = "", digest = ""] = integrity.split("-");
    const path = Buffer.from(digest, "base64")
      .toString("hex")
      .replace(/^(..)(..)/, "$1/$2/");
    return join(cache, "_cacache", "content-v2", algorithm, path);
  };
  const specs = missing.flatMap(({ spec, integrity }) => (existsSync(cached(integrity)) ? [] : [spec]));
  if (specs.length > 0) npm("cache", "add", ...specs);
  for (const { file, integrity } of missing)
    createAtomically(file, (incoming) => copyFileSync(cached(integrity), incoming));
}

function downloadNpm() {
  for (const { version, folder } of NPM_RELEASES)
    if (!existsSync(folder))
      createAtomically(folder, (incoming) =>
        npm("install", "--ignore-scripts", `--prefix=${incoming}`, `npm@${version}`),
      );
}

/** @param {string[]} args */
function npm(...args) {
  return execFileSync("npm", args, { cwd: root, encoding: "utf8", stdio: "pipe" }).trim();
}

function downloadDebian() {
  if (existsSync(DEBIAN_IMAGE) || process.getuid?.() !== 0) return;
  if (findCommand(["mmdebstrap"]) === null) return;
  process.stderr.write(`Downloading Debian ${SUITE} for the packaging tests ...\n`);
  const dpkg = ["force-unsafe-io", "path-exclude=/usr/share/locale/*"].map((each) => `--dpkgopt=${each}`);
  const options = [
    "--mode=root",
    "--format=tar",
    "--variant=essential",
    `--include=${PACKAGES.join()}`,
    `--customize-hook=cd "$1/srv" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get download ${AVAILABLE.join(" ")}`,
    ...dpkg,
  ];
  // mmdebstrap takes a third of debootstrap's CPU time. The namespace removes its mounts even if it is killed.
  createAtomically(DEBIAN_IMAGE, (incoming) =>
    execFileSync("unshare", ["--mount", "mmdebstrap", ...options, SUITE, incoming], {
      stdio: ["ignore", "ignore", "pipe"],
    }),
  );
}

/** @param {string} file @param {(incoming: string) => unknown} write */
function createAtomically(file, write) {
  const incoming = `${file}.${process.pid}`;
  mkdirSync(dirname(file), { recursive: true });
  write(incoming);
  renameSync(incoming, file);
}
