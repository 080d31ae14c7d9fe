/** HAProxy as the packages of Debian and Ubuntu install it. */
import { existsSync } from "node:fs";
import { ClusterduckError } from "../../common/errors.js";
import { readProcFile } from "../../common/system/read-or-empty.js";
import { portHolders } from "../../common/process/port-holders.js";

/** An entry of `agent.proxies`. */
export const DEBIAN_HAPROXY = {
  path: "/etc/haproxy/haproxy.cfg",
  stats_socket: "/run/haproxy/clusterduck.sock",
  reload: { master: "/run/haproxy-master.sock" },
} as const;

/** @throws ClusterduckError if that HAProxy does not run, or could not serve the load balancer. */
export async function assertHaproxyFits(
  balancer: string,
  { mode, ports }: { readonly mode: string; readonly ports: readonly number[] },
): Promise<void> {
  if (mode !== "file")
    throw new ClusterduckError("CONFLICT", `Load balancer "${balancer}" has mode: ${mode}`, {
      hint: "This command sets up only mode: file. For other modes, add the proxy to agent.proxies yourself",
    });
  const missing = [DEBIAN_HAPROXY.path, DEBIAN_HAPROXY.reload.master].find((path) => !existsSync(path));
  if (missing !== undefined)
    throw new ClusterduckError(
      "NOT_FOUND",
      `HAProxy is not installed and running: ${missing} does not exist`,
      {
        hint: "Run apt install haproxy, or systemctl start haproxy. For other paths, add the proxy to agent.proxies yourself",
      },
    );
  for (const port of ports) {
    const programs = (await portHolders(port)).map((pid) => readProcFile(`${pid}/comm`).trim());
    const other = programs.find((name) => name !== "haproxy");
    if (other !== undefined)
      throw new ClusterduckError(
        "CONFLICT",
        `Load balancer "${balancer}" needs port ${port}, which ${other} uses`,
        {
          hint: "Give its frontend a free port in `bind`: duckctl config edit",
        },
      );
  }
}
