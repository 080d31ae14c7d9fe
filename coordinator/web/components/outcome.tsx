import { Badge, capitalized } from "./badge.js";
import type { Tone } from "./badge.js";

/** The outcomes of a trigger run, worst first. */
export const OUTCOMES: readonly { readonly outcome: string; readonly tone: Tone; readonly label: string }[] =
  [
    { outcome: "failed", tone: "down", label: "Failed" },
    { outcome: "started", tone: "maintenance", label: "Running" },
    { outcome: "pending", tone: "degraded", label: "Pending" },
    { outcome: "succeeded", tone: "healthy", label: "Succeeded" },
  ];

/** The outcome of a trigger run, or of one action in a test, which may also be "skipped". */
export function OutcomeBadge({ outcome }: { readonly outcome: string }) {
  const known = OUTCOMES.find((each) => each.outcome === outcome);
  return <Badge tone={known?.tone ?? "unknown"}>{known?.label ?? capitalized(outcome)}</Badge>;
}
