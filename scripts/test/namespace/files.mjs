/** The mounts of a test's namespace, which keep the host's system folders and name service out of reach. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, openSync, readFileSync, realpathSync, writeFileSync } from "node:fs";
import { homedir, hostname, tmpdir } from "node:os";
import { basename, delimiter, dirname, join } from "node:path";

const PRIVATE = "/run/duck-test";

/** @param {string} resolver The IP address of the namespace's DNS server. */
export function isolateFiles(resolver) {
  const files = nameServiceFiles(resolver);
  const kept = keptFolders().map((path) => ({ path, descriptor: openSync(path, "r") }));
  // An empty /run also hides the sockets of the host's daemons, such as nscd and Docker.
  mount("-t", "tmpfs", "-o", "mode=755", "tmpfs", "/run");
  for (const folder of [PRIVATE, "/run/lock"]) mkdirSync(folder);
  if (process.getuid?.() === 0) for (const folder of ["/etc", "/var"]) discardChanges(folder);
  else if (existsSync("/var/tmp")) mount("-t", "tmpfs", "tmpfs", "/var/tmp");
  for (const { path, descriptor } of kept) {
    mkdirSync(path, { recursive: true });
    mount("--no-canonicalize", "--rbind", `/proc/${process.pid}/fd/${descriptor}`, path);
  }
  for (const { path, text } of files) replace(path, text);
}

/** @param {string} resolver */
function nameServiceFiles(resolver) {
  /** @type {Record<string, (text: string) => string>} */
  const edits = {
    "/etc/resolv.conf": () => `nameserver ${resolver}\nsearch .\n`,
    "/etc/hosts": () => `127.0.0.1 localhost\n127.0.0.1 ${hostname()}\n`,
    "/etc/nsswitch.conf": (text) => text.replace(/^hosts:.*/m, "hosts: files dns"),
  };
  return Object.entries(edits)
    .filter(([path]) => existsSync(path))
    .map(([path, edit]) => ({ path: realpathSync(path), text: edit(readFileSync(path, "utf8")) }));
}

/** The folders that tests need may be below those that are replaced, as in /var/lib/jenkins. */
function keptFolders() {
  const { PATH = "", DUCK_TESTS_LOGS = "" } = process.env;
  const folders = [process.cwd(), tmpdir(), homedir(), DUCK_TESTS_LOGS, ...PATH.split(delimiter)];
  const paths = folders.filter(existsSync).flatMap((path) => [path, realpathSync(path)]);
  return [...new Set(paths)].filter((path) => /^\/(run|var)\//.test(path)).sort();
}

/** @param {string} folder */
function discardChanges(folder) {
  const [upper, work] = [join(PRIVATE, folder, "upper"), join(PRIVATE, folder, "work")];
  for (const path of [upper, work]) mkdirSync(path, { recursive: true });
  try {
    mount("-t", "overlay", "-o", `lowerdir=${folder},upperdir=${upper},workdir=${work}`, "overlay", folder);
  } catch {
    // Some containers do not allow overlays.
    mount("-o", "rbind,ro", folder, folder);
  }
}

/** @param {string} path @param {string} text */
function replace(path, text) {
  // /etc/resolv.conf is often a link into /run, where its target is now missing.
  const source = existsSync(path) ? join(PRIVATE, basename(path)) : path;
  mkdirSync(dirname(source), { recursive: true });
  writeFileSync(source, text);
  if (source !== path) mount("--bind", source, path);
}

/** @param {string[]} args */
function mount(...args) {
  execFileSync("mount", ["--no-mtab", ...args], { stdio: "pipe" });
}
