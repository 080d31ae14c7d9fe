import { isIP } from "node:net";
import { parseAddress } from "../model/address.js";

/** Whether an address is valid only on its own host: loopback or a Unix socket. */
export function isLocalAddress(addr: string): boolean {
  const address = parseAddress(addr);
  return address.kind === "unix" || isLoopbackHost(address.host);
}

export function isLoopbackHost(host: string): boolean {
  if (host === "localhost" || host.endsWith(".localhost")) return true;
  if (isIP(host) === 4) return host.startsWith("127.");
  if (isIP(host) !== 6) return false;
  const canonical = new URL(`http://[${host.split("%")[0]}]`).hostname;
  // The second form is an IPv4-mapped loopback address, such as ::ffff:127.0.0.1.
  return canonical === "[::1]" || /^\[::ffff:7f[0-9a-f]{2}:/.test(canonical);
}

/** Whether a `Host` header is an IP address or a loopback name. DNS rebinding needs an attacker's domain name. */
export function isRebindSafeHost(host: string): boolean {
  const name = host.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
  return isIP(name) > 0 || isLoopbackHost(name);
}
