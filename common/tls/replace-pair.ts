/** Replaces a certificate and its key so that a program can start from the files at every moment. */
import { mkdir, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { hasCode } from "../errors.js";
import { syncDirectory } from "../system/sync-directory.js";
import { makeParentFolder, readPem, replaceFile, unwritable } from "./files.js";
import type { PairFiles } from "./files.js";
import type { KeyPair } from "./issue.js";

/** An older lock was left by a crash. */
const LOCK_STALE_MS = 10_000;
const LOCK_RETRY_MS = 50;

/**
 * The key file holds both keys while the certificate is replaced. `readTlsMaterial` selects the matching one.
 * @param expectedCert If set, nothing is written unless the certificate file still has this text.
 * @throws ClusterduckError DISK_FAILED, CONFIG_UNREADABLE
 */
export async function replaceKeyPairFiles(
  files: PairFiles,
  pair: KeyPair,
  expectedCert?: string,
): Promise<void> {
  await makeParentFolder(files.key);
  const unlock = await lock(files.key);
  try {
    if (expectedCert !== undefined && (await readPem(files.cert)) !== expectedCert) return;
    if (files.cert === files.key) return await replaceFile(files.key, `${pair.cert}${pair.key}`, 0o600);
    const keys = (await readPem(files.key)) ?? "";
    if (!keys.includes(pair.key)) await replaceFile(files.key, `${keys}\n${pair.key}`, 0o600);
    await syncDirectory(dirname(files.key));
    await replaceFile(files.cert, pair.cert, 0o644);
    await syncDirectory(dirname(files.cert));
    await replaceFile(files.key, pair.key, 0o600);
  } finally {
    await unlock();
  }
}

/** Without a lock, a coordinator and `duckctl tls renew` could each write one file of the pair. */
async function lock(file: string): Promise<() => Promise<void>> {
  const path = `${file}.lock`;
  const unlock = (): Promise<void> => rm(path, { recursive: true, force: true });
  for (;;) {
    try {
      await mkdir(path);
      return unlock;
    } catch (cause) {
      if (!hasCode(cause, "EEXIST")) throw unwritable(file, cause);
    }
    const held = await stat(path).catch(() => null);
    if (held !== null && Math.abs(Date.now() - held.mtimeMs) > LOCK_STALE_MS) await unlock();
    else await sleep(LOCK_RETRY_MS);
  }
}
