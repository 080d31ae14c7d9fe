/** Access roles in ascending order: each includes those before it. A guest has not authenticated. */
export const ROLES = ["guest", "viewer", "operator", "admin"] as const;
export type Role = (typeof ROLES)[number];

/** A role and the clusters that it applies to. */
export type Grant = {
  readonly role: Role;
  /** The clusters that the role covers. Null covers all of them, and operations that belong to no cluster. */
  readonly clusters: readonly string[] | null;
};

/** The sender of a gRPC or HTTP request. */
export type Caller = Grant & {
  /** The name in logs and the audit log: `client "alice"`, `token "phone"`, `user "root"`, `guest`. */
  readonly name: string;
  /** The caller's address. Empty for a local socket. */
  readonly from: string;
  /** Set if the caller authenticated with an access token. */
  readonly tokenId?: string;
  /** Set if the caller authenticated with a web UI session. `untilMs` is its expiry in Unix milliseconds. */
  readonly session?: { readonly id: string; readonly untilMs: number };
};

export const ADMIN_GRANT: Grant = { role: "admin", clusters: null };
export const GUEST_GRANT: Grant = { role: "guest", clusters: null };

/** Whether `role` has all permissions of `needed`. */
export function includesRole(role: Role, needed: Role): boolean {
  return ROLES.indexOf(role) >= ROLES.indexOf(needed);
}

/** Formats a caller for messages: `client "alice" at 10.0.0.7:50312`. */
export function describeCaller({ name, from }: Pick<Caller, "name" | "from">): string {
  return from === "" ? name : `${name} at ${from}`;
}

/** Formats a grant for messages: `operator for "web", "shop"`. */
export function describeGrant({ role, clusters }: Grant): string {
  return clusters === null ? role : `${role} for ${clusters.map((name) => JSON.stringify(name)).join(", ")}`;
}
