/** A node's role for lists, such as "replica (2.1 MB behind)". Empty if the service has no roles. */
export function formatRole({ role, roleNote }: { readonly role: string; readonly roleNote: string }): string {
  return role === "" || roleNote === "" ? role || roleNote : `${role} (${roleNote})`;
}

/** Explains why a node that is out of rotation still gets traffic. */
export function roleRoutingText(role: string): string {
  return `clients that request ${role === "primary" ? "the primary" : "a replica"} are routed to it`;
}

export const STANDBY_REPLICA = "Standby replica: receives only replica traffic";
