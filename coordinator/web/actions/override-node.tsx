/** Dialogs that set and clear a node's override. */
import { useState } from "preact/hooks";

import { DangerBanner } from "../components/card.js";
import type { NodeJson } from "../live/model.js";
import { clusterOf } from "../live/store.js";
import { Confirm, DurationField, ReasonField } from "./confirm.js";
import type { DurationChoice } from "./confirm.js";
import { RemainingCapacity } from "./node-fields.js";
import { nodeCommandLine, sendNodeAction } from "./node-request.js";

/** Keyed by the `duckctl nodes` subcommand. */
const OVERRIDES = {
  drain: {
    verb: "Drain",
    effect: "The node gets no new connections. Its open connections can finish.",
    done: "is draining",
  },
  maintenance: {
    verb: "Start maintenance",
    effect: "The node leaves rotation for planned work. This time does not count against its availability.",
    done: "is under maintenance",
  },
  disable: { verb: "Disable", effect: "The node leaves rotation until it is enabled.", done: "is disabled" },
  spare: {
    verb: "Keep as spare",
    effect: "The node stays in reserve until the cluster has fewer than min_active_nodes in rotation.",
    done: "is a spare",
  },
} as const;

type OverrideProps = { readonly node: NodeJson; readonly intent: keyof typeof OVERRIDES };

export function OverrideDialog({ node, intent }: OverrideProps) {
  const [reason, setReason] = useState("");
  const [duration, setDuration] = useState<DurationChoice>(null);
  const { verb, effect, done } = OVERRIDES[intent];
  const run = async (): Promise<string> => {
    await sendNodeAction(node, intent, { reason, durationMs: duration?.ms ?? 0 });
    return `${node.addr} ${done}.`;
  };
  return (
    <Confirm
      title={`${verb}: ${node.addr}`}
      verb={verb}
      command={nodeCommandLine(node, `nodes ${intent}`, { reason, for: duration?.argument })}
      run={run}
    >
      <p>{effect}</p>
      {clusterOf(node.cluster)?.primary === node.addr && (
        <DangerBanner>
          <b>This node is the primary.</b> No replica takes over, so new clients cannot write. To avoid that,
          promote a replica first.
        </DangerBanner>
      )}
      <RemainingCapacity node={node} />
      <ReasonField onChange={setReason} />
      <DurationField unlimited="until enabled again" onChange={setDuration} />
    </Confirm>
  );
}

export function EnableDialog({ node }: { readonly node: NodeJson }) {
  const { addr, overlay, overlayReason, state } = node;
  const run = async (): Promise<string> => {
    await sendNodeAction(node, "enable");
    return `${addr} is enabled.`;
  };
  return (
    <Confirm title={`Enable ${addr}`} verb="Enable" command={nodeCommandLine(node, "nodes enable")} run={run}>
      <p>
        This clears the override <b>{overlay}</b>
        {overlayReason !== "" && ` (${overlayReason})`}. Health checks then decide whether the node gets
        traffic. Its state is {state}.
      </p>
    </Confirm>
  );
}
