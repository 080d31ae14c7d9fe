/**
 * One failover with a large dataset, and the return of the former primary: its backup and its resync.
 * Run `npm run build`, then: node --import tsx test/bench/large-dataset.ts [--megabytes 2000] [--json]
 * A quarter of the dataset, up to 512 MiB, is one string. The other values have 1 kB. Nothing is compressed.
 * It needs about three times the dataset in memory, and five times on disk.
 */
import { setTimeout as sleep } from "node:timers/promises";

import { tryOr } from "../../common/errors.js";
import { backupProcessesOf, peakMebibytesOf } from "../support/backup-processes.js";
import { startManagedRedis } from "../support/managed-redis.js";
import { until } from "../support/until.js";
import { readOptions, rounded, textTable } from "./support/figures.js";
import { loadAverage, usageOf } from "./support/process-usage.js";

type Cluster = Awaited<ReturnType<typeof startManagedRedis>>;

const VALUE_BYTES = 1_000;
const KEYS_PER_SCRIPT = 5_000;
const FILL = `local v = string.rep('x', ${VALUE_BYTES}) for i = 1, ${KEYS_PER_SCRIPT} do redis.call('set', ARGV[1] .. ':' .. i, v) end`;
const LIMIT_MS = 1_800_000;

const { numbers, isJson } = readOptions(process.argv.slice(2), { megabytes: 2_000 });
if (numbers.megabytes < 1) throw new Error(`--megabytes is ${numbers.megabytes}, expected at least 1`);
const cleanups: (() => unknown)[] = [];
try {
  const cluster = await startManagedRedis(
    { after: (cleanup) => void cleanups.push(cleanup as () => unknown) },
    {
      // An append-only file has no replication offset, so the former primary needs a backup.
      config: { appendonly: "yes", "auto-aof-rewrite-percentage": "0", rdbcompression: "no" },
      policy: `{max_backup_size: ${Math.ceil(2 * numbers.megabytes) + 10}MB}`,
    },
  );
  await fill(cluster, numbers.megabytes * 1e6);
  const figures = await measure(cluster);
  const rows = Object.entries(figures).map(([name, value]) => [name, String(value)]);
  process.stdout.write(`${isJson ? JSON.stringify(figures) : textTable(["figure", "value"], rows)}\n`);
} finally {
  for (const cleanup of cleanups) await cleanup();
}

async function fill({ primary, replica, sees }: Cluster, bytes: number): Promise<void> {
  const largest = Math.min(2 ** 29, Math.round(bytes / 4));
  await primary.call("SETRANGE", "largest", String(largest - 1), "x");
  for (let filled = largest; filled < bytes; filled += KEYS_PER_SCRIPT * VALUE_BYTES) {
    await primary.call("EVAL", FILL, "0", String(filled));
    await until(async () => (await replica.keys()) === (await primary.keys()), "the replica has caught up");
  }
  await sees(["failovers", "check", "cache"], new RegExp(`Would promote: ${replica.addr}`));
}

async function measure({ primary: former, replica: next, pids, succeed }: Cluster) {
  const { agent, coordinator } = pids();
  const before = { agent: peakMebibytesOf(agent), leader: peakMebibytesOf(coordinator) };
  const keys = await former.keys();
  // The kernel records no peak of private memory.
  const privatePeaks = { leader: 0, agent: 0, backup: 0 };
  const samplePrivate = (name: keyof typeof privatePeaks, pid: number): void => {
    privatePeaks[name] = Math.max(privatePeaks[name], tryOr(() => usageOf(pid).privateMb, 0) || 0);
  };
  const killedMs = performance.now();
  await former.kill("SIGKILL");
  await until(() => next.isWritable(), "the replica is promoted");
  const promotedMs = performance.now();

  await former.start();
  let [writes, refused, backupPeak] = [0, 0, 0];
  const backupSeenMs: number[] = [];
  const sampler = setInterval(() => {
    samplePrivate("leader", coordinator);
    samplePrivate("agent", agent);
    for (const pid of backupProcessesOf(agent)) {
      samplePrivate("backup", pid);
      backupPeak = Math.max(backupPeak, peakMebibytesOf(pid));
      backupSeenMs.push(performance.now());
    }
  }, 20).unref();
  let isOver = false;
  const writing = (async () => {
    for (; !isOver; writes++)
      await Promise.all([next.call("INCR", "writes").catch(() => refused++), sleep(50)]);
  })();
  await until(() => former.isInSync(), "the former primary is a replica", LIMIT_MS).finally(
    () => (isOver = true),
  );
  const rejoinedMs = performance.now();
  clearInterval(sampler);
  await writing;

  const [failover] = JSON.parse(await succeed("failovers", "list", "-o", "json")) as {
    backups: { bytes: number }[];
  }[];
  return {
    keys,
    "backup file, MB": rounded(Number(failover?.backups[0]?.bytes ?? 0) / 1e6, 0),
    "failover, s": rounded((promotedMs - killedMs) / 1_000),
    "backup, s": rounded(((backupSeenMs.at(-1) ?? 0) - (backupSeenMs[0] ?? 0)) / 1_000),
    "restart to replica, s": rounded((rejoinedMs - promotedMs) / 1_000),
    "writes during the return": writes,
    "refused writes": refused,
    "leader peak before, MiB": before.leader,
    "leader peak, MiB": peakMebibytesOf(coordinator),
    "agent peak before, MiB": before.agent,
    "agent peak, MiB": peakMebibytesOf(agent),
    "backup process peak, MiB": backupPeak,
    "leader private, MiB": rounded(privatePeaks.leader, 0),
    "agent private, MiB": rounded(privatePeaks.agent, 0),
    "backup process private, MiB": rounded(privatePeaks.backup, 0),
    "load average": loadAverage(),
  };
}
