import { link, lstat, mkdir, readlink, stat, symlink, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";

import type { OwnedServer } from "../file/driver.js";
import { findWorkerProcess } from "./processes.js";

const UNIX_PREFIX = "unix@";

/**
 * Makes the servers' Unix sockets available at the same path inside HAProxy's chroot. A socket under the chroot needs
 * one symbolic link for the directory. Any other needs a hard link, renewed whenever its service recreates the socket.
 * Failures (another file system, no permission) are ignored: the server then shows up as unresponsive.
 * @param worker The worker's identity as reported by the runtime API.
 */
export async function linkIntoChroot(worker: string | null, servers: readonly OwnedServer[]): Promise<void> {
  const paths = servers.flatMap(({ address }) =>
    address.startsWith(`${UNIX_PREFIX}/`) ? [address.slice(UNIX_PREFIX.length)] : [],
  );
  if (paths.length === 0) return;
  const workerProcess = await findWorkerProcess(worker);
  const root =
    workerProcess === null ? "/" : await readlink(`/proc/${workerProcess.pid}/root`).catch(() => "/");
  if (root === "/") return;
  for (const path of paths) await linkSocket(path, root).catch(() => undefined);
}

async function linkSocket(path: string, root: string): Promise<void> {
  if (path.startsWith(`${root}/`)) {
    // Inside the chroot this directory is "/", so its outside path must resolve to "/".
    await mkdir(dirname(join(root, root)), { recursive: true });
    await symlink("/", join(root, root));
    return;
  }
  const inside = join(root, path);
  const [outer, inner] = await Promise.all([stat(path), lstat(inside).catch(() => null)]);
  const isLinked = inner?.ino === outer.ino && inner.dev === outer.dev;
  if (isLinked || !outer.isSocket() || inner?.isSocket() === false) return;
  await mkdir(dirname(inside), { recursive: true });
  if (inner !== null) await unlink(inside);
  await link(path, inside);
}
