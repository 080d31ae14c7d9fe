/** A node's role as lists have it: "replica (2.1 MB behind)"; empty where its service knows none. */
export function roleWord({ role, roleNote }: { readonly role: string; readonly roleNote: string }): string {
  return role === "" || roleNote === "" ? role || roleNote : `${role} (${roleNote})`;
}

/** For a node that is out of rotation and gets traffic for its role. */
export function routedWords(role: string): string {
  return `clients that request ${role === "primary" ? "the primary" : "a replica"} are routed to it`;
}

export const STANDBY_REPLICA = "Standby replica: receives only replica traffic";
