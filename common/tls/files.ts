import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import {
  chmod,
  chown,
  lchown,
  link,
  mkdir,
  readFile,
  readdir,
  rename,
  rm,
  stat,
  writeFile,
} from "node:fs/promises";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { ClusterduckError, causedBy, hasCode, messageOf } from "../errors.js";
import { localAddresses } from "../net/host-identity.js";
import { isRootUser } from "../system/current-user.js";
import { installationOfCa, signingAuthority } from "./authority.js";
import { parseCertificates } from "./certificate.js";
import type { Certificate } from "./certificate.js";
import { describeHolders } from "./identity.js";
import type { TlsIdentity, TlsRole } from "./identity.js";
import type { KeyPair } from "./issue.js";

/* Names, reads and writes certificate files. Writes are atomic, and new keys are readable only by their owner. */

export const DEFAULT_TLS_FOLDER = "/etc/clusterduck/tls";

export type PairFiles = { readonly cert: string; readonly key: string };

export function authorityFiles(folder: string): PairFiles {
  return { cert: join(folder, "ca.crt"), key: join(folder, "ca.key") };
}

export function leafFiles(folder: string, { role, name }: Pick<TlsIdentity, "role" | "name">): PairFiles {
  return { cert: join(folder, `${role}-${name}.crt`), key: join(folder, `${role}-${name}.key`) };
}

const LOOPBACK_HOSTS = ["localhost", "127.0.0.1", "::1"];

/** A coordinator's certificate covers its name, its addresses and loopback. Other roles need no hosts. */
export function defaultHosts({ role, name }: Pick<TlsIdentity, "role" | "name">): readonly string[] {
  if (role !== "member") return [];
  const own = name === hostname() ? localAddresses() : [];
  const named = /^[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9_])?$/.test(name) ? [name] : [];
  return [...named, ...own, ...LOOPBACK_HOSTS];
}

/** Adds loopback to a coordinator's hosts, because local programs always connect over it. */
export function withLoopback(role: TlsRole, hosts: readonly string[]): readonly string[] {
  return role === "member" ? [...new Set([...hosts, ...LOOPBACK_HOSTS])] : hosts;
}

/**
 * Writes a new certificate and key. `what` and `hint` are for the error message.
 * @throws ClusterduckError DISK_FAILED, or CONFLICT if either file exists. Nothing is written then.
 */
export async function createKeyPairFiles(
  files: PairFiles,
  pair: KeyPair,
  what: string,
  hint: string,
): Promise<void> {
  // Unlike a rename, a link fails if the file exists.
  const createFile = (file: string, text: string, mode: number): Promise<void> =>
    withTemporary(file, text, mode, async (temporary) => {
      await link(temporary, file).catch((cause: unknown) => {
        if (!hasCode(cause, "EEXIST")) throw cause;
        throw new ClusterduckError("CONFLICT", `Cannot create ${what}: "${file}" already exists`, hint);
      });
      await rm(temporary, { force: true });
    });
  await makeParentFolder(files.key);
  await createFile(files.key, pair.key, 0o600);
  try {
    await createFile(files.cert, pair.cert, 0o644);
  } catch (thrown) {
    await rm(files.key, { force: true });
    throw thrown;
  }
}

/** Writes a file atomically. An existing file keeps its mode and, if possible, its owner: another user may need it. */
export async function replaceFile(file: string, text: string, mode: number): Promise<void> {
  await makeParentFolder(file);
  await withTemporary(file, text, mode, async (temporary) => {
    const existing = await stat(file).catch((thrown: unknown) => {
      if (!hasCode(thrown, "ENOENT")) throw thrown;
    });
    if (existing !== undefined) {
      await chmod(temporary, existing.mode & 0o777);
      if (isRootUser()) await chown(temporary, existing.uid, existing.gid);
      else await chown(temporary, -1, existing.gid).catch(() => undefined);
    }
    await rename(temporary, file);
  });
}

/**
 * Runs `write`. If root creates a coordinator's files, they get the owner of the CA key, because the service runs as
 * that user and must read them.
 */
export async function writeForCaOwner(
  { role, files, caKey }: { readonly role: TlsRole; readonly files: PairFiles; readonly caKey: string },
  write: () => Promise<void>,
): Promise<void> {
  const created = [files.key, files.cert].filter((file) => !existsSync(file));
  await write();
  if (role !== "member" || !isRootUser()) return;
  const { uid, gid } = await stat(caKey);
  for (const file of created) await lchown(file, uid, gid);
}

