/** The text before the new state in a decision. A decision may keep the state, for example when it confirms a failure. */
export function transitionPrefix(from: string, to: string): string {
  return from === to ? "still" : `${from} →`;
}

/** The text after the state in a decision that keeps it, because such a decision usually changes the role. */
export function transitionSuffix(from: string, to: string, role: string): string {
  if (from !== to || role === "") return "";
  return role === "none" ? " without a role" : ` as ${role}`;
}
