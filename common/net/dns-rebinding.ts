import { isIP } from "node:net";
import { isLoopbackHost } from "./loopback.js";

/** Whether a `Host` header is an IP address or a loopback name. DNS rebinding needs an attacker's domain name. */
export function isRebindSafeHost(host: string): boolean {
  const name = host.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
  return isIP(name) > 0 || isLoopbackHost(name);
}
