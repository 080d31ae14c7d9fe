import { useEffect, useState } from "preact/hooks";

import { formatCause } from "../../common/display/cause-text.js";
import { transitionPrefix } from "../../common/display/transition-text.js";
import { STANDBY_REPLICA, formatRole, roleRoutingText } from "../../common/display/role-text.js";
import { apiErrorText, apiGet } from "../live/api.js";
import { keyOf } from "../live/model.js";
import type { Event, ExplainJson, NodeJson } from "../live/model.js";
import { newestOnly } from "../live/newest.js";
import { effectsIndex, nodes, nowMs, proxyStates, status } from "../live/store.js";
import type { StoreUpdate } from "../live/store.js";
import { CliCommand } from "../components/cli-command.js";
import { NodeActions } from "../actions/node-actions.js";
import { DecisionPanel } from "../components/decision.js";
import { pathTo } from "../route.js";
import { isFlapping, currentState } from "../timeline/lane.js";
import { Timeline } from "../timeline/timeline.js";
import { clockTime } from "../text/time.js";
import { nodeLabel } from "../text/node-label.js";
import { decisionMarksOf, spansOf } from "../timeline/node-lane.js";

type NodeRoute = { readonly cluster: string; readonly addr: string; readonly cut: number | null };

/** Explains a node's state: the health checks, the votes and the effects of a decision. */
export function NodePage({ cluster, addr, cut: wantedIndex }: NodeRoute) {
  const node = nodes.value.get(keyOf({ cluster, addr }))?.value;
  const [explanation, setExplanation] = useState<ExplainJson | null>(null);
  const [effects, setEffects] = useState<readonly Event[]>([]);
  const [problem, setProblem] = useState("");
  const [newestExplanation] = useState(newestOnly);
  const [newestEffects] = useState(newestOnly);
  const path = `nodes/${encodeURIComponent(cluster)}/${encodeURIComponent(addr)}`;
  const decisions = explanation?.cuts ?? [];
  const decision = decisions.find(({ index }) => index === wantedIndex) ?? decisions[0];

  useEffect(() => {
    if (node === undefined) return;
    newestExplanation(apiGet<ExplainJson>(`${path}/explain`), setExplanation).then(
      () => setProblem(""),
      (thrown: unknown) => setProblem(apiErrorText(thrown)),
    );
    // Refetch after each decision about the node, and when proxies or triggers react to one.
  }, [path, node?.cutIndex, node?.rotation, node?.overlay, effectsIndex.value, proxyStates.value]);
  useEffect(() => {
    if (decision === undefined) return;
    const request = apiGet<readonly StoreUpdate[]>(`events?since=${decision.index}&type=run&type=delivery`);
    newestEffects(request, (changes) => setEffects(changes.flatMap(({ events }) => events))).catch(
      () => undefined,
    );
  }, [decision?.index, effectsIndex.value]);

  if (node === undefined)
    return status.value === null ? null : <p>Node not found. It may have been removed.</p>;
  const { rotationReason, warnings, role } = node;
  return (
    <>
      {problem !== "" && <p role="alert">{problem}</p>}
      {wantedIndex !== null && decision !== undefined && decision.index !== wantedIndex && (
        <p>Decision {wantedIndex} is not in this node's history. The latest decision is:</p>
      )}
      {decision === undefined || explanation === null ? (
        <p class="quiet">No decisions about this node yet.</p>
      ) : (
        <DecisionPanel decision={decision} events={effects} balancers={explanation.balancers} />
      )}
      {role !== "" && <p>Role: {formatRole(node)}.</p>}
      <p>
        {trafficText(node, explanation?.lateProxies ?? [])}
        {rotationReason === "" ? ". " : `: ${rotationReason}. `}
        {explanation !== null && explanation.hold !== "" && `State change delayed: ${explanation.hold}.`}
      </p>
      {warnings.map((warning) => (
        <p key={warning}>{warning}</p>
      ))}
      <NodeActions node={node} />
      <CliCommand text={`duckctl explain ${cluster} ${addr}`} />
      <Timeline
        lanes={[
          {
            key: addr,
            isHead: true,
            note: currentState(node) === "healthy" ? "" : nodeLabel(node),
            name: <code>{addr}</code>,
            spans: spansOf(node),
            marks: decisionMarksOf(node),
          },
        ]}
      />
      {decisions.length > 1 && (
        <section>
          <h2>Decision history</h2>
          <ul class="plain">
            {decisions.map(({ index, decidedAt, transitions: [transition] }) => (
              <li key={index}>
                <a href={`${pathTo(node)}?cut=${index}`}>
                  {decidedAt === null ? index : clockTime(decidedAt, nowMs.value)}
                </a>{" "}
                {transitionPrefix(transition?.from ?? "", transition?.to ?? "")} {transition?.to}:{" "}
                {formatCause(transition?.cause ?? "")}
              </li>
            ))}
          </ul>
        </section>
      )}
      <details>
        <summary>Decision rules</summary>
        <ul class="plain quiet">
          {explanation?.rules.map((rule) => (
            <li key={rule}>{rule}</li>
          ))}
        </ul>
      </details>
    </>
  );
}

function trafficText(
  { rotation, routedRole }: Pick<NodeJson, "rotation" | "routedRole">,
  lateProxies: readonly string[],
): string {
  if (rotation === "in") return "In rotation";
  if (routedRole === "replica") return STANDBY_REPLICA;
  if (routedRole !== "") return `Out of rotation, but ${roleRoutingText(routedRole)}`;
  if (lateProxies.length > 0)
    return `Out of rotation, but ${lateProxies.join(", ")} may still send requests to it`;
  return rotation === "draining" ? "Draining, no new connections" : "Out of rotation";
}

export function nodeHeadline({ cluster, addr }: Pick<NodeRoute, "cluster" | "addr">): string {
  const node = nodes.value.get(keyOf({ cluster, addr }))?.value;
  if (node === undefined) return addr;
  const { state, since, overlay, overlayUntil, rotationUntil } = node;
  if (overlay !== "") {
    const until = overlayUntil === null ? "" : `, until ${clockTime(overlayUntil, nowMs.value)}`;
    return `${addr} is ${OVERRIDE_TEXT[overlay] ?? overlay}${until}.`;
  }
  if (isFlapping(node)) {
    const until = rotationUntil === null ? "" : ` until ${clockTime(rotationUntil, nowMs.value)}`;
    return `${addr} is healthy, but flap damping keeps it out of rotation${until}.`;
  }
  const age = since === null ? "" : ` (since ${clockTime(since, nowMs.value)})`;
  return `${addr} is ${state}${age}.`;
}

/** Overrides as they read after "ADDR is". */
const OVERRIDE_TEXT: Readonly<Record<string, string>> = {
  drain: "being drained",
  maintenance: "in maintenance",
  spare: "a spare",
};
