import { execFileSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  statfsSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";

const PIECE = Buffer.alloc(1024 * 1024, 1);

/** Unmounts the disks of tests that were killed before they could clean up. */
export function removeOrphanedDisks(): void {
  const mounts = readFileSync("/proc/mounts", "utf8").split("\n");
  for (const line of mounts) {
    const [, path = ""] = line.split(" ");
    const pid = /\/duck-distant-(\d+)-[^/]*\//.exec(path)?.[1];
    if (pid !== undefined && !existsSync(`/proc/${pid}`)) execFileSync("umount", ["--lazy", path]);
  }
}

/** A small tmpfs that a test can fill up. Requires root. */
export class SmallDisk {
  readonly path: string;
  readonly #mebibytes: number;
  #isFull = false;

  constructor(path: string, mebibytes: number) {
    this.path = path;
    this.#mebibytes = mebibytes;
  }

  get isFull(): boolean {
    return this.#isFull;
  }

  mount(): void {
    mkdirSync(this.path, { recursive: true });
    execFileSync("mount", ["-t", "tmpfs", "-o", `size=${this.#mebibytes}m`, "tmpfs", this.path]);
  }

  /** Uses up all free space, as another program on the host might. */
  fill(): void {
    this.#isFull = true;
    const file = openSync(this.#ballast, "a");
    try {
      // Halve the write size until not even one byte fits.
      for (let bytes = PIECE.length; bytes > 0;) {
        try {
          if (writeSync(file, PIECE, 0, bytes) < bytes) bytes = Math.floor(bytes / 2);
        } catch {
          bytes = Math.floor(bytes / 2);
        }
      }
    } finally {
      closeSync(file);
    }
  }

  /** Leaves little free space, so that `fill` is quick on a large disk. */
  shrink(): void {
    const { blocks, bfree, bsize } = statfsSync(this.path);
    this.resize(Math.ceil(((blocks - bfree) * bsize) / PIECE.length) + 10);
  }

  /** Default: to the original size. */
  resize(mebibytes = this.#mebibytes): void {
    // In a user namespace, the current options name a user that does not exist there.
    execFileSync("mount", ["--options-mode", "ignore", "-o", `remount,size=${mebibytes}m`, this.path]);
  }

  free(): void {
    this.#isFull = false;
    rmSync(this.#ballast, { force: true });
  }

  unmount(): void {
    execFileSync("umount", ["--lazy", this.path]);
  }

  get #ballast(): string {
    return join(this.path, "ballast");
  }
}
