import type { InfoFields } from "./info-text.js";

/** A server's replication role, as ROLE reports it. */
export type RedisRole =
  | { readonly kind: "primary"; readonly offset: number; readonly replicas: readonly ReplicaOfPrimary[] }
  | {
      readonly kind: "replica";
      /** The primary's address. Empty if the server did not report it. */
      readonly primary: string;
      /** `connect`, `connecting`, `handshake`, `sync` or `connected`. */
      readonly link: string;
      readonly offset: number;
    }
  /** KeyDB's active replication: the server replicates from others and also accepts writes. */
  | { readonly kind: "active-replica" }
  | { readonly kind: "sentinel" }
  | { readonly kind: "unknown"; readonly text: string };

export type ReplicaOfPrimary = { readonly addr: string; readonly offset: number };

/** Parses the reply to ROLE. */
export function parseRole(reply: unknown): RedisRole {
  const all: readonly unknown[] = Array.isArray(reply) ? reply : [];
  // KeyDB with several primaries returns one such array for each.
  const parts: readonly unknown[] = Array.isArray(all[0]) ? all[0] : all;
  switch (parts[0]) {
    case "master":
      return { kind: "primary", offset: Number(parts[1]), replicas: replicasOf(parts[2]) };
    case "slave":
      return {
        kind: "replica",
        primary: joinAddress(parts[1], parts[2]),
        link: String(parts[3]),
        offset: Number(parts[4]),
      };
    case "active-replica":
    case "sentinel":
      return { kind: parts[0] };
    default:
      return { kind: "unknown", text: JSON.stringify(reply).slice(0, 120) };
  }
}

function replicasOf(part: unknown): readonly ReplicaOfPrimary[] {
  const rows: readonly unknown[] = Array.isArray(part) ? part : [];
  return rows.filter(Array.isArray).map((row: readonly unknown[]) => ({
    addr: joinAddress(row[0], row[1]),
    offset: Number(row[2]),
  }));
}

/** Joins a host and a port from a Redis reply, with brackets around an IPv6 address. */
export function joinAddress(host: unknown, port: unknown): string {
  const name = String(host);
  return name.includes(":") ? `[${name}]:${String(port)}` : `${name}:${String(port)}`;
}

/** What `roleFromInfo` reads. */
export const ROLE_FIELDS = [
  "role",
  "redis_mode",
  "master_host",
  "master_port",
  "master_link_status",
  "master_sync_in_progress",
  "master_repl_offset",
  "slave_repl_offset",
];

/** The role from INFO, for users whose ACL does not allow ROLE. */
export function roleFromInfo(fields: InfoFields): RedisRole {
  switch (fields.get("role")) {
    case "master":
      return { kind: "primary", offset: Number(fields.get("master_repl_offset")), replicas: [] };
    case "slave":
      return {
        kind: "replica",
        primary: fields.has("master_host")
          ? joinAddress(fields.get("master_host"), fields.get("master_port"))
          : "",
        link: linkFromInfo(fields),
        offset: Number(fields.get("slave_repl_offset")),
      };
    case "active-replica":
      return { kind: "active-replica" };
    default:
      return fields.get("redis_mode") === "sentinel"
        ? { kind: "sentinel" }
        : { kind: "unknown", text: fields.get("role") || "unknown" };
  }
}

/** The role from HELLO, which every user may run. Its reply alternates names and values. */
export function roleFromHello(reply: unknown): RedisRole {
  const parts: readonly unknown[] = Array.isArray(reply) ? reply : [];
  const valueOf = (name: string): string => {
    const at = parts.indexOf(name);
    return at === -1 ? "" : String(parts[at + 1]);
  };
  const fields = new Map([
    ["role", valueOf("role").replace(/^replica$/, "slave")],
    ["redis_mode", valueOf("mode")],
  ]);
  return roleFromInfo(fields);
}

function linkFromInfo(fields: InfoFields): string {
  const status = fields.get("master_link_status");
  if (status === "up" || status === undefined) return "connected";
  return fields.get("master_sync_in_progress") === "1" ? "sync" : "connect";
}
