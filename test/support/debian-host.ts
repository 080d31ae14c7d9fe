/**
 * A Debian container with its own systemd, for testing the installed packages: a minimal root file system in
 * separate namespaces. Requires Linux, root, the downloaded image and cgroup v2.
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";

import { DEBIAN_IMAGE } from "../../scripts/package-test-downloads.mjs";
import { atEnd } from "./at-end.js";
import { until } from "./until.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));

export type DebianHost = {
  /** The path at which tests can access the container's file system. */
  readonly root: string;
  /** Runs shell commands in the container. @throws Error with their output if one of them fails. */
  readonly run: (commands: string) => string;
};

/** The reason to skip tests that need the container, or null if this machine can run it. */
export function debianHostProblem(): string | null {
  if (process.getuid?.() !== 0) return "a host of its own needs root";
  if (!existsSync(DEBIAN_IMAGE))
    return "the Debian image is not downloaded: install mmdebstrap and run npm test -- --all";
  return cgroupRoot() === null ? "it needs control groups of version 2" : null;
}

/** Starts a container that is removed when the test ends. */
export async function startDebianHost(t: TestContext): Promise<DebianHost> {
  const folder = mkdtempSync(join(tmpdir(), "duck-debian-"));
  atEnd(t, () => rmSync(folder, { recursive: true, force: true }));
  const base = join(process.env["DUCK_TEST_RUN"] ?? folder, "debian");
  makeOnce(base, 'mkdir "$1"; tar --numeric-owner -xf "$DEBIAN_IMAGE" -C "$1"', { DEBIAN_IMAGE });
  // Mount options cannot hold every character that the clone's path may contain.
  symlinkSync(base, join(folder, "lower"));
  for (const name of ["upper", "work", "root"]) mkdirSync(join(folder, name));
  const cgroup = join(cgroupRoot() ?? "", basename(folder));
  mkdirSync(cgroup);
  const script = `echo $$ > ${cgroup}/cgroup.procs; exec unshare ${NAMESPACES} sh -ec '${BOOT}'`;
  const unshare = spawn("sh", ["-c", script], {
    env: { ...process.env, FOLDER: folder },
    stdio: "inherit",
  });
  atEnd(t, async () => {
    const ended = new Promise((resolve) => unshare.once("exit", resolve));
    unshare.kill("SIGKILL");
    await ended;
    // The cgroups of the container's services are empty now, and must be removed depth-first.
    await until(
      () => spawnSync("find", [cgroup, "-depth", "-type", "d", "-delete"]).status === 0,
      "its groups are gone",
    );
  });

  const init = (): string => readFileSync(`/proc/${unshare.pid}/task/${unshare.pid}/children`, "utf8").trim();
  const run = (commands: string): string => {
    const enter = ["--target", init(), "--all", "--root", "--wd"];
    const shell = ["env", "-i", "PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "sh", "-ec", commands];
    const { status, stdout, stderr } = spawnSync("nsenter", [...enter, ...shell], { encoding: "utf8" });
    if (status !== 0) throw new Error(`exit code ${status} of ${commands}\n${stdout}${stderr}`);
    return stdout;
  };
  await until(() => {
    try {
      return run("systemctl is-active basic.target") === "active\n";
    } catch {
      return false;
    }
  }, "systemd takes commands");
  // The tests install the package with dpkg, which does not fetch its dependencies.
  run("dpkg -i /srv/lib*.deb");
  return { root: join("/proc", init(), "root"), run };
}

/** Flags for unshare. With `--kill-child`, killing unshare also kills the container. */
const NAMESPACES = "--cgroup --mount --pid --uts --ipc --net --fork --kill-child --propagation private";

/** The boot script. The container gets its own /dev and cannot change kernel settings. */
const BOOT = `
  mount -t overlay overlay -o "lowerdir=$FOLDER/lower,upperdir=$FOLDER/upper,workdir=$FOLDER/work" "$FOLDER/root"
  cd "$FOLDER/root"
  mount -t proc proc proc
  mount --bind proc/sys proc/sys
  mount -o remount,ro,bind proc/sys
  mount -t sysfs -o ro sysfs sys
  mount -t tmpfs tmpfs sys/fs/cgroup
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  mount -t tmpfs tmpfs run
  mount -t tmpfs tmpfs dev
  for each in null zero full random urandom tty; do
    touch "dev/$each"
    mount --bind "/dev/$each" "dev/$each"
  done
  ln -s /proc/self/fd dev/fd
  ln -s pts/ptmx dev/ptmx
  mkdir dev/shm
  pivot_root . mnt
  umount -l mnt
  exec env -i container=test PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --show-status=0`;

/** Returns the path of this tree's Debian package, which is built once per test run. */
export function debianPackage(): string {
  const file = join(
    process.env["DUCK_TEST_RUN"] ?? mkdtempSync(join(tmpdir(), "duck-package-")),
    "built.deb",
  );
  makeOnce(
    file,
    'built=$(npm run --silent --ignore-scripts package); cp "$(echo "$built" | tail -n 1)" "$1"',
    { DPKG_DEB_COMPRESSOR_TYPE: "none" },
  );
  return file;
}

/**
 * Creates `path` under a file lock unless it exists, because test files run concurrently.
 * @param commands Shell commands that write the result to `$1`.
 */
function makeOnce(path: string, commands: string, variables: Readonly<Record<string, string>>): void {
  const script = `[ -e "$2" ] && exit; ${commands}; mv -T "$1" "$2"`;
  const args = [`${path}.lock`, "sh", "-ec", script, "sh", `${path}.${process.pid}`, path];
  const { status, stdout, stderr } = spawnSync("flock", args, {
    cwd: ROOT,
    env: { ...process.env, ...variables },
    encoding: "utf8",
  });
  if (status !== 0) throw new Error(`Cannot make ${path}:\n${`${stdout}${stderr}`.slice(-2_000)}`);
}

/** The mount point of cgroup v2, in the unified or the hybrid layout. */
function cgroupRoot(): string | null {
  const folders = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];
  return folders.find((folder) => existsSync(join(folder, "cgroup.controllers"))) ?? null;
}
