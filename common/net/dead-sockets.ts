import { readdirSync, statSync, unlinkSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";

/** The names that `socketPathsFor` and `markNamespace` create. */
const NAME = /^(.+:)?\d+(\.\d+)?\.sock(\.net\d+)?$/;
/** A newer socket may belong to a process that is about to listen on it. */
const AGE_MIN_MS = 60_000;

/** Removes the stale sockets that killed programs have left in a directory. */
export async function removeDeadSockets(folder: string): Promise<void> {
  for (const name of readdirSync(folder).filter((each) => NAME.test(each))) {
    const path = join(folder, name);
    if ((await probeSocket(path)) !== "ECONNREFUSED") continue;
    // Check the age after connecting, because a new process may have replaced the socket meanwhile.
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats?.isSocket() !== true || Date.now() - stats.mtimeMs < AGE_MIN_MS) continue;
    try {
      // Unlike `rmSync`, this leaves almost no time between the check and the removal.
      unlinkSync(path);
    } catch {
      // Another process has removed it.
    }
  }
}

/** Returns "open" or the error code. ECONNREFUSED means that no process listens, in any network namespace. */
export function probeSocket(path: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve("open");
    });
    socket.once("error", ({ code }: NodeJS.ErrnoException) => resolve(code ?? "unknown"));
  });
}
