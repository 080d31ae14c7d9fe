import { readlinkSync } from "node:fs";
import { readdir, stat } from "node:fs/promises";
import { basename } from "node:path";
import { readOrEmpty } from "../../common/system/read-or-empty.js";

/**
 * Whether the file itself is bind-mounted somewhere, as is common with containers. Such a mount keeps showing the old
 * file after a rename. Only root can see the mounts of other users' processes.
 */
export async function isBindMounted(path: string): Promise<boolean> {
  const file = await stat(path).catch(() => null);
  for (const pid of file === null ? [] : await pidPerMountNamespace()) {
    for (const line of (await readOrEmpty(`/proc/${pid}/mountinfo`)).split("\n")) {
      const [, , , source = "", mountPoint = ""] = line.split(" ").map(unescapeOctal);
      if (basename(source) !== basename(path) && mountPoint !== path) continue;
      const mounted = await stat(`/proc/${pid}/root${mountPoint}`).catch(() => null);
      if (mounted?.ino === file?.ino && mounted?.dev === file?.dev) return true;
    }
  }
  return false;
}

/** Returns one process ID per mount namespace, or none without /proc. */
async function pidPerMountNamespace(): Promise<Iterable<string>> {
  const byNamespace = new Map<string, string>();
  const pids = (await readdir("/proc").catch(() => [])).filter((name) => /^\d+$/.test(name));
  for (const pid of ["self", ...pids.sort((left, right) => Number(left) - Number(right))]) {
    try {
      const namespace = readlinkSync(`/proc/${pid}/ns/mnt`);
      // Prefer this process, then the lowest ID, because those are the least likely to exit.
      byNamespace.set(namespace, byNamespace.get(namespace) ?? pid);
    } catch {
      // The process has exited or belongs to another user.
    }
  }
  return byNamespace.values();
}

function unescapeOctal(text: string): string {
  return text.replaceAll(/\\(\d{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
}
