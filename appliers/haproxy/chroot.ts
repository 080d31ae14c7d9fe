import { link, lstat, mkdir, readlink, stat, symlink, unlink } from "node:fs/promises";
import { dirname, join } from "node:path";

import type { OwnedServer } from "../file/driver.js";
import { processOf } from "./processes.js";

const SOCKET = "unix@";

/**
 * A HAProxy in a chroot opens the path of a unix socket inside it. So sockets get the same path there: by a link for the
 * folder itself, or else one for each socket, which has to be made anew whenever its service has made it anew. Where that
 * is not possible (another file system, or not our chroot), HAProxy gets no answer, and is asked about that.
 * @param worker As seen over a socket of HAProxy's.
 */
export async function offerSockets(worker: string | null, servers: readonly OwnedServer[]): Promise<void> {
  const paths = servers.flatMap(({ address }) =>
    address.startsWith(`${SOCKET}/`) ? [address.slice(SOCKET.length)] : [],
  );
  if (paths.length === 0) return;
  const found = await processOf(worker);
  const root = found === null ? "/" : await readlink(`/proc/${found.pid}/root`).catch(() => "/");
  if (root === "/") return;
  for (const path of paths) await offer(path, root).catch(() => undefined);
}

async function offer(path: string, root: string): Promise<void> {
  if (path.startsWith(`${root}/`)) {
    // In there its folder is "/", so the way from outside has to lead back to that.
    await mkdir(dirname(join(root, root)), { recursive: true });
    await symlink("/", join(root, root));
    return;
  }
  const inside = join(root, path);
  const [outer, inner] = await Promise.all([stat(path), lstat(inside).catch(() => null)]);
  const isThere = inner?.ino === outer.ino && inner.dev === outer.dev;
  if (isThere || !outer.isSocket() || inner?.isSocket() === false) return;
  await mkdir(dirname(inside), { recursive: true });
  if (inner !== null) await unlink(inside);
  await link(path, inside);
}
