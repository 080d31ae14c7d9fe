/**
 * Prepares a running Redis server for its cluster. The settings are changed live and saved by Redis itself, because a
 * restart with `appendonly yes` and no append-only file would start with an empty dataset.
 */
import { copyFile, lchown, constants, readFile, stat } from "node:fs/promises";
import type { ScheduledNode } from "../../../common/model/assignment.js";
import { systemClock } from "../../../common/async/clock.js";
import { ClusterduckError, causedBy, hasCode } from "../../../common/errors.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { counted } from "../../../common/text/plural.js";
import { loadConfFile } from "../../../common/redis/conf-file.js";
import type { RedisDriver } from "../client/driver.js";
import { endpointLoader, isSameRedisUser } from "../../../common/redis/endpoint.js";
import { parseStatus } from "../../../common/redis/status.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { HostChange } from "../../../agent/module.js";

type Setting = { readonly name: string; readonly from: string; readonly to: string; readonly text: string };

/**
 * Plans the password, the address and persistence. The change exists even without new settings, because an interrupted
 * run may have left them unsaved.
 * @param host The address of this host that the other hosts use.
 * @throws ClusterduckError CONFLICT if the server cannot work in the cluster.
 */
export async function planRedisSettings(
  driver: RedisDriver,
  assigned: ScheduledNode,
  host: string,
): Promise<HostChange & { readonly isNeeded: boolean }> {
  const info = await driver.info();
  const status = parseStatus(info);
  const file = info.get("config_file") ?? "";
  if (file === "")
    throw new ClusterduckError(
      "CONFLICT",
      `Redis at ${driver.addr} was started without a configuration file`,
      {
        hint: "Start it with one, so that it can save its settings and its role",
      },
    );
  await assertRewritable(file);
  // The password comes first, so that the server is never reachable without it.
  const settings = [
    ...(await passwordSetting(driver, assigned, status)),
    ...(await bindSetting(driver, host)),
    ...((await driver.getConfig("appendonly")) === "yes"
      ? []
      : [{ name: "appendonly", from: "no", to: "yes", text: "appendonly yes" }]),
  ];
  const copy = `${file}.clusterduck-original`;
  return {
    isNeeded: settings.length > 0,
    lines: [
      `Redis, without a restart. It saves its settings in ${file}; a copy stays in ${copy}`,
      ...settings.map(({ text }) => text),
    ],
    apply: async ({ onFailure, signal, say }) => {
      await keepCopy(file, copy);
      // A server that cannot write its file is found before anything has changed.
      await saveSettings(driver, file, signal);
      onFailure(async () => {
        await driver.info();
        for (const { name, from } of settings.toReversed()) await driver.setConfig(name, from);
        await saveSettings(driver, file);
      });
      for (const { name, to } of settings) await driver.setConfig(name, to);
      if (status.keys > 0) say("Waiting until Redis has written its append-only file ...\n");
      await saveSettings(driver, file, signal);
    },
  };
}

/** CONFIG REWRITE copies all users and modules into the main file, and Redis does not start if it finds one twice. */
async function assertRewritable(file: string): Promise<void> {
  const text = await readFile(file, "utf8").catch((thrown: unknown) => {
    throw causedBy(thrown, "DISK_FAILED", `Cannot read "${file}"`);
  });
  const places = (await loadConfFile(text, file))
    .filter(({ name, isIncluded }) => isIncluded === true && (name === "user" || name === "loadmodule"))
    .map(({ name, place }) => `${place} (${name})`);
  if (places.length > 0)
    throw new ClusterduckError(
      "CONFLICT",
      `Setup and failover run CONFIG REWRITE, after which Valkey and Redis 7 or later cannot start, because it duplicates these included lines: ${places.join(", ")}`,
      `Move them into ${file}, so that each user and module is defined once. Then repeat this command. Redis needs no restart`,
    );
}

async function passwordSetting(
  driver: RedisDriver,
  { node, checks }: ScheduledNode,
  { keys, connectedReplicas }: ServerStatus,
): Promise<readonly Setting[]> {
  const { username, passwords } = await endpointLoader(checks, node.addr)();
  const from = await driver.getConfig("requirepass");
  const [to] = passwords;
  if (to === undefined && (await driver.getConfig("protected-mode")) === "yes")
    throw new ClusterduckError(
      "CONFLICT",
      `Cluster "${node.cluster}" has no password, and Redis refuses other hosts without one (protected mode)`,
      { hint: "Add `password` to the cluster's health check: duckctl config edit" },
    );
  // The login has succeeded, so a server that needs a password has the right one.
  if (to === undefined || !isSameRedisUser(username, "default") || driver.isAuthenticated) return [];
  const warnings = [
    ...(keys === 0 ? [] : [`The server has ${counted(keys, "key")}: give its clients that password first`]),
    ...(connectedReplicas === 0 ? [] : ["Its replicas cannot reconnect until you have set them up too"]),
  ];
  if ((await driver.getConfig("aclfile")) !== "")
    throw new ClusterduckError(
      "CONFLICT",
      `Redis at ${driver.addr} needs no password, and its aclfile would override requirepass at the next start`,
      [
        `Run \`ACL SETUSER default '>PASSWORD'\` with the password of cluster "${node.cluster}", and \`ACL SAVE\`, then repeat this command`,
        ...warnings,
      ].join(". "),
    );
  const text = [`requirepass (the password of cluster ${node.cluster})`, ...warnings].join(". ");
  return [{ name: "requirepass", from, to, text }];
}

async function bindSetting(driver: RedisDriver, host: string): Promise<readonly Setting[]> {
  const from = await driver.getConfig("bind");
  const covering = [host, ...(host.includes(":") ? ["::", "::*"] : ["0.0.0.0", "*"])];
  if (from === "" || from.split(" ").some((each) => covering.includes(each.replace(/^-/, "")))) return [];
  // Redis 6 connects to its primary from the first address.
  const to = `${host} ${from}`;
  return [{ name: "bind", from, to, text: `bind ${to}` }];
}

/** The file must not say `appendonly yes` before the first append-only file is complete. */
async function saveSettings(driver: RedisDriver, file: string, signal?: AbortSignal): Promise<void> {
  for (;;) {
    signal?.throwIfAborted();
    const info = await driver.info();
    if (info.get("aof_enabled") !== "1") break;
    const isWriting = ["aof_rewrite_in_progress", "aof_rewrite_scheduled"].map((key) => info.get(key));
    if (isWriting[0] !== "1" && info.get("aof_last_bgrewrite_status") === "err")
      throw new ClusterduckError("DISK_FAILED", `Redis at ${driver.addr} cannot write its append-only file`, {
        hint: "See the log of Redis",
      });
    if (!isWriting.includes("1")) break;
    await systemClock.sleep(TIMING.overdueMs);
  }
  await driver.rewriteConfig().catch((cause: unknown) => {
    throw new ClusterduckError(
      "CONFLICT",
      `Redis cannot save its settings in ${file}: CONFIG REWRITE failed`,
      {
        cause,
        hint: "Let the user of Redis write to the file and its directory. Failover saves each server's role there too",
      },
    );
  });
}

/** The first copy is never overwritten. It may contain a password, so it gets the permissions of the original. */
async function keepCopy(file: string, copy: string): Promise<void> {
  try {
    const { uid, gid } = await stat(file);
    await copyFile(file, copy, constants.COPYFILE_EXCL);
    await lchown(copy, uid, gid);
  } catch (thrown) {
    if (!hasCode(thrown, "EEXIST")) throw causedBy(thrown, "DISK_FAILED", `Cannot copy "${file}"`);
  }
}
