/**
 * Records the network namespace of a Unix socket's listener, as a hard link `PATH.netNAMESPACE`. The kernel's socket
 * table is not enough: it keeps listing a listener whose file was deleted, and another installation may have put its
 * own socket at that path. A hard link always refers to the socket that it was made for.
 */
import { linkSync, lstatSync, rmSync } from "node:fs";
import type { BigIntStats } from "node:fs";
import { tryOr } from "../errors.js";
import { networkNamespace } from "./host-identity.js";

/** The ID of this process's network namespace. Null on systems without namespaces. */
export function namespaceNumber(): string | null {
  return /\d+/.exec(networkNamespace())?.[0] ?? null;
}

export function markNamespace(path: string): void {
  const mark = markPathOf(path);
  if (mark === null) return;
  try {
    rmSync(mark, { force: true });
    linkSync(path, mark);
  } catch {
    // Not fatal: clients accept an unmarked socket, because older coordinators create no link.
  }
}

/** Removes the link if it still refers to our socket. @param identity That socket's `fileIdentity`. */
export function unmarkNamespace(path: string, identity: string): void {
  const mark = markPathOf(path);
  if (mark !== null && fileIdentity(mark) === identity) rmSync(mark, { force: true });
}

/** Whether the socket is marked, and not for this namespace. */
export function isOfOtherNamespace(path: string): boolean {
  const mark = markPathOf(path);
  return mark !== null && (statOf(path)?.nlink ?? 0n) > 1n && fileIdentity(mark) !== fileIdentity(path);
}

/** Differs between a file and its replacement, even if the inode number is reused. Null if there is no file. */
export function fileIdentity(path: string): string | null {
  const found = statOf(path);
  return found === null ? null : `${found.dev} ${found.ino} ${found.mtimeNs}`;
}

function markPathOf(path: string): string | null {
  const namespace = namespaceNumber();
  return namespace === null ? null : `${path}.net${namespace}`;
}

function statOf(path: string): BigIntStats | null {
  return tryOr(() => lstatSync(path, { bigint: true }), null);
}
