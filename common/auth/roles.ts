/** What callers may do. Each may all that those before it may. */
export const ROLES = ["guest", "viewer", "operator", "admin"] as const;
export type Role = (typeof ROLES)[number];

/** What somebody may, and of which clusters. */
export type Grant = {
  readonly role: Role;
  /** Null: of all, and of what belongs to none. */
  readonly clusters: readonly string[] | null;
};

/** Who asks for something, over gRPC or HTTP. */
export type Caller = Grant & {
  /** For the record: `client "alice"`, `token "phone"`, `user "root"`, `guest`. */
  readonly name: string;
  /** Its address; empty: it came over a socket of this host. */
  readonly from: string;
  /** Of the access token that let it in; absent: none did. */
  readonly tokenId?: string;
  /** Of the page, that let it in, and its end in Unix milliseconds; absent: none did. */
  readonly session?: { readonly id: string; readonly untilMs: number };
};

export const EVERYTHING: Grant = { role: "admin", clusters: null };
export const LOOKING: Grant = { role: "guest", clusters: null };

/** Whether `role` may what `needed` may. */
export function includesRole(role: Role, needed: Role): boolean {
  return ROLES.indexOf(role) >= ROLES.indexOf(needed);
}

/** `client "alice" at 10.0.0.7:50312` */
export function describeCaller({ name, from }: Pick<Caller, "name" | "from">): string {
  return from === "" ? name : `${name} at ${from}`;
}

/** `operator of "web" and "shop"` */
export function describeGrant({ role, clusters }: Grant): string {
  return clusters === null ? role : `${role} for ${clusters.map((name) => JSON.stringify(name)).join(", ")}`;
}
