import { refusedWritesWarning } from "../../../common/model/refused-writes.js";
import type { ControlContext, Problem } from "../context.js";

/** Reports clients that try to register through an agent's Consul API. They may not report the refusal themselves. */
export function consulProblems({ fleet, clock }: ControlContext): Problem[] {
  return fleet.sessions().flatMap(({ id, isConnected, refusedWrites = null }): Problem[] => {
    const warning = isConnected ? refusedWritesWarning(refusedWrites, clock.monotonicMs()) : null;
    return warning === null ? [] : [{ severity: "warning", subject: `agent ${id}`, ...warning }];
  });
}
