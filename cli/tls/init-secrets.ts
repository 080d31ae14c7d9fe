/** Implements `duckctl secrets init`. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { link, mkdir, mkdtemp, rename, rm, stat } from "node:fs/promises";
import { join } from "node:path";
import { ClusterduckError } from "../../common/errors.js";
import { syncDirectory } from "../../common/system/sync-directory.js";
import { DEFAULT_INSTALLATION } from "../../common/tls/authority.js";
import { readPem, replaceFile, unwritable } from "../../common/tls/files.js";

const RANDOM_FILES = ["password", "passphrase", "agent-token", "admin-token", "metrics-token"];
const ALL_FILES = ["ca.crt", "ca.key", ...RANDOM_FILES];
/** Written as hexadecimal, which needs no quoting in a shell, a URL or redis.conf. */
const RANDOM_BYTES = 24;
/**
 * Holds a complete set until every file is in place, so that a run after a crash finds the other half of the CA.
 * `kubectl create secret --from-file` skips subdirectories.
 */
const STAGING = ".unfinished";

/** Creates the missing files, and replaces none. @throws ClusterduckError CONFLICT, DISK_FAILED, INVALID_ARGUMENT */
export async function initSecrets(
  dir: string,
  wallMs: number,
): Promise<{ readonly file: string; readonly isCreated: boolean }[]> {
  if (dir === "") throw new ClusterduckError("INVALID_ARGUMENT", "--dir is empty: expected a directory");
  const staging = join(dir, STAGING);
  const missing = ALL_FILES.filter((name) => !existsSync(join(dir, name)));
  try {
    await assertCompletable(dir, missing);
    if (missing.some((name) => !existsSync(join(staging, name)))) await stage(dir, wallMs);
    for (const name of missing) await link(join(staging, name), join(dir, name));
    if (existsSync(staging)) {
      await syncDirectory(dir);
      await rm(staging, { recursive: true });
    }
  } catch (thrown) {
    throw thrown instanceof ClusterduckError ? thrown : unwritable(dir, thrown);
  }
  return ALL_FILES.map((name) => ({ file: join(dir, name), isCreated: missing.includes(name) }));
}

async function assertCompletable(dir: string, missing: readonly string[]): Promise<void> {
  const conflict = (problem: string, hint: string): ClusterduckError =>
    new ClusterduckError("CONFLICT", `Cannot create the secrets: ${problem}`, { hint });
  for (const name of ALL_FILES.filter((each) => !missing.includes(each))) {
    const file = join(dir, name);
    const stats = await stat(file);
    if (!stats.isFile() || stats.size === 0)
      throw conflict(
        `"${file}" is ${stats.isFile() ? "empty" : "not a file"}`,
        "Remove it, and run this command again",
      );
  }
  if (missing.includes("ca.crt") === missing.includes("ca.key")) return;
  const [present, absent] = missing.includes("ca.key") ? ["ca.crt", "ca.key"] : ["ca.key", "ca.crt"];
  const isStaged =
    missing.every((name) => existsSync(join(dir, STAGING, name))) &&
    (await readPem(join(dir, STAGING, present))) === (await readPem(join(dir, present)));
  if (!isStaged)
    throw conflict(
      `"${join(dir, present)}" exists, but ${absent} is missing`,
      `Restore ${absent}, or remove ${present} to create a new CA`,
    );
}

async function stage(dir: string, wallMs: number): Promise<void> {
  const { createAuthority } = await import("../../common/tls/issue.js");
  const { cert, key } = await createAuthority({ cluster: DEFAULT_INSTALLATION, wallMs });
  await mkdir(dir, { recursive: true, mode: 0o755 });
  await rm(join(dir, STAGING), { recursive: true, force: true });
  const temporary = await mkdtemp(join(dir, `${STAGING}-`));
  try {
    await replaceFile(join(temporary, "ca.crt"), cert, 0o644);
    await replaceFile(join(temporary, "ca.key"), key, 0o600);
    for (const name of RANDOM_FILES)
      await replaceFile(join(temporary, name), randomBytes(RANDOM_BYTES).toString("hex"), 0o600);
    await syncDirectory(temporary);
    await rename(temporary, join(dir, STAGING));
    await syncDirectory(dir);
  } finally {
    await rm(temporary, { recursive: true, force: true });
  }
}
