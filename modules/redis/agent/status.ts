import type { AgentStatusText } from "../../../agent/module.js";
import type { AgentStatus } from "../../../agent/status.js";
import type { StoredFence } from "../../../agent/state-store.js";
import { FENCE_CAUSE_TEXTS } from "../../../common/display/fence-text.js";
import type { NodeRef } from "../../../common/model/node.js";
import { formatOutage } from "../../../common/text/duration.js";
import { formatTable } from "../../../common/text/table.js";
import { fullPortWarning } from "../sentinel/port/capacity.js";

export type AgentFenceStatus = {
  /** The recent fences of local Redis primaries, oldest first. `since` is in ISO 8601. Absent from older agents. */
  readonly fences?: readonly (NodeRef & Omit<StoredFence, "node" | "sinceMs"> & { readonly since: string })[];
};

/** The JSON output has all of them. */
const LISTED_FENCES_MAX = 10;

export function agentFenceStatus(stored: readonly StoredFence[]): AgentFenceStatus {
  return {
    fences: stored
      .filter(({ isObserved }) => isObserved !== true)
      .map(({ node, sinceMs, ...fence }) => ({ ...node, since: new Date(sinceMs).toISOString(), ...fence })),
  };
}

export function describeAgentRedis(
  status: AgentStatus & AgentFenceStatus & { readonly sentinelLimitReached?: number },
): AgentStatusText {
  const fences = describeAgentFences(status);
  if (!status.sentinelLimitReached) return fences;
  const { message, hint } = fullPortWarning(status.sentinelLimitReached);
  return { ...fences, details: [...(fences.details ?? []), `warning: ${message}`, `  ${hint}`] };
}

function describeAgentFences({ fences = [] }: AgentStatus & AgentFenceStatus): AgentStatusText {
  if (fences.length === 0) return {};
  const rows = fences
    .slice(-LISTED_FENCES_MAX)
    .map((fence) => [
      fence.since,
      fence.cluster,
      fence.addr,
      fence.reason,
      formatOutage(fence.durationMs),
      fence.outcome,
      fence.isReported ? "yes" : "no",
    ]);
  const warnings = fences
    .filter(({ outcome }) => outcome === "fenced")
    .map(
      ({ cluster, addr, reason }) =>
        `warning: ${cluster}/${addr} is fenced and rejects writes: ${FENCE_CAUSE_TEXTS[reason]}`,
    );
  const table = formatTable(["FENCED", "CLUSTER", "ADDR", "REASON", "DURATION", "OUTCOME", "REPORTED"], rows);
  return { details: ["", table.trimEnd(), ...warnings], isDegraded: warnings.length > 0 };
}
