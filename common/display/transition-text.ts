/** The text before the new state in a decision. A decision may keep the state, for example when it confirms a failure. */
export function transitionPrefix(from: string, to: string): string {
  return from === to ? "still" : `${from} →`;
}
