import { useState } from "preact/hooks";

import { duckctlCommand } from "../components/cli-command.js";
import { apiSend } from "../live/api.js";
import type { IncidentJson } from "../live/model.js";
import { hasRole } from "../live/store.js";
import { Confirm, DurationField } from "./confirm.js";
import type { DurationChoice } from "./confirm.js";
import { DialogButton } from "./dialogs.js";

/** Renders nothing if the incident needs no acknowledgement, or the user may not give it. */
export function AcknowledgeButton({ incident }: { readonly incident: IncidentJson }) {
  if (incident.state !== "open" || incident.acknowledgedBy !== "" || !hasRole("operator")) return null;
  return (
    <DialogButton label="Acknowledge" class="primary" dialog={<AcknowledgeDialog incident={incident} />} />
  );
}

function AcknowledgeDialog({ incident: { id, text } }: { readonly incident: IncidentJson }) {
  const [duration, setDuration] = useState<DurationChoice>(null);
  const run = async (): Promise<string> => {
    await apiSend(`incidents/${encodeURIComponent(id)}/ack`, duration === null ? {} : { forMs: duration.ms });
    return `Incident ${id} is acknowledged.`;
  };
  return (
    <Confirm
      title={`Acknowledge incident ${id}`}
      verb="Acknowledge"
      command={duckctlCommand("incidents ack", [id], { for: duration?.argument })}
      run={run}
    >
      <p class="quiet">{text}</p>
      <p>
        Escalation stops, and the receivers are notified that you are working on it. Checks and failover
        continue.
      </p>
      <DurationField unlimited="until the incident is resolved" onChange={setDuration} />
    </Confirm>
  );
}
