import { spawn } from "node:child_process";
import { once } from "node:events";
import type { Stats } from "node:fs";
import type { FileHandle } from "node:fs/promises";

import { messageOf } from "../../../../common/errors.js";

const TIMEOUT_MS = 10_000;

/**
 * Node has no API for extended attributes. GNU cp copies the ACL, and the other attributes that this user may set.
 * The ACL tools cover what it leaves: BusyBox cp copies no attributes, and some versions of GNU cp keep an ACL that the
 * new file inherited from its directory. The target is a descriptor, so that its path cannot be swapped for a link.
 */
const COPY_SCRIPT = `
PATH="$PATH:/usr/bin:/bin"
cp --attributes-only --preserve=all,xattr --no-preserve=ownership,timestamps,links -- "$1" /proc/self/fd/3
copied=$?
{ getfacl -cnp -- "$1" | setfacl --set-file=- /proc/self/fd/3; } 2> /dev/null || exit $copied`;

/** Gives an open file the owner and group of the file at `path`. @returns A warning if that is not permitted. */
export async function copyOwner(path: string, old: Stats, file: FileHandle): Promise<readonly string[]> {
  const own = await file.stat();
  try {
    if (old.uid !== own.uid || old.gid !== own.gid) await file.chown(old.uid, old.gid);
    return [];
  } catch (thrown) {
    // An ordinary user can still keep the group, if they are a member of it.
    await file.chown(own.uid, old.gid).catch(() => undefined);
    return [`Cannot keep the owner ${old.uid}:${old.gid} of "${path}": ${messageOf(thrown)}`];
  }
}

/**
 * Gives an open file the ACL and the other extended attributes (such as the SELinux label) of the file at `path`.
 * @returns A warning if the ACL could not be copied.
 */
export async function copyExtendedAttributes(path: string, file: FileHandle): Promise<readonly string[]> {
  const child = spawn("/bin/sh", ["-c", COPY_SCRIPT, "sh", path], {
    stdio: ["ignore", "ignore", "pipe", file.fd],
  });
  let output = "";
  child.stderr?.on("data", (chunk: Buffer) => (output += chunk.toString()));
  try {
    await once(child, "close", { signal: AbortSignal.timeout(TIMEOUT_MS) });
    if (child.exitCode === 0) return [];
  } catch (thrown) {
    child.kill("SIGKILL");
    output = messageOf(thrown);
  }
  return [
    `Cannot copy the ACL and extended attributes of "${path}": ${output.split("\n")[0]}; install GNU coreutils, or getfacl and setfacl`,
  ];
}
