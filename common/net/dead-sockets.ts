import { readdirSync, statSync, unlinkSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";

/** As `socketPathsFor` and `markNamespace` name them. */
const NAME = /^(.+:)?\d+(\.\d+)?\.sock(\.net\d+)?$/;
/** A younger one may have been made just now, by somebody who does not listen yet. Milliseconds. */
const AGE_MIN_MS = 60_000;

/** Removes what killed programs have left in a folder of sockets. */
export async function removeDeadSockets(folder: string): Promise<void> {
  for (const name of readdirSync(folder).filter((each) => NAME.test(each))) {
    const path = join(folder, name);
    if ((await connectionTo(path)) !== "ECONNREFUSED") continue;
    // Looked at now: whoever came meanwhile has put a new one there.
    const found = statSync(path, { throwIfNoEntry: false });
    if (found?.isSocket() !== true || Date.now() - found.mtimeMs < AGE_MIN_MS) continue;
    try {
      // With nothing in between, not even what `rmSync` loads and looks at first.
      unlinkSync(path);
    } catch {
      // A neighbour has removed it.
    }
  }
}

/**
 * "open", or the code of what went wrong. Whoever listens is reached from every network namespace: a socket is found by its
 * file, and ECONNREFUSED means that nobody has it open anywhere.
 */
export function connectionTo(path: string): Promise<string> {
  return new Promise((resolve) => {
    const socket = connect(path);
    socket.once("connect", () => {
      socket.destroy();
      resolve("open");
    });
    socket.once("error", ({ code }: NodeJS.ErrnoException) => resolve(code ?? "unknown"));
  });
}
