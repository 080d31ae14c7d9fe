import { useState } from "preact/hooks";

import { Badge } from "../components/badge.js";
import type { NodeJson, ObservationJson } from "../live/model.js";
import { latencyText } from "../text/time.js";
import { Confirm } from "./confirm.js";
import { nodeCommandLine, sendNodeAction } from "./node-request.js";

/** Runs a node's health checks. The dialog stays open and shows the results. */
export function CheckDialog({ node }: { readonly node: NodeJson }) {
  const [results, setResults] = useState<readonly ObservationJson[] | null>(null);
  const run = async (): Promise<null> => {
    setResults(null);
    setResults(await sendNodeAction<readonly ObservationJson[]>(node, "check"));
    return null;
  };
  return (
    <Confirm
      title={`Check ${node.addr} now`}
      verb="Run checks"
      command={nodeCommandLine(node, "checks run")}
      run={run}
    >
      <p>The coordinator runs the node's health checks once. The results do not change the node's state.</p>
      <ul class="rows" aria-live="polite">
        {results?.map(({ check, outcome, reason, latencyMs }) => (
          <li key={check}>
            <Badge tone={outcome === "passed" ? "healthy" : "down"}>{outcome}</Badge>
            <b>{check}</b>
            <span class="grow">{reason === "" ? `in ${latencyText(latencyMs)}` : reason}</span>
          </li>
        ))}
      </ul>
    </Confirm>
  );
}
