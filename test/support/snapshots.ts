/** Helpers that hold a whole snapshot in one buffer. The product streams snapshots, because they can be large. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { crc32 } from "node:zlib";
import type { ServiceClient } from "../../common/grpc/service.js";
import type { ByteChunks } from "../../coordinator/log/replicated-log.js";
import { realDisk } from "../../coordinator/log/storage/disk.js";
import { readSnapshotFile } from "../../coordinator/log/storage/snapshot-file.js";
import type { SnapshotContent } from "../../coordinator/log/transport/peer-transport.js";
import { captureSnapshot, StateMachine } from "../../coordinator/state/machine.js";
import { StateDecoder } from "../../coordinator/state/snapshot.js";
import type { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";

export async function concatPieces(pieces: ByteChunks = []): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  for await (const piece of pieces) all.push(piece);
  return new Uint8Array(Buffer.concat(all));
}

export function contentOf(bytes: Uint8Array): SnapshotContent {
  return { data: [bytes], bytes: bytes.length, checksum: crc32(bytes) };
}

export function snapshotOf(machine: StateMachine): Uint8Array {
  return Buffer.concat([...captureSnapshot(machine.view)]);
}

export function restoreMachine(snapshot: Uint8Array): StateMachine {
  const decoder = new StateDecoder();
  decoder.write(snapshot);
  const machine = new StateMachine();
  Object.assign(machine.view, decoder.end());
  return machine;
}

/** Downloads a snapshot from a coordinator and returns the state in it. */
export async function savedState(control: ServiceClient<typeof ControlService>): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  for await (const { chunk } of control.saveSnapshot({})) chunks.push(chunk);
  const folder = await mkdtemp(join(tmpdir(), "duck-snapshot-"));
  try {
    await writeFile(join(folder, "saved"), chunks);
    return await concatPieces((await readSnapshotFile(realDisk, join(folder, "saved"))).data);
  } finally {
    await rm(folder, { recursive: true });
  }
}
