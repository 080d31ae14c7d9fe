/** Runs Redis Sentinel on `RedisHost`s, for comparison with clusterduck. The group is named `cache`, and its quorum is 2. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";

import { atEnd } from "./at-end.js";
import { REDIS_PORT, SENTINEL_PORT } from "./redis-hosts.js";
import type { CleanupContext, RedisHost } from "./redis-hosts.js";
import { until } from "./until.js";

export type SentinelHostsOptions = {
  /** The hosts that run a Sentinel. */
  readonly hosts: readonly RedisHost[];
  readonly primary: RedisHost;
  readonly replicas: readonly RedisHost[];
  readonly downAfterMs: number;
  readonly server?: "redis-server" | "valkey-server";
  /** Further lines of each Sentinel's configuration. */
  readonly settings?: readonly string[];
};

/** Resolves when every Sentinel knows the replicas and the other Sentinels. */
export async function installSentinels(
  context: CleanupContext,
  { hosts, primary, replicas, downAfterMs, server = "redis-server", settings = [] }: SentinelHostsOptions,
) {
  // Sentinel searches for replicas only every ten seconds.
  for (const replica of replicas) await until(() => replica.replicatesFrom(primary), "replication");
  const sentinels = hosts.map((host) => {
    const file = join(host.folder, "sentinel.conf");
    writeFileSync(
      file,
      `port ${SENTINEL_PORT}
dir ${host.folder}
protected-mode no
sentinel monitor cache ${primary.ip} ${REDIS_PORT} 2
sentinel down-after-milliseconds cache ${downAfterMs}
${settings.join("\n")}
`,
    );
    host.installCommand("sentinel", [server, file, "--sentinel"]);
    const client = new Redis({ host: host.ip, port: SENTINEL_PORT });
    atEnd(context, () => client.disconnect());
    return client.on("error", () => undefined);
  });
  const untilAllReport = async (text: string, command: string, ...args: readonly string[]): Promise<void> => {
    for (const sentinel of sentinels)
      await until(
        async () => String(await sentinel.call(command, ...args).catch(() => "")).includes(text),
        `the Sentinels report ${text}`,
      );
  };
  // A Sentinel that has not discovered the others cannot win an election.
  await untilAllReport(`slaves=${replicas.length},sentinels=${hosts.length}`, "INFO", "sentinel");
  return { sentinels, untilAllReport };
}
