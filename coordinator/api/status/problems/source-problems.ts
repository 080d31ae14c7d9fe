import type { ControlContext, Problem } from "../../context.js";

/** The problems that connected agents report with their node sources. */
export function sourceProblems({ fleet, declarations }: ControlContext): Problem[] {
  const sessions = fleet.sessions();
  const hasOtherHosts = new Set(sessions.map(({ networkIdentity }) => networkIdentity)).size > 1;
  return sessions
    .filter(({ isConnected }) => isConnected)
    .flatMap(({ id }) =>
      declarations
        .sourceProblemsOf(id)
        .filter(({ needsOtherHosts }) => hasOtherHosts || needsOtherHosts !== true)
        .map(({ message, hint }): Problem => ({
          severity: "warning",
          subject: `agent ${id}`,
          message,
          hint,
        })),
    );
}
