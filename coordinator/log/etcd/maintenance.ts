/** Keeps etcd's database below its quota, at which etcd rejects all writes, and warns when that may fail. */
import { messageOf } from "../../../common/errors.js";
import { formatBytes } from "../../../common/text/format-bytes.js";
import type { MemberProblem } from "../replicated-log.js";
import type { EtcdContext } from "./context.js";
import { isEtcdError, NO_SPACE_HINT, QUOTA_HINT, THEN_RESTART } from "./client/errors.js";

type MaintenanceOptions = Pick<EtcdContext, "client" | "keys" | "clock" | "logger"> & {
  /** Whether the leader compacts etcd's history. */
  readonly compacts: boolean;
  readonly isLeader: () => boolean;
};

/** How much history a compaction keeps, as in Kubernetes. */
const HISTORY_MS = 5 * 60_000;
const SPACE_CHECK_MS = 30_000;
/** A task runs this much more often while its warning is shown, so that the warning disappears soon after its cause. */
const RECHECK_FACTOR = 10;
const QUOTA_WARNING_SHARE = 0.8;
/** The revision of an empty etcd. Compacting it discards nothing, and shows whether this user may compact. */
const FIRST_REVISION = 1n;

const COMPACTION_DENIED: MemberProblem = {
  message:
    "etcd allows only root to compact its history. Unless etcd compacts automatically, its database grows until it rejects all changes",
  hint: `Start etcd with --auto-compaction-retention=1h, set coordinator.store.etcd.compact to false, ${THEN_RESTART}`,
};

type Task = "compaction" | "space";

export class EtcdMaintenance {
  readonly #options: MaintenanceOptions;
  readonly #warnings = new Map<Task, MemberProblem>();
  /** etcd's revision at the last compaction that succeeded. */
  #previousRevision = FIRST_REVISION;
  /** etcd's revision when it began to deny compaction; null while it allows it. */
  #deniedAtRevision: bigint | null = null;

  constructor(options: MaintenanceOptions) {
    this.#options = options;
  }

  get warnings(): readonly MemberProblem[] {
    return [...this.#warnings.values()];
  }

  /** Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([
      this.#repeat("space", SPACE_CHECK_MS, () => this.#checkSpace(), signal),
      this.#options.compacts ? this.#repeat("compaction", HISTORY_MS, () => this.#compact(), signal) : null,
    ]);
  }

  async #repeat(
    task: Task,
    everyMs: number,
    step: () => Promise<MemberProblem | null>,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock, logger } = this.#options;
    let hasFailed = false;
    while (!signal.aborted) {
      try {
        const warning = await step();
        hasFailed = false;
        if (warning !== null && !this.#warnings.has(task)) logger.warn(`etcd.${task}_warning`, warning);
        if (warning === null) this.#warnings.delete(task);
        else this.#warnings.set(task, warning);
      } catch (thrown) {
        if (!hasFailed && !signal.aborted)
          logger.warn("etcd.maintenance_failed", { task, message: messageOf(thrown) });
        hasFailed = true;
      }
      await clock.sleep(this.#warnings.has(task) ? everyMs / RECHECK_FACTOR : everyMs, signal);
    }
  }

  /** Followers only test the permission, so that the status of every coordinator has the warning. */
  async #compact(): Promise<MemberProblem | null> {
    const { client, keys, isLeader } = this.#options;
    const { revision } = await client.range(keys.presences);
    try {
      await client.compact(isLeader() ? this.#previousRevision : FIRST_REVISION);
      this.#previousRevision = revision;
      this.#deniedAtRevision = null;
      return null;
    } catch (thrown) {
      if (!isEtcdError(thrown, "permissionDenied")) throw thrown;
    }
    this.#deniedAtRevision ??= revision;
    // A compaction keeps the revision that it names, so the one before shows whether etcd or its administrator compacts.
    return (await client.isCompacted(keys.identity, this.#deniedAtRevision - 1n)) ? null : COMPACTION_DENIED;
  }

  async #checkSpace(): Promise<MemberProblem | null> {
    const { client } = this.#options;
    const status = await client.status().catch((thrown: unknown) => {
      if (isEtcdError(thrown, "permissionDenied")) return null;
      throw thrown;
    });
    if (status?.errors.some((error) => error.includes("NOSPACE")) === true)
      return { message: "etcd has raised its NOSPACE alarm and rejects all changes", hint: NO_SPACE_HINT };
    let [usedBytes, quotaBytes] = [Number(status?.dbSize ?? 0), Number(status?.dbSizeQuota ?? 0)];
    // Before etcd 3.6, only the metrics have the quota.
    if (quotaBytes === 0) {
      const metrics = await client.metrics();
      usedBytes = gauge(metrics, "etcd_mvcc_db_total_size_in_bytes");
      quotaBytes = gauge(metrics, "etcd_server_quota_backend_bytes");
    }
    if (quotaBytes <= 0 || usedBytes < quotaBytes * QUOTA_WARNING_SHARE) return null;
    return {
      message: `etcd's database uses ${formatBytes(usedBytes)} of its quota of ${formatBytes(quotaBytes)}. At the quota, etcd rejects all changes`,
      hint: QUOTA_HINT,
    };
  }
}

function gauge(metrics: string, name: string): number {
  const line = metrics.split("\n").find((each) => each.startsWith(`${name} `));
  if (line === undefined) throw new Error(`etcd's /metrics has no ${name}`);
  return Number(line.slice(name.length));
}
