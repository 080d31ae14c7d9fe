import { createHash } from "node:crypto";
import { readFileSync, readlinkSync } from "node:fs";
import { hostname, networkInterfaces } from "node:os";
import { tryOr } from "../errors.js";

const MACHINE_ID_FILES = ["/etc/machine-id", "/var/lib/dbus/machine-id"];

/**
 * Equal for two programs that share 127.0.0.1 and Unix socket paths: same machine, same network namespace. It is hashed
 * so that the machine id is not disclosed.
 */
export function networkIdentity(): string {
  const parts = [machineId(), networkNamespace(), hostname()];
  return createHash("sha256").update(parts.join("\n")).digest("hex").slice(0, 32);
}

/** All addresses of this host except loopback and link-local ones, sorted. */
export function localAddresses(): readonly string[] {
  const addresses = Object.values(networkInterfaces())
    .flatMap((entries) => entries ?? [])
    .filter(
      (entry) =>
        !entry.internal && !entry.address.startsWith("fe80:") && !entry.address.startsWith("169.254."),
    )
    .map((entry) => entry.address);
  return [...new Set(addresses)].sort();
}

/** The system's machine ID. Empty if it has none: the host name then distinguishes machines. */
function machineId(): string {
  const ids = MACHINE_ID_FILES.map((path) => tryOr(() => readFileSync(path, "utf8").trim(), null));
  return ids.find((id) => id !== null) ?? "";
}

/** "net:[4026531840]" on Linux; empty elsewhere. */
export function networkNamespace(): string {
  return tryOr(() => readlinkSync("/proc/self/ns/net"), "");
}