/** `cert` has all trusted CAs, and `certificate` is the one that signs. `cluster` is the installation's name. */
export type SigningCa = KeyPair & { readonly certificate: Certificate; readonly cluster: string };

/** Reads a CA that clusterduck created. @throws ClusterduckError NOT_FOUND, CONFIG_UNREADABLE, CONFIG_INVALID */
export async function readAuthority(files: PairFiles): Promise<SigningCa> {
  const [cert, key] = await Promise.all([readPem(files.cert), readPem(files.key)]);
  if (cert === null) {
    throw new ClusterduckError(
      "NOT_FOUND",
      `No certificate authority (CA) found: "${files.cert}" does not exist`,
      "Create one with `duckctl tls init`, or select its directory with --dir",
    );
  }
  if (key === null) {
    throw new ClusterduckError(
      "NOT_FOUND",
      `Cannot issue certificates on this host: the CA key "${files.key}" does not exist`,
      "Issue the certificate on the host that has the CA key, and copy the files",
    );
  }
  const certificate = signingAuthority({ cert, key }, { cert: `"${files.cert}"`, key: `"${files.key}"` });
  const cluster = installationOfCa(certificate.commonName);
  if (cluster === null || !certificate.isAuthority) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `Cannot issue certificates with "${files.cert}": it is not a CA created by clusterduck`,
    );
  }
  return { cert, key, certificate, cluster };
}

export type CertificateFile = { readonly file: string; readonly certificate: Certificate };

/** The first certificate of each file, CAs first. @throws ClusterduckError NOT_FOUND, CONFIG_INVALID */
export async function listCertificates(folder: string): Promise<readonly CertificateFile[]> {
  const names = await readdir(folder).catch((cause: unknown) => {
    const hint = "Create certificates with `duckctl tls init`, or select their directory with --dir";
    throw causedBy(cause, "NOT_FOUND", `Cannot read directory "${folder}"`, hint);
  });
  const files = names.filter((name) => name.endsWith(".crt")).sort();
  const found = await Promise.all(files.map((name) => readCertificateFile(join(folder, name))));
  return found.sort(
    (left, right) => Number(right.certificate.isAuthority) - Number(left.certificate.isAuthority),
  );
}

/** @throws ClusterduckError NOT_FOUND, CONFIG_UNREADABLE, CONFIG_INVALID */
export async function readCertificateFile(file: string): Promise<CertificateFile> {
  const pem = await readPem(file);
  if (pem === null) throw new ClusterduckError("NOT_FOUND", `File "${file}" does not exist`);
  return { file, certificate: parseCertificates(pem, `"${file}"`)[0] };
}

/** Reads a PEM file; null if it does not exist. @throws ClusterduckError CONFIG_UNREADABLE */
export async function readPem(file: string): Promise<string | null> {
  try {
    return await readFile(file, "utf8");
  } catch (cause) {
    if (hasCode(cause, "ENOENT")) return null;
    throw causedBy(cause, "CONFIG_UNREADABLE", `Cannot read "${file}"`);
  }
}

export async function makeParentFolder(file: string): Promise<void> {
  try {
    await mkdir(dirname(file), { recursive: true, mode: 0o755 });
  } catch (cause) {
    throw unwritable(file, cause);
  }
}

async function withTemporary(
  file: string,
  text: string,
  mode: number,
  use: (temporary: string) => Promise<void>,
): Promise<void> {
  const temporary = `${file}.${randomUUID()}.tmp`;
  try {
    await writeFile(temporary, text, { flag: "wx", mode, flush: true });
    await use(temporary);
  } catch (cause) {
    await rm(temporary, { force: true });
    throw cause instanceof ClusterduckError ? cause : unwritable(file, cause);
  }
}

export function unwritable(file: string, cause: unknown): ClusterduckError {
  const code = (cause as NodeJS.ErrnoException).code;
  const isDenied = code === "EACCES" || code === "EPERM" || code === "EROFS";
  return new ClusterduckError(
    "DISK_FAILED",
    `Cannot write "${file}": ${isDenied ? "permission denied" : messageOf(cause)}`,
    { cause, ...(isDenied ? { hint: "Run this as root, or use a directory that you can write to" } : {}) },
  );
}

/** The certificate's holder, for listings. */
export function describeHolder(certificate: Certificate): string {
  if (certificate.identity !== null) return describeHolders(certificate.identity.role, certificate.names);
  if (certificate.conflict !== undefined) return `none (it ${certificate.conflict})`;
  return certificate.isAuthority ? "CA" : JSON.stringify(certificate.commonName);
}
