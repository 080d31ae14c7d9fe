/**
 * The core, its storage or a peer is in a state that Raft rules out. Continuing could lose acknowledged entries, so
 * code that catches this error must exit the process.
 */
export class InvariantViolation extends Error {
  override readonly name = "InvariantViolation";
}

export function invariant(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantViolation(message);
}
