import { readlinkSync } from "node:fs";
import { readdir, readFile, stat } from "node:fs/promises";
import { basename } from "node:path";

/**
 * Whether a file is mounted somewhere by itself, as containers like to have it. Whoever has it so would go on reading
 * the old file when a new one takes its place. Only root gets to know that of others' processes.
 */
export async function isMountedAlone(path: string): Promise<boolean> {
  const file = await stat(path).catch(() => null);
  for (const pid of file === null ? [] : await viewers()) {
    for (const line of (await readFile(`/proc/${pid}/mountinfo`, "utf8").catch(() => "")).split("\n")) {
      const [, , , source = "", place = ""] = line.split(" ").map(unescaped);
      if (basename(source) !== basename(path) && place !== path) continue;
      const there = await stat(`/proc/${pid}/root${place}`).catch(() => null);
      if (there?.ino === file?.ino && there?.dev === file?.dev) return true;
    }
  }
  return false;
}

/** A process for each different view of the file system; none where there is no /proc. */
async function viewers(): Promise<Iterable<string>> {
  const byView = new Map<string, string>();
  const pids = (await readdir("/proc").catch(() => [])).filter((name) => /^\d+$/.test(name));
  for (const pid of ["self", ...pids.sort((left, right) => Number(left) - Number(right))]) {
    try {
      const view = readlinkSync(`/proc/${pid}/ns/mnt`);
      // This one or the oldest, which stays.
      byView.set(view, byView.get(view) ?? pid);
    } catch {
      // It has ended, or is somebody else's.
    }
  }
  return byView.values();
}

function unescaped(text: string): string {
  return text.replaceAll(/\\(\d{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)));
}
