import { useEffect, useState } from "preact/hooks";

import { formatCause } from "../../common/display/cause-text.js";
import { transitionPrefix } from "../../common/display/transition-text.js";
import { STANDBY_REPLICA, formatRole, roleRoutingText } from "../../common/display/role-text.js";
import { ask } from "../live/ask.js";
import { keyOf } from "../live/model.js";
import type { Event, Explanation, Node } from "../live/model.js";
import { newestOnly } from "../live/newest.js";
import { consequenceIndex, nodes, nowMs, proxyStates, status } from "../live/store.js";
import type { Changed } from "../live/store.js";
import { Command } from "../parts/command.js";
import { NodeActions } from "../parts/node-actions.js";
import { Verdict } from "../parts/verdict.js";
import { pathTo } from "../route.js";
import { decisionsOf, isKeptOut, kindNow } from "../wake/lane.js";
import { Wake } from "../wake/wake.js";
import { clockTime } from "../words/time.js";
import { messageOf } from "../words/message.js";
import { standingOf } from "../words/standing.js";
import { historyOf, spansOf } from "./now.js";

type NodeRoute = { readonly cluster: string; readonly addr: string; readonly cut: number | null };

/** Why a node is what it is: who saw it, who voted, what followed. */
export function NodePage({ cluster, addr, cut: wantedCut }: NodeRoute) {
  const node = nodes.value.get(keyOf({ cluster, addr }))?.value;
  const [explanation, setExplanation] = useState<Explanation | null>(null);
  const [followers, setFollowers] = useState<readonly Event[]>([]);
  const [problem, setProblem] = useState("");
  const [newestExplanation] = useState(newestOnly);
  const [newestFollowers] = useState(newestOnly);
  const path = `nodes/${encodeURIComponent(cluster)}/${encodeURIComponent(addr)}`;
  const cuts = explanation?.cuts ?? [];
  const cut = cuts.find(({ index }) => index === wantedCut) ?? cuts[0];

  useEffect(() => {
    if (node === undefined) return;
    newestExplanation(ask<Explanation>(`${path}/explain`), setExplanation).then(
      () => setProblem(""),
      (thrown: unknown) => setProblem(messageOf(thrown)),
    );
    // What is known of it changes with each of its cuts, and with what proxies make of them.
  }, [path, node?.cutIndex, node?.rotation, node?.overlay, consequenceIndex.value, proxyStates.value]);
  useEffect(() => {
    if (cut === undefined) return;
    const asked = ask<readonly Changed[]>(`events?since=${cut.index}&type=run&type=delivery`);
    newestFollowers(asked, (changes) => setFollowers(changes.flatMap(({ events }) => events))).catch(
      () => undefined,
    );
  }, [cut?.index, consequenceIndex.value]);

  if (node === undefined)
    return status.value === null ? null : <p>Node not found. It may have been removed.</p>;
  const { rotationReason, warnings, role } = node;
  return (
    <>
      {problem !== "" && <p role="alert">{problem}</p>}
      {wantedCut !== null && cut !== undefined && cut.index !== wantedCut && (
        <p>Decision {wantedCut} is not in this node's history. The latest decision is:</p>
      )}
      {cut === undefined || explanation === null ? (
        <p class="quiet">No decisions about this node yet.</p>
      ) : (
        <Verdict cut={cut} followers={followers} balancers={explanation.balancers} />
      )}
      {role !== "" && <p>Role: {formatRole(node)}.</p>}
      <p>
        {trafficWords(node, explanation?.lateProxies ?? [])}
        {rotationReason === "" ? ". " : `: ${rotationReason}. `}
        {explanation !== null && explanation.hold !== "" && `State change delayed: ${explanation.hold}.`}
      </p>
      {warnings.map((warning) => (
        <p key={warning}>{warning}</p>
      ))}
      <NodeActions node={node} path={path} />
      <Command text={`duckctl explain ${cluster} ${addr}`} />
      <Wake
        lanes={[
          {
            key: addr,
            isHead: true,
            note: kindNow(node) === "calm" ? "" : standingOf(node),
            name: <code>{addr}</code>,
            spans: spansOf(node),
            cuts: decisionsOf(historyOf(node)).map(({ at, cutIndex }) => ({
              index: cutIndex,
              atMs: Date.parse(at),
              href: `${pathTo(node)}?cut=${cutIndex}`,
            })),
          },
        ]}
      />
      {cuts.length > 1 && (
        <section>
          <h2>Decision history</h2>
          <ul class="plain">
            {cuts.map(({ index, decidedAt, transitions: [transition] }) => (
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

function trafficWords(
  { rotation, routedRole }: Pick<Node, "rotation" | "routedRole">,
  lateProxies: readonly string[],
): string {
  if (rotation === "in") return "In rotation";
  if (routedRole === "replica") return STANDBY_REPLICA;
  if (routedRole !== "") return `Out of rotation, but ${roleRoutingText(routedRole)}`;
  if (lateProxies.length > 0)
    return `Out of rotation, but ${lateProxies.join(", ")} may still send requests to it`;
  return rotation === "draining" ? "Draining, no new connections" : "Out of rotation";
}

/** What stands above: the page's own headline. */
export function nodeHeadline({ cluster, addr }: Pick<NodeRoute, "cluster" | "addr">): string {
  const node = nodes.value.get(keyOf({ cluster, addr }))?.value;
  if (node === undefined) return addr;
  const { state, since, overlay, overlayUntil, rotationUntil } = node;
  if (overlay !== "") {
    const until = overlayUntil === null ? "" : `, until ${clockTime(overlayUntil, nowMs.value)}`;
    return `${addr} is ${OVERLAYS[overlay] ?? overlay}${until}.`;
  }
  if (isKeptOut(node)) {
    const until = rotationUntil === null ? "" : ` until ${clockTime(rotationUntil, nowMs.value)}`;
    return `${addr} is healthy, but flap damping keeps it out of rotation${until}.`;
  }
  const age = since === null ? "" : ` (since ${clockTime(since, nowMs.value)})`;
  return `${addr} is ${state}${age}.`;
}

/** What somebody has said of a node, as one would say it. */
const OVERLAYS: Readonly<Record<string, string>> = {
  drain: "being drained",
  maintenance: "in maintenance",
  spare: "a spare",
};
