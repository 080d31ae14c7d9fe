import type { ProbeFinding } from "../check.js";

/** The state of a dialogue with a server that speaks first, derived from everything that the server has sent. */
export type Dialogue = {
  /** Everything that the check must have sent by now, in order. */
  readonly replies: readonly Buffer[];
  /** Null until the dialogue is complete. */
  readonly finding: ProbeFinding | null;
  /** The server punishes connections that are closer together than this. */
  readonly restMs?: number;
};

/** `incomplete`: more bytes are needed to tell. `unknown`: they are not the greeting of this protocol. */
export type Reading = Dialogue | "incomplete" | "unknown";

export const PASSED: ProbeFinding = { outcome: "passed" };

/** The server works, and may well accept the hosts that send it traffic. */
export function hostNotAllowed(message: string): ProbeFinding {
  return { outcome: "passed", warnings: [`the server responds, but does not accept this host: ${message}`] };
}
