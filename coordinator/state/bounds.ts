/*
 * What the replicated state keeps at most. Everything here is held in memory by every coordinator and
 * written into every snapshot; what must be kept longer belongs into the metrics and log stores of the user.
 */

export const MAX_EVENTS = 10_000;
export const MAX_FORMER_CONFIGS = 100;
/** Of their texts, in characters: the newest of those before stays whatever it holds. */
export const MAX_FORMER_CONFIGS_SIZE = 8 * 1024 * 1024;
export const MAX_CUTS = 2_000;
/** Those that `explain` tells of. */
export const MAX_CUTS_PER_NODE = 10;
/** Changes of primaries that are over. */
export const MAX_FAILOVERS = 200;
/** Of each; later ones are left out. */
export const MAX_FAILOVER_STEPS = 40;
/** Incidents that are over. */
export const MAX_INCIDENTS = 200;
/** Of each: how often somebody was told. */
export const MAX_INCIDENT_NEWS = 40;
/** Finished runs of one cluster's triggers; pending and started ones are always kept. */
export const MAX_FINISHED_RUNS_PER_CLUSTER = 1_000;
/** What these hold at most, in characters of their JSON: what a trigger writes may be long. */
export const MAX_FINISHED_RUNS_SIZE_PER_CLUSTER = 1024 * 1024;
/** So long the finished runs of a cluster that is no longer configured are kept, milliseconds. */
export const RUNS_OF_GONE_KEPT_MS = 86_400_000;
/** Runs of one trigger that wait before later events join them. */
export const MAX_WAITING_RUNS = 10;
/** End of a run's output that is kept, characters. */
export const MAX_OUTPUT_TAIL = 16_384;

/** Answers of requests, kept for whoever asks again because the first answer was lost. */
export const MAX_REQUESTS = 10_000;
/** So long after a request its answer is kept, milliseconds of the log's stamps. */
export const REQUESTS_KEPT_MS = 600_000;

/** Of the audit trail: what was changed. */
export const MAX_AUDIT = 10_000;
/** Of the audit trail: what was refused; apart, so that whoever is refused a lot hides no change. */
export const MAX_REFUSALS = 2_000;

/**
 * What one of these lists holds at most, in characters of its JSON: a thousand nodes that die together make a record a
 * thousand times as large as one does.
 */
export const MAX_LIST_SIZE = 16 * 1024 * 1024;

/** How much of a list was measured, and what that holds. A memory of what can be measured again, and no part of the state. */
const measured = new WeakMap<readonly unknown[], { readonly count: number; readonly size: number }>();

/**
 * Drops the oldest beyond a number, and beyond what a list may hold; the newest always stays. Returns the newest of those
 * that it has dropped, if any.
 */
export function keepLast<T>(list: T[], count: number, maxSize = MAX_LIST_SIZE): T | undefined {
  const known = measured.get(list) ?? { count: 0, size: 0 };
  let size = known.size;
  for (let at = known.count; at < list.length; at++) size += sizeOfRecord(list[at]);
  let excess = 0;
  while (excess < list.length - 1 && (list.length - excess > count || size > maxSize)) {
    size -= sizeOfRecord(list[excess]);
    excess++;
  }
  // A full list loses one with each that comes: V8 does that in place, where `splice` moves all the others.
  const dropped = excess === 1 ? [list.shift()] : list.splice(0, excess);
  measured.set(list, { count: list.length, size });
  return dropped.at(-1);
}

/** So much of a full list goes at once, rather than a line with each new one. */
const GIVEN_WAY = 0.05;

/** Where a list is full the oldest lines go of whoever has most: nobody can push out what others did. */
export function keepShares<T>(list: T[], count: number, ownerOf: (item: T) => string): void {
  if (list.length <= count) return;
  const counts = new Map<string, number>();
  for (const item of list) counts.set(ownerOf(item), (counts.get(ownerOf(item)) ?? 0) + 1);
  const share = shareOf([...counts.values()], Math.floor(count * (1 - GIVEN_WAY)));
  const kept = list.filter((item) => {
    const owner = ownerOf(item);
    const newer = (counts.get(owner) ?? 0) - 1;
    counts.set(owner, newer);
    return newer < share;
  });
  list.splice(0, list.length, ...kept);
  measured.delete(list);
}

/** How many each may keep so that all fit into `room`; one at least. */
function shareOf(counts: readonly number[], room: number): number {
  let rest = room;
  for (const [at, count] of counts.toSorted((left, right) => left - right).entries()) {
    const share = Math.floor(rest / (counts.length - at));
    if (count > share) return Math.max(1, share);
    rest -= count;
  }
  return Infinity;
}

/** Whether there is room for one more; the oldest one that is over gives way where there is none. */
export function makeRoom<T>(records: Map<string, T>, max: number, isOver: (record: T) => boolean): boolean {
  if (records.size < max) return true;
  for (const [id, record] of records) if (isOver(record)) return records.delete(id);
  return false;
}

/** Of records, which are never changed: those of a new list may have been in another one. */
const sizes = new WeakMap<object, number>();

export function sizeOfRecord(record: unknown): number {
  if (typeof record !== "object" || record === null) return sizeOf(record);
  const size = sizes.get(record) ?? sizeOf(record);
  sizes.set(record, size);
  return size;
}

/** About as many characters as its JSON has. */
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
