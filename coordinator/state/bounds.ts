/*
 * Size limits of the replicated state, and helpers that enforce them. Every coordinator holds the state in memory and
 * writes it into every snapshot. Longer history belongs in the operator's metrics and log systems.
 */

export const MAX_EVENTS = 10_000;
export const MAX_FORMER_CONFIGS = 100;
/** Total size of the former configurations, in characters. The newest is kept whatever its size. */
export const MAX_FORMER_CONFIGS_SIZE = 8 * 1024 * 1024;
export const MAX_DECISIONS = 2_000;
/** How many decisions `explain` shows for a node. */
export const MAX_DECISIONS_PER_NODE = 10;
export const MAX_FINISHED_FAILOVERS = 200;
/** Per failover. Later steps are dropped. */
export const MAX_FAILOVER_STEPS = 40;
/** Per failover record. They identify the reports that an agent repeats. */
export const MAX_FENCES_PER_PRIMARY = 40;
/** Per failover record. The oldest are dropped. */
export const MAX_FORMER_NODES = 16;
/** Predictions of `failover: observe`. One cluster cannot evict those of another. */
export const MAX_PREDICTIONS = 2_000;
export const MAX_FINISHED_RESTARTS = 50;
/** The nodes that all finished rolling restarts may list together. The newest restart is kept whatever its size. */
export const MAX_FINISHED_RESTART_NODES = 10_000;
/** How many characters are kept from the end of a restart command's output. */
export const MAX_RESTART_OUTPUT_TAIL = 2_048;
export const MAX_CLOSED_INCIDENTS = 200;
export const MAX_INCIDENT_NOTIFICATIONS = 40;
/** A run is one execution of a trigger. Pending and started runs do not count, and are always kept. */
export const MAX_FINISHED_RUNS_PER_CLUSTER = 1_000;
/** In characters of JSON. A count alone is not enough, because a trigger's output can be long. */
export const MAX_FINISHED_RUNS_SIZE_PER_CLUSTER = 1024 * 1024;
/** How long finished runs are kept for a cluster that was removed from the configuration. */
export const REMOVED_CLUSTER_RUNS_TTL_MS = 86_400_000;
/** Once a trigger has this many pending runs, new events are merged into them. */
export const MAX_PENDING_TRIGGER_RUNS = 10;
/** How many characters are kept from the end of a run's output. */
export const MAX_OUTPUT_TAIL = 16_384;

/** Results kept by request ID, for clients that retry after a lost response. */
export const MAX_REQUESTS = 10_000;
/** How long a request's result is kept, measured by the timestamps of log entries. */
export const REQUEST_TTL_MS = 600_000;

/** Audit log records of accepted changes. */
export const MAX_AUDIT = 10_000;
/** Audit log records of rejected requests. They have their own limit so that they cannot evict changes. */
export const MAX_REFUSALS = 2_000;

export const AVAILABILITY_RETENTION_MS = 90 * 86_400_000;
/** The size up to which an availability history is never compacted, in numbers of 8 bytes. A status change is one. */
export const OWN_AVAILABILITY_SIZE = 48;
/** One history may grow to this size while there is shared space left. */
export const MAX_AVAILABILITY_SIZE = 4_096;
/** The space that all nodes share beyond their own. All clusters share the same amount. */
export const SHARED_AVAILABILITY_SIZE = 100_000;
export const MAX_DATA_GAPS = 1_000;

/** In characters of JSON. A count alone is not enough, because one record can describe a thousand nodes. */
export const MAX_LIST_SIZE = 16 * 1024 * 1024;

/** Caches the total size of the first `count` items of each list. It is not part of the replicated state. */
const listSizes = new WeakMap<readonly unknown[], { readonly count: number; readonly size: number }>();

/** Drops the oldest items beyond `count` or `maxSize`, but never the newest. Returns the last item dropped. */
export function keepLast<T>(list: T[], count: number, maxSize = MAX_LIST_SIZE): T | undefined {
  const cached = listSizes.get(list) ?? { count: 0, size: 0 };
  let size = cached.size;
  for (let at = cached.count; at < list.length; at++) size += sizeOfRecord(list[at]);
  let excess = 0;
  while (excess < list.length - 1 && (list.length - excess > count || size > maxSize)) {
    size -= sizeOfRecord(list[excess]);
    excess++;
  }
  // A full list usually drops one item. V8 does `shift` in place, whereas `splice` moves all other items.
  const dropped = excess === 1 ? [list.shift()] : list.splice(0, excess);
  listSizes.set(list, { count: list.length, size });
  return dropped.at(-1);
}

/** The share of a full list that is freed in one go, so that not every append has to trim it. */
const TRIM_SHARE = 0.05;

/** Trims a full list by dropping the oldest items of the largest owners, so no owner can evict the others. */
export function trimFairly<T>(list: T[], count: number, ownerOf: (item: T) => string): void {
  if (list.length <= count) return;
  const counts = new Map<string, number>();
  for (const item of list) counts.set(ownerOf(item), (counts.get(ownerOf(item)) ?? 0) + 1);
  const quota = quotaOf([...counts.values()], Math.floor(count * (1 - TRIM_SHARE)));
  const remaining = list.filter((item) => {
    const owner = ownerOf(item);
    const newer = (counts.get(owner) ?? 0) - 1;
    counts.set(owner, newer);
    return newer < quota;
  });
  list.splice(0, list.length, ...remaining);
  listSizes.delete(list);
}

/** The largest per-owner quota with which all owners fit into `capacity`. At least 1. */
function quotaOf(counts: readonly number[], capacity: number): number {
  let rest = capacity;
  for (const [at, count] of counts.toSorted((left, right) => left - right).entries()) {
    const quota = Math.floor(rest / (counts.length - at));
    if (count > quota) return Math.max(1, quota);
    rest -= count;
  }
  return Infinity;
}

/** Returns whether another record fits. If the map is full, first evicts its oldest evictable record. */
export function evictIfFull<T>(
  records: Map<string, T>,
  max: number,
  canEvict: (record: T) => boolean,
): boolean {
  if (records.size < max) return true;
  for (const [id, record] of records) if (canEvict(record)) return records.delete(id);
  return false;
}

/** Caches record sizes. Records are immutable, so a size stays valid when a record moves to another list. */
const recordSizes = new WeakMap<object, number>();

export function sizeOfRecord(record: unknown): number {
  if (typeof record !== "object" || record === null) return sizeOf(record);
  const size = recordSizes.get(record) ?? sizeOf(record);
  recordSizes.set(record, size);
  return size;
}

/** Estimates the length of the value's JSON, in characters. */
export function sizeOf(value: unknown): number {
  if (typeof value === "string") return value.length + 3;
  if (typeof value !== "object" || value === null) return 6;
  let size = 2;
  if (Array.isArray(value)) {
    for (const each of value) size += sizeOf(each);
    return size;
  }
  const record = value as Readonly<Record<string, unknown>>;
  for (const name in record) size += name.length + 3 + sizeOf(record[name]);
  return size;
}
