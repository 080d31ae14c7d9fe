/** A node's role for lists, such as "replica (2.1 MB behind)". Empty if the service has no roles. */
export function formatRole({ role, roleNote }: { readonly role: string; readonly roleNote: string }): string {
  return role === "" || roleNote === "" ? role || roleNote : `${role} (${roleNote})`;
}

/** Explains why a node that is out of rotation still gets traffic. */
export function roleRoutingText(role: string): string {
  return `clients that request ${role === "primary" ? "the primary" : "a replica"} are routed to it`;
}

export const STANDBY_REPLICA = "Standby replica: receives only replica traffic";

/** Which requests a node still gets although it is out of rotation. Null if it gets none. */
export function remainingTrafficText(routedRole: string, lateProxies: readonly string[]): string | null {
  if (routedRole !== "") return `Out of rotation, but ${roleRoutingText(routedRole)}`;
  if (lateProxies.length === 0) return null;
  return `Out of rotation, but ${lateProxies.join(", ")} may still send requests to it`;
}
