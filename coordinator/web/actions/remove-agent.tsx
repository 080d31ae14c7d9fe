import { useState } from "preact/hooks";

import { plannedSwitchoverText } from "../../../common/display/failover-text.js";
import type { RemoveAgentResponse } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { duckctlCommand } from "../components/cli-command.js";
import { ApiError, apiSend } from "../live/api.js";
import type { AgentJson, Json } from "../live/model.js";
import { Confirm, Checkbox } from "./confirm.js";

type Removal = Json<RemoveAgentResponse>;

/** A removal has no dry run. If it needs a switchover, the first request only returns the plan, to confirm again. */
export function RemoveAgentDialog({ agent: { id, host, drain } }: { readonly agent: AgentJson }) {
  const [plan, setPlan] = useState<Removal["switchovers"] | null>(null);
  const [wasRefused, setRefused] = useState(false);
  const [isForced, setForced] = useState(false);
  const run = async (): Promise<string | null> => {
    const request = { isForced, needsConfirmation: plan === null };
    const { switchovers, isConfirmationNeeded } = await apiSend<Removal>(
      `agents/${encodeURIComponent(id)}/remove`,
      request,
    ).catch((thrown: unknown) => {
      if (thrown instanceof ApiError && thrown.status === 409) setRefused(true);
      throw thrown;
    });
    if (isConfirmationNeeded) {
      setPlan(switchovers);
      return null;
    }
    const outcomes = switchovers.map(({ cluster, from, to, problem }) =>
      to === ""
        ? `${cluster}: no switchover from ${from}: ${problem}.`
        : `${cluster} switched over to ${to}.`,
    );
    return [`Agent ${id} is removed.`, ...outcomes].join(" ");
  };
  return (
    <Confirm
      title={`Remove agent ${id} on ${host}`}
      verb={plan === null ? "Remove" : "Confirm removal"}
      command={duckctlCommand("agents remove", [id], { force: isForced })}
      run={run}
      isDangerous
    >
      <p>
        The nodes that the agent declared are removed with it, and its proxies leave the list. If it joined
        with a token, its certificate is revoked and it must join again.
        {drain !== null && " Its other nodes stay drained until you enable them."}
      </p>
      {plan?.map((switchover) => (
        <p key={switchover.cluster} role="alert">
          {plannedSwitchoverText(switchover, "the agent")}
        </p>
      ))}
      {wasRefused && (
        <Checkbox
          label="Remove it even if no replica can take over from a primary on its host"
          checked={isForced}
          onChange={(isOn) => {
            setForced(isOn);
            setPlan(null);
          }}
        />
      )}
    </Confirm>
  );
}
