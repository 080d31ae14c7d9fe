import { closeSync, fdatasyncSync, openSync, statfsSync, writeFileSync, writeSync } from "node:fs";
import { dirname } from "node:path";
import { formatBytes } from "../../../common/text/format-bytes.js";

const BUFFER_BYTES = 2 ** 20;
/** One large flush at the end would stall the fsync of Redis or of the Raft log on the same disk. */
const SYNC_EVERY_BYTES = 8 * 2 ** 20;
const DISK_RESERVE_BYTES = 256 * 2 ** 20;

/** A new file with a size limit. Writes block the process, so a slow disk slows the reads from Redis down. */
export class BackupFile {
  readonly #folder: string;
  readonly #descriptor: number;
  readonly #bytesMax: number;
  readonly #buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  #bytes = 0;

  constructor(path: string, bytesMax: number) {
    this.#folder = dirname(path);
    this.#descriptor = openSync(path, "wx", 0o600);
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** @throws Error when the file would exceed its limit or fill the disk. */
  append(piece: Buffer): void {
    if (this.#bytes + piece.length > this.#bytesMax)
      throw new Error(`it is larger than failover_policy.max_backup_size (${this.#bytesMax} bytes)`);
    for (let at = 0; at < piece.length;) {
      const copied = piece.copy(this.#buffer, this.#bytes % BUFFER_BYTES, at);
      at += copied;
      this.#bytes += copied;
      if (this.#bytes % BUFFER_BYTES === 0) this.#write(this.#buffer);
      if (this.#bytes % SYNC_EVERY_BYTES === 0) fdatasyncSync(this.#descriptor);
    }
  }

  /** Overwrites the start of the file with `header`, and makes the content durable. */
  finish(header: Buffer): void {
    this.#write(this.#buffer.subarray(0, this.#bytes % BUFFER_BYTES));
    writeSync(this.#descriptor, header, 0, header.length, 0);
    fdatasyncSync(this.#descriptor);
  }

  close(): void {
    closeSync(this.#descriptor);
  }

  #write(content: Buffer): void {
    const { bavail, bsize } = statfsSync(this.#folder);
    // Redis may share the disk, and its resync stores a file of about the same size.
    if (bavail * bsize < DISK_RESERVE_BYTES + this.#bytes)
      throw new Error(
        `there is not enough free space in ${this.#folder}: a backup needs twice its size, plus ${formatBytes(DISK_RESERVE_BYTES)}`,
      );
    writeFileSync(this.#descriptor, content);
  }
}
