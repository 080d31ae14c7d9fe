import { networkInterfaces } from "node:os";
import type { Address } from "../../../common/model/address.js";

/** The host of an address, or "" for a Unix socket, which is always local. */
export function addressHostOf(address: Address): string {
  return address.kind === "unix" ? "" : address.host;
}

let lastKnown: ReadonlySet<string> = new Set();

/** The addresses of this host's interfaces. Returns the previous result if no file descriptor is available. */
export function readLocalHosts(read: typeof networkInterfaces = networkInterfaces): ReadonlySet<string> {
  try {
    lastKnown = new Set(Object.values(read()).flatMap((each) => (each ?? []).map(({ address }) => address)));
  } catch {
    // Usually EMFILE, which the checks report themselves.
  }
  return lastKnown;
}

/** Whether `host` is this machine. Does not resolve names, so every name except localhost counts as remote. */
export function isLocalHost(host: string, local: ReadonlySet<string>): boolean {
  return host === "" || host === "localhost" || host === "::1" || host.startsWith("127.") || local.has(host);
}
