/** The first month of an installation: restarts, reinstallations, reboots and a power cut, and then the removal. */
import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";

import { eventually } from "../kubernetes/api.js";
import { SWITCHOVER } from "../kubernetes/drill.js";
import { PlainClient, callOnce } from "../plain-client.js";
import type { SystemdDrill } from "./drill.js";
import { BOOT_TIMEOUT_MS, HOSTS, boot, ipOf, on, powerOff, shutDown } from "./hosts.js";
import type { Installation } from "./installation.js";

const WRITABLE_AFTER_BOOT_MS = 5_000;
/** Well below the 20 s for which `pre-stop` waits for a switchover. */
const SHUTDOWN_MS = 10_000;
/** Longer than any delay between reconnection attempts takes to reach its maximum. */
const LATE_MS = 30_000;
const INSTALL = "apt-get install -y ./clusterduck_*.deb";

function atPrimary(name: string, title: string, command: string): SystemdDrill {
  return { name, title, goal: SWITCHOVER, run: async ({ primary }) => void (await on(primary, command)) };
}

/** Boots the last hosts, and measures from the end of their boot to the first write. */
async function bootLast(installation: Installation, ...hosts: readonly string[]): Promise<string> {
  await boot(...hosts);
  const bootedMs = performance.now();
  const client = new PlainClient(installation.target(), 500);
  try {
    while ((await client.call("SET", "booted", 1).catch(() => null)) !== "OK") {
      assert.ok(performance.now() - bootedMs < BOOT_TIMEOUT_MS, "Writes do not resume");
      await delay(50);
    }
  } finally {
    client.close();
  }
  const note = `writable ${secondsOf(performance.now() - bootedMs)} after the last boot`;
  assert.ok(performance.now() - bootedMs <= WRITABLE_AFTER_BOOT_MS, note);
  return note;
}

/** Shuts all hosts down together, and boots them again. The `late` ones boot after the others. */
async function rebootAll(installation: Installation, late: readonly string[] = HOSTS): Promise<string> {
  const shutdownMs = await shutDown(...HOSTS);
  if (late.length < HOSTS.length) {
    await boot(...HOSTS.filter((host) => !late.includes(host)));
    await delay(LATE_MS);
  }
  const note = `shut down in ${secondsOf(shutdownMs)}, ${await bootLast(installation, ...late)}`;
  assert.ok(shutdownMs <= SHUTDOWN_MS, note);
  return note;
}

function secondsOf(ms: number): string {
  return `${(ms / 1_000).toFixed(1)} s`;
}

export const MAINTENANCE_DRILLS: readonly SystemdDrill[] = [
  atPrimary("restart-redis", "Redis restarted", "systemctl restart redis-server"),
  atPrimary("reinstall", "clusterduck reinstalled", `${INSTALL} --reinstall`),
  atPrimary(
    "reinstall-redis",
    "Redis reinstalled",
    "apt-get install -y --reinstall redis-server redis-tools",
  ),
  {
    name: "reboot-primary",
    title: "Primary's host rebooted",
    goal: SWITCHOVER,
    run: async ({ primary }) => {
      await shutDown(primary);
      await boot(primary);
    },
  },
  {
    name: "reboot-all",
    title: "All hosts rebooted",
    goal: { lost: 0 },
    run: ({ installation }) => rebootAll(installation),
  },
  {
    name: "reboot-all-primary-late",
    title: "All rebooted, the primary's host 30 s later",
    goal: { lost: 0 },
    run: ({ installation, primary }) => rebootAll(installation, [primary]),
  },
  {
    name: "reboot-all-replicas-late",
    title: "All rebooted, the replicas' hosts 30 s later",
    goal: { lost: 0 },
    run: ({ installation, primary }) =>
      rebootAll(
        installation,
        HOSTS.filter((host) => host !== primary),
      ),
  },
  {
    name: "power-cut",
    title: "All hosts powered off",
    goal: { lost: 0 },
    run: async ({ installation }) => {
      await powerOff(...HOSTS);
      return bootLast(installation, ...HOSTS);
    },
  },
];

export const REMOVAL_DRILLS: readonly SystemdDrill[] = [
  {
    name: "remove-and-install",
    title: "Package removed, and installed again",
    goal: SWITCHOVER,
    run: async ({ primary }) => {
      await on(primary, "apt-get remove -y clusterduck");
      const commands = (await on(primary, INSTALL)).match(/(?<=Start it with: ).*/g) ?? [];
      await on(primary, commands.join("\n"));
      assert.match(
        await on(primary, "systemctl show -P ExecStart redis-server"),
        /--replicaof 127\.0\.0\.1 0/,
      );
    },
  },
  {
    name: "purge",
    title: "Package purged, then Redis restarted",
    goal: SWITCHOVER,
    isFinal: true,
    run: async ({ installation, primary }) => {
      const output = await on(primary, "apt-get purge -y clusterduck");
      console.error(output.replaceAll(/^(?=.)/gm, "    ").trimEnd());
      assert.match(output, /Redis \S+ stays a replica/);
      const ownProxy = { ...installation.target(), host: ipOf(primary) };
      assert.equal(await callOnce(ownProxy, "SET", "purged", 1), "OK");
      await delay(15_000);
      await on(primary, "systemctl restart redis-server");
      const server = installation.target(ipOf(primary));
      await eventually(
        async () =>
          assert.match(String(await callOnce(server, "INFO", "replication")), /master_link_status:up/),
        60_000,
      );
      // Without a replacement, the coordinator's removal asks for confirmation.
      for (const command of output.match(/(?<=: )duckctl (agents|coordinators) remove .*\w/g) ?? [])
        await on(installation.proxy, `${command} --yes`);
      await eventually(
        async () =>
          assert.doesNotMatch(
            await installation.duckctl("status"),
            new RegExp(`^error|\\b${primary}\\b`, "m"),
          ),
        60_000,
      );
    },
  },
];
