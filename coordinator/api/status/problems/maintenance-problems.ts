/** Host drains that cannot continue. */
import type { ControlContext, Problem } from "../../context.js";
import { sinceField } from "../since-field.js";

export function drainProblems({ replica }: ControlContext): Problem[] {
  return [...replica.state.agents.values()].flatMap(({ id, drain }): Problem[] =>
    Object.entries(drain?.waiting ?? {}).flatMap(([node, reason]) =>
      reason === ""
        ? []
        : {
            severity: "warning",
            subject: `agent ${id}`,
            message: `Cannot drain the host: ${node} is still the primary: ${reason}`,
            hint: `Start or enable a replica on another host, and the drain continues. Or cancel the drain: duckctl agents undrain ${id}`,
            ...sinceField(drain?.sinceMs ?? null),
          },
    ),
  );
}
