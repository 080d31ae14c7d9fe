import { useState } from "preact/hooks";

import { nodeKey } from "../../../common/model/node.js";
import { counted } from "../../../common/text/plural.js";
import type { DrainAgentResponse } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { duckctlCommand } from "../components/cli-command.js";
import { apiSend } from "../live/api.js";
import type { AgentJson, Json } from "../live/model.js";
import { Confirm, DurationField, ReasonField, PendingOrRefused, useDryRun, Checkbox } from "./confirm.js";
import type { DurationChoice } from "./confirm.js";

type Plan = Json<DrainAgentResponse>;
type AgentProps = { readonly agent: AgentJson };

export function DrainDialog({ agent: { id, host } }: AgentProps) {
  const path = `agents/${encodeURIComponent(id)}/drain`;
  const [reason, setReason] = useState("");
  const [duration, setDuration] = useState<DurationChoice>(null);
  // Consent holds only for the plan that the user saw.
  const [agreedPlan, setAgreedPlan] = useState<Plan | null>(null);
  const [failures, setFailures] = useState(0);
  // A refusal means that the plan has changed since the dry run.
  const dryRun = useDryRun<Plan>(path, {}, [failures]);
  const { plan = null } = dryRun;
  const hasLosses = plan !== null && plan.losses.length > 0;
  const isForced = hasLosses && agreedPlan === plan;
  const run = async (): Promise<string> => {
    try {
      await apiSend(path, { reason, durationMs: duration?.ms ?? 0, isForced });
    } catch (thrown) {
      setFailures(failures + 1);
      throw thrown;
    }
    return `The host of agent ${id} is draining.`;
  };
  return (
    <Confirm
      title={`Drain agent ${id} on ${host}`}
      verb="Drain"
      command={duckctlCommand("agents drain", [id], { reason, for: duration?.argument, force: isForced })}
      run={run}
      isDangerous={hasLosses}
      isBlocked={plan === null || (hasLosses && !isForced)}
    >
      <PendingOrRefused dryRun={dryRun} />
      {plan !== null && <Steps {...plan} />}
      <ReasonField onChange={setReason} />
      <DurationField unlimited="until undrained" onChange={setDuration} />
      {hasLosses && (
        <Checkbox
          label="Drain anyway, and accept the outage"
          checked={isForced}
          onChange={(isOn) => setAgreedPlan(isOn ? plan : null)}
        />
      )}
    </Confirm>
  );
}

function Steps({ nodes, losses }: Plan) {
  if (nodes.length === 0) return <p>The host has no nodes, so no traffic moves.</p>;
  return (
    <>
      {losses.map((loss) => (
        <p key={loss} class="banner down">
          Outage: {loss}.
        </p>
      ))}
      <ul class="scrolling" tabIndex={0} aria-label="Nodes on the host">
        {nodes.map((node) => (
          <li key={nodeKey(node)}>
            <b>{nodeKey(node)}</b>{" "}
            {node.state === "kept"
              ? `is unchanged: it ${node.problem}`
              : node.state === "leads"
                ? "is a primary, and switches over to a replica first"
                : "receives no new traffic"}
          </li>
        ))}
      </ul>
    </>
  );
}

export function UndrainDialog({ agent: { id, host, drain } }: AgentProps) {
  const run = async (): Promise<string> => {
    await apiSend(`agents/${encodeURIComponent(id)}/undrain`, {});
    return `The host of agent ${id} is undrained.`;
  };
  return (
    <Confirm
      title={`Undrain agent ${id} on ${host}`}
      verb="Undrain"
      command={duckctlCommand("agents undrain", [id])}
      run={run}
    >
      <p>
        The drain of {counted(drain?.nodes.length ?? 0, "node")} ends, and healthy nodes return to rotation.
        Other overrides stay. A Redis primary that was switched over remains a replica.
      </p>
    </Confirm>
  );
}
