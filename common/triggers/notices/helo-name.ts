/** The name in EHLO: the host's fully qualified name, or else an address literal (RFC 5321, section 4.1.4). */
import { execFile } from "node:child_process";
import { isIPv6 } from "node:net";
import { hostname } from "node:os";
import { promisify } from "node:util";
import { readOrEmpty } from "../../system/read-or-empty.js";

/** A notification must not wait long for a resolver, which may be part of the outage. */
const RESOLVE_TIMEOUT_MS = 2_000;

/** Strict servers refuse a short host name, but accept an address literal. */
export function heloName(ownName: string, localAddress: string): string {
  if (identifiesHost(ownName)) return ownName;
  return isIPv6(localAddress) ? `[IPv6:${localAddress.split("%")[0]}]` : `[${localAddress}]`;
}

/** The fully qualified form of a short host name. Undefined if it has none, or is qualified already. */
export async function resolveOwnName(): Promise<string | undefined> {
  const name = hostname();
  if (identifiesHost(name)) return undefined;
  const listed = namesInHostsFile(name, await readOrEmpty("/etc/hosts"));
  if (listed.length > 0) return listed.find(identifiesHost);
  // Node.js has no call that returns the resolver's canonical name.
  return promisify(execFile)("hostname", ["-f"], { timeout: RESOLVE_TIMEOUT_MS }).then(
    ({ stdout }) => [stdout.trim().replace(/\.$/, "")].find(identifiesHost),
    () => undefined,
  );
}

/** The canonical names of a host, and its aliases that only add a domain. Other aliases may name any service. */
export function namesInHostsFile(host: string, text: string): readonly string[] {
  const own = host.toLowerCase();
  return text
    .toLowerCase()
    .split("\n")
    .map((line) => (line.split("#")[0] ?? "").trim().split(/\s+/).slice(1))
    .filter((names) => names.includes(own))
    .flatMap((names) => names.filter((name, at) => at === 0 || name.startsWith(`${own}.`)))
    .map((name) => name.replace(/\.$/, ""));
}

/** A domain in the syntax of RFC 5321, section 4.1.2, with at least two labels. */
export function isQualifiedName(name: string): boolean {
  const labels = name.split(".");
  return (
    labels.length > 1 &&
    labels.every((label) => /^(?!-)[a-z\d-]{1,63}(?<!-)$/i.test(label)) &&
    /\D/.test(labels.at(-1) ?? "")
  );
}

function identifiesHost(name: string): boolean {
  return isQualifiedName(name) && !/^localhost\d?\.|\.(localdomain\d?|localhost)$/i.test(name);
}
