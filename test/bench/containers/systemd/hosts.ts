/** The lab's Debian hosts. */
import assert from "node:assert/strict";

import { eventually } from "../kubernetes/api.js";
import { lab } from "../lab.js";

export const HOSTS = ["c1", "c2", "c3"] as const;
export const BOOT_TIMEOUT_MS = 150_000;

export function ipOf(host: string): string {
  return `10.0.0.${host.slice(1)}`;
}

/** Runs shell commands as root, and returns both output streams. @throws Error with the output if one fails. */
export function on(host: string, commands: string, input = ""): Promise<string> {
  return lab(["on", host, "bash", "-ec", `exec 2>&1; ${commands}`], { input });
}

/** Like `on`, for a command whose exit code does not matter. */
export function outputOf(host: string, command: string): Promise<string> {
  return on(host, `${command} || true`);
}

/** Powers hosts on, and resolves when each has finished booting. */
export async function boot(...hosts: readonly string[]): Promise<void> {
  await Promise.all(
    hosts.map(async (host) => {
      await lab(["power-on", host]);
      await eventually(
        async () =>
          assert.match(await outputOf(host, "systemctl is-system-running --wait"), /^(running|degraded)$/m),
        BOOT_TIMEOUT_MS,
      );
    }),
  );
}

/** Boots hosts with blank disks and the package in root's home directory. */
export async function bootBlank(...hosts: readonly string[]): Promise<void> {
  for (const host of hosts) await lab(["erase", host]);
  await boot(...hosts);
  for (const host of hosts) await on(host, "cp /mnt/*.deb .");
}

/** Shuts hosts down together. Resolves to the time that this took, in milliseconds. */
export async function shutDown(...hosts: readonly string[]): Promise<number> {
  const startedMs = performance.now();
  // The shutdown may end the command before it returns.
  await Promise.allSettled(hosts.map((host) => on(host, "systemctl reboot")));
  await Promise.all(hosts.map((host) => lab(["await-off", host])));
  return performance.now() - startedMs;
}

export async function powerOff(...hosts: readonly string[]): Promise<void> {
  await Promise.all(hosts.map((host) => lab(["power-off", host])));
}
