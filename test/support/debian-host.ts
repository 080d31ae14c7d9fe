/**
 * A Debian host of its own for programs that are installed as packages, with its own systemd: a root made by debootstrap in
 * namespaces of its own. Needs root and debootstrap (Linux, control groups of version 2).
 */
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { fileURLToPath } from "node:url";

import { atEnd } from "./at-end.js";
import { until } from "./until.js";

const ROOT = fileURLToPath(new URL("../..", import.meta.url));
const SUITE = "bookworm";
const PACKAGES = ["systemd-sysv", "logrotate", "dbus", "systemd-resolved"];
/** Made once, as that takes a minute and 100 MB of Debian's packages. */
const BASE = join(tmpdir(), `clusterduck-debian-${SUITE}-${PACKAGES.join("-")}`);

export type DebianHost = {
  /** Where the tests see its files. */
  readonly root: string;
  /** Runs shell commands there. @throws Error with what they wrote when one of them fails. */
  readonly run: (commands: string) => string;
};

/** Why there can be none here, in words for a test that is left out; null: there can. */
export function debianHostProblem(): string | null {
  if (process.getuid?.() !== 0) return "a host of its own needs root";
  if (spawnSync("debootstrap", ["--version"]).status !== 0)
    return "it needs debootstrap (apt-get install debootstrap)";
  return groupsFolder() === null ? "it needs control groups of version 2" : null;
}

/** Starts one; it ends with the test. */
export async function startDebianHost(t: TestContext): Promise<DebianHost> {
  makeOnce(BASE, `debootstrap --variant=minbase --include=${PACKAGES.join()} ${SUITE} "$1"`);
  const folder = mkdtempSync(join(tmpdir(), "duck-debian-"));
  atEnd(t, () => rmSync(folder, { recursive: true, force: true }));
  for (const name of ["upper", "work", "root"]) mkdirSync(join(folder, name));
  const group = join(groupsFolder() ?? "", `duck-${process.pid}`);
  mkdirSync(group);
  const script = `echo $$ > ${group}/cgroup.procs; exec unshare ${NAMESPACES} sh -ec '${BOOT}'`;
  const unshare = spawn("sh", ["-c", script], {
    env: { ...process.env, BASE, FOLDER: folder },
    stdio: "inherit",
  });
  atEnd(t, async () => {
    const ended = new Promise((resolve) => unshare.once("exit", resolve));
    unshare.kill("SIGKILL");
    await ended;
    // Those of its services are empty, and go from the innermost to the outermost.
    await until(
      () => spawnSync("find", [group, "-depth", "-type", "d", "-delete"]).status === 0,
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
  return { root: join("/proc", init(), "root"), run };
}

/** They end with the process that made them. */
const NAMESPACES = "--cgroup --mount --pid --uts --ipc --net --fork --kill-child --propagation private";

/** The host sees its own devices, and can change no setting of the kernel. */
const BOOT = `
  mount -t overlay overlay -o "lowerdir=$BASE,upperdir=$FOLDER/upper,workdir=$FOLDER/work" "$FOLDER/root"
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

/** The package of this tree. Built once for all tests of a run. */
export function debianPackage(): string {
  const file = join(
    process.env["DUCK_TEST_RUN"] ?? mkdtempSync(join(tmpdir(), "duck-package-")),
    "built.deb",
  );
  makeOnce(
    file,
    'built=$(npm run --silent --ignore-scripts package); cp "$(echo "$built" | tail -n 1)" "$1"',
  );
  return file;
}

/** Tests run side by side: one makes it, and the others wait. @param commands They make it as `$1`. */
function makeOnce(path: string, commands: string): void {
  const script = `[ -e "$2" ] && exit; ${commands}; mv -T "$1" "$2"`;
  const args = [`${path}.lock`, "sh", "-ec", script, "sh", `${path}.${process.pid}`, path];
  const { status, stdout, stderr } = spawnSync("flock", args, { cwd: ROOT, encoding: "utf8" });
  if (status !== 0) throw new Error(`Cannot make ${path}:\n${`${stdout}${stderr}`.slice(-2_000)}`);
}

/** Where control groups of version 2 are, alone or beside the older ones. */
function groupsFolder(): string | null {
  const folders = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];
  return folders.find((folder) => existsSync(join(folder, "cgroup.controllers"))) ?? null;
}
