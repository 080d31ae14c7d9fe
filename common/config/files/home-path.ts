import { readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";

/**
 * Replaces a leading `~/` with the home directory. Existing data under a directory literally named `~` next to the
 * configuration file takes precedence, because older versions stored their data there.
 * @param base The configuration file's directory, or null if there is no file.
 */
export function expandHome(path: string, base: string | null, home: () => string): string {
  if (path !== "~" && !path.startsWith("~/")) return path;
  return base !== null && hasData(resolve(base, path)) ? path : join(home(), path.slice(1));
}

function hasData(path: string): boolean {
  try {
    return !statSync(path).isDirectory() || readdirSync(path).length > 0;
  } catch (thrown) {
    // A directory that this user cannot read may still hold the daemon's data.
    return (thrown as NodeJS.ErrnoException).code === "EACCES";
  }
}
