/** Host drains and rolling restarts that cannot continue. */
import { clusterNodes } from "../../../state/state.js";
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

export function restartProblems({ replica }: ControlContext): Problem[] {
  return [...replica.state.restarts.values()]
    .filter(({ status }) => status === "stopped")
    .map(({ cluster, problem }) => ({
      severity: "warning",
      subject: `cluster ${cluster}`,
      message: `The rolling restart stopped: ${problem}`,
      hint: `Fix the cause and run duckctl restarts resume ${cluster}, or run duckctl restarts cancel ${cluster}`,
      consequence: `${clusterNodes(replica.state, cluster).every(({ state }) => state === "healthy") ? "All nodes are healthy now. " : ""}The remaining nodes are not restarted`,
    }));
}
