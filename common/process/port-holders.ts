import { readListeners } from "./proc-net.js";
import { findSocketHolders } from "./proc-pid.js";

/** The IDs of the processes that listen on a TCP port of this host, as far as this user may inspect them. */
export async function portHolders(port: number): Promise<readonly number[]> {
  const inodes = readListeners(false).flatMap((each) => (each.port === port ? [each.inode] : []));
  const holders = await findSocketHolders(new Set(inodes), new AbortController().signal);
  return [...new Set([...holders.values()].flat().map(({ pid }) => pid))];
}
