/** Snapshots in etcd. They are compressed and stored in parts, and one key points to the current one. */
import { createGunzip } from "node:zlib";
import type { LogSnapshot } from "../replicated-log.js";
import type { EtcdContext } from "./context.js";
import type { EntryCache } from "./entry-cache.js";
import { retryRead } from "./mirror.js";
import { isPresent, isUnchanged, put, removeAll } from "./client/operations.js";
import { readParts, writeSnapshot } from "./parts.js";

export async function loadSnapshot(context: EtcdContext): Promise<LogSnapshot | null> {
  const { client, keys, record } = context;
  for (;;) {
    if (record.snapshot === null) return null;
    const { index, term, name, parts } = record.snapshot;
    // All parts are read up front, because they are deleted as soon as there is a newer snapshot.
    const gzipped = await retryRead(context, () => readParts(context, ["snapshots", index, name], parts));
    if (gzipped !== null) return { last: { index, term }, data: gunzip(gzipped) };
    // A newer snapshot has replaced this one.
    record.reset(await retryRead(context, () => client.range(keys.tier)));
  }
}

/** Stores a snapshot, unless one as recent exists, and deletes the entries and the snapshots that it replaces. */
export async function saveSnapshot(
  context: EtcdContext,
  entries: EntryCache,
  snapshot: LogSnapshot,
): Promise<void> {
  const { client, keys, record } = context;
  const { last } = snapshot;
  if (last.index <= (record.snapshot?.index ?? 0)) return;
  const snapshotRef = await writeSnapshot(context, snapshot);
  const { succeeded } = await client.transact({
    compare: [
      isUnchanged(keys.snapshot, record.revisionOf(keys.snapshot)),
      isPresent(keys.entry(last.index)),
    ],
    success: [
      put(keys.snapshot, JSON.stringify(snapshotRef)),
      // The last entry stays, because the transaction that appends the next one compares its revision.
      removeAll(keys.entriesBefore(last.index)),
      removeAll(keys.partsBefore("entries", last.index + 1)),
      removeAll(keys.partsBefore("snapshots", last.index)),
    ],
    // Another coordinator has saved a snapshot first.
    failure: [removeAll(keys.parts("snapshots", last.index, snapshotRef.name))],
  });
  if (succeeded) entries.onSnapshot(last);
  record.reset(await client.range(keys.tier));
}

async function* gunzip(gzipped: Uint8Array): AsyncGenerator<Uint8Array> {
  yield* createGunzip().end(gzipped);
}
