/** Installs Debian packages as root, without enabling or starting their services. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { CACHE } from "./find.mjs";
import { run } from "./run.mjs";

export const APT_OPTIONS = [
  "--yes",
  "--no-install-recommends",
  "-oAcquire::http::Timeout=20",
  "-oAcquire::Retries=1",
];

/**
 * Package scripts manage services through these commands, which are replaced for this installation only. A new service
 * is registered as disabled, so that later upgrades leave it off. An existing service keeps its state.
 */
const SERVICE_COMMANDS = {
  "invoke-rc.d": "exit 0",
  "deb-systemd-invoke": "exit 0",
  "deb-systemd-helper": replacingArgument("enable", "update-state"),
  "update-rc.d": replacingArgument("defaults", "defaults-disabled"),
};

/** @param {readonly string[]} packages @param {AbortSignal} signal */
export async function installOnSystem(packages, signal) {
  // One broken source does not make the others unusable.
  await run("apt-get", [...APT_OPTIONS, "update"], { signal }).catch(() => undefined);
  const install = [...APT_OPTIONS, "--no-remove", "install"];
  const accepted = await acceptedPackages(install, packages);
  await run("apt-get", [...install, "--download-only", ...accepted], { signal });
  mkdirSync(CACHE, { recursive: true });
  const folder = mkdtempSync(join(CACHE, "dpkg-"));
  try {
    for (const [name, script] of Object.entries(SERVICE_COMMANDS))
      writeFileSync(join(folder, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
    // No time limit applies, because a killed dpkg leaves the system half configured.
    await run("apt-get", [...install, `-oDPkg::Path=${folder}:/usr/sbin:/usr/bin:/sbin:/bin`, ...accepted], {
      env: { DEBIAN_FRONTEND: "noninteractive", NEEDRESTART_SUSPEND: "1" },
    });
  } finally {
    rmSync(folder, { recursive: true });
  }
}

/**
 * Leaves out the packages that apt refuses: those that this release lacks, or Exim on a host with another mail server.
 * @param {readonly string[]} install The arguments of apt-get.
 * @param {readonly string[]} packages
 */
export async function acceptedPackages(install, packages) {
  /** @param {readonly string[]} names */
  const simulate = (names) => run("apt-get", [...install, "--simulate", ...names]);
  try {
    await simulate(packages);
    return packages;
  } catch (error) {
    const results = await Promise.allSettled(packages.map((name) => simulate([name])));
    const accepted = packages.filter((_, at) => results[at]?.status === "fulfilled");
    if (accepted.length === 0) throw error;
    return accepted;
  }
}

/** A script that runs the real command of its name, with one argument replaced. @param {string} from @param {string} to */
function replacingArgument(from, to) {
  return `for argument; do shift; [ "$argument" = ${from} ] && argument=${to}; set -- "$@" "$argument"; done
PATH=/usr/sbin:/usr/bin:/sbin:/bin
exec "\${0##*/}" "$@"`;
}
