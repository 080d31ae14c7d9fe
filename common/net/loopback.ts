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
  if (isIP(host) === 6)
    return new URL(`http://[${host.split("%")[0]}]`).hostname === "[::1]" || isMapped(host);
  return false;
}

/** An IPv4-mapped loopback address, such as ::ffff:127.0.0.1. */
function isMapped(host: string): boolean {
  return /^\[::ffff:7f[0-9a-f]{2}:/.test(new URL(`http://[${host.split("%")[0]}]`).hostname);
}
