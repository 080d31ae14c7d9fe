/** Reads the TCP sockets of another process, in any network namespace. Source: proc_net_tcp in the Linux documentation. */
import { readFile, readdir, readlink } from "node:fs/promises";

/**
 * Whether a process has a TCP socket with these ports. A listening socket has the remote port 0. If the process belongs
 * to another user, its file descriptors are hidden, and any socket in its network namespace counts.
 */
export async function mayOwnSocket(
  pid: number,
  ports: { readonly local: number; readonly remote: number },
): Promise<boolean> {
  const tables = await Promise.all(
    ["tcp", "tcp6"].map((name) => readFile(`/proc/${pid}/net/${name}`, "latin1").catch(() => "")),
  );
  const row = new RegExp(`:${hex(ports.local)} \\w+:${hex(ports.remote)} (?:01|0A) (.*)`, "g");
  const sockets = [...tables.join("").matchAll(row)].map(
    ([, rest = ""]) => `socket:[${rest.split(/ +/)[5]}]`,
  );
  if (sockets.length === 0) return false;
  const descriptors = await readdir(`/proc/${pid}/fd`).catch(() => []);
  let isHidden = true;
  // One at a time, so that a server with many clients does not fill the thread pool.
  for (const descriptor of descriptors.map(Number).sort((left, right) => left - right)) {
    const target = await readlink(`/proc/${pid}/fd/${descriptor}`).catch(() => "");
    if (sockets.includes(target)) return true;
    if (target !== "") isHidden = false;
  }
  return isHidden;
}

function hex(port: number): string {
  return port.toString(16).toUpperCase().padStart(4, "0");
}
