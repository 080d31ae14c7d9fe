/**
 * The file that keeps the series across a restart. After a header with the version, it has blocks: a 32-bit length and
 * gzip data, whose checksum reveals damage. A block has records: a 16-bit length, the JSON `[cluster, addr]`, and the
 * bytes of the series. Working block by block keeps each event loop turn short.
 */
import { dirname } from "node:path";
import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";

import { ClusterduckError } from "../../common/errors.js";
import { createAtomically } from "../log/storage/disk.js";
import type { Disk } from "../log/storage/disk.js";
import type { MeasurementStore } from "./measurement-store.js";
import { SERIES_BYTES } from "./series.js";

export const MEASUREMENTS_FILE = "measurements.bin";

const HEADER = Buffer.from("clusterduck measurements 1\n");
const SERIES_PER_BLOCK = 200;
/** Far above the size of a real block. It limits what a damaged file can allocate. */
const BLOCK_MAX_BYTES = 8 * 1024 * 1024;
/** The file never takes the last of the disk space, which the Raft log needs. */
const FREE_MIN_BYTES = 64 * 1024 * 1024;

/** Replaces the file atomically. @throws ClusterduckError DISK_FULL, DISK_FAILED; the signal's reason. */
export async function saveMeasurements(
  store: Pick<MeasurementStore, "all">,
  { disk, path, signal }: { readonly disk: Disk; readonly path: string; readonly signal?: AbortSignal },
): Promise<void> {
  const all = [...store.all()];
  if (all.length === 0) return disk.remove(path);
  if ((await disk.freeBytes(dirname(path))) < FREE_MIN_BYTES + all.length * SERIES_BYTES.cluster)
    throw new ClusterduckError("DISK_FULL", "the disk is nearly full");
  await createAtomically(disk, path, async (file) => {
    await file.write(HEADER, 0);
    let position = HEADER.length;
    for (let first = 0; first < all.length; first += SERIES_PER_BLOCK) {
      signal?.throwIfAborted();
      const records = all.slice(first, first + SERIES_PER_BLOCK).flatMap(({ cluster, addr, series }) => {
        const name = Buffer.from(JSON.stringify([cluster, addr]));
        return [lengthPrefix(name, 2), name, series.bytes];
      });
      const block = await promisify(gzip)(Buffer.concat(records), { level: 1 });
      await file.write(Buffer.concat([lengthPrefix(block, 4), block]), position);
      position += 4 + block.length;
    }
  });
}

/** Restores the series in the file. @throws for an unknown version or at the first damaged block. */
export async function loadMeasurements(
  store: Pick<MeasurementStore, "restore">,
  { disk, path }: { readonly disk: Disk; readonly path: string },
): Promise<void> {
  const reader = await disk.openReader(path);
  try {
    if (!HEADER.equals(await reader.read(HEADER.length)))
      throw new Error("it is damaged, or has the format of another version");
    for (let prefix = await reader.read(4); prefix.length > 0; prefix = await reader.read(4)) {
      const length = prefix.length === 4 ? prefix.readUInt32BE() : 0;
      const block = await reader.read(Math.min(length, BLOCK_MAX_BYTES));
      const records = await promisify(gunzip)(block, { maxOutputLength: BLOCK_MAX_BYTES }).catch(
        (cause: unknown) => {
          throw new Error("it is damaged", { cause });
        },
      );
      restoreRecords(store, records);
    }
  } finally {
    await reader.close();
  }
}

function restoreRecords(store: Pick<MeasurementStore, "restore">, records: Buffer): void {
  for (let at = 0; at < records.length;) {
    const nameEnd = at + 2 + records.readUInt16BE(at);
    const [cluster, addr] = JSON.parse(records.toString("utf8", at + 2, nameEnd)) as [string, string];
    at = nameEnd + SERIES_BYTES[addr === "" ? "cluster" : "node"];
    store.restore({ cluster, addr }, records.subarray(nameEnd, at));
  }
}

function lengthPrefix({ length }: Buffer, bytes: number): Buffer {
  const prefix = Buffer.alloc(bytes);
  prefix.writeUIntBE(length, 0, bytes);
  return prefix;
}
