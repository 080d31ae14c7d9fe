import { useComputed } from "@preact/signals";

import { nodeKey } from "../../../../common/model/node.js";
import { NodeActions } from "../../actions/node-actions.js";
import { nodeActionPath } from "../../actions/node-request.js";
import { AvailabilityCard } from "../../charts/availability-card.js";
import { LagCard, LatencyCard } from "../../charts/measurement-cards.js";
import { Card } from "../../components/card.js";
import { NodeBadge } from "../../components/node-badge.js";
import { Page } from "../../layout/page.js";
import { useFailovers } from "../../live/failovers.js";
import { useMeasurements } from "../../live/history.js";
import type { ExplainJson, NodeJson } from "../../live/model.js";
import { clusterOf, effectsIndex, nodes, nowMs, proxyStates } from "../../live/store.js";
import { useApi } from "../../live/use-api.js";
import { pathTo } from "../../route.js";
import { pagePath } from "../../router.js";
import { CHECKS_REFRESH_MS, LatestChecksCard, RecentChecksCard } from "./checks.js";
import { DecisionHistory } from "./decision-history.js";
import { DecisionCard } from "./decision.js";
import { Properties, Status } from "./status.js";
import { nodeHeadline } from "./text.js";

/** Facts, warnings and the reason why a state change is delayed all change without an event. */
const EXPLAIN_REFRESH_MS = 10_000;

type NodeRoute = { readonly cluster: string; readonly addr: string; readonly cut: number | null };

/** Explains a node's state, and shows its availability, latency and check results. */
export function NodePage({ cluster, addr, cut }: NodeRoute) {
  const node = nodes.value.get(nodeKey({ cluster, addr }))?.value;
  const headline = useComputed(() => {
    const current = nodes.value.get(nodeKey({ cluster, addr }))?.value;
    return current === undefined ? "" : nodeHeadline(current, nowMs.value);
  }).value;
  const breadcrumb = (
    <>
      <a href={pagePath("clusters")}>Clusters</a> / <a href={pathTo({ cluster })}>{cluster}</a> /
    </>
  );
  if (node === undefined)
    return (
      <Page title="Node not found" breadcrumb={breadcrumb}>
        <Card title={`Cluster ${cluster} has no node ${addr}`}>
          <p>
            It may have been removed. See the <a href={pathTo({ cluster })}>nodes of {cluster}</a>, or the{" "}
            <a href={pagePath("events", { cluster, filter: addr })}>events about this address</a>.
          </p>
        </Card>
      </Page>
    );
  return (
    <Page title={addr} breadcrumb={breadcrumb} badge={<NodeBadge node={node} />} summary={headline} hasPeriod>
      <NodeActions node={node} />
      <NodeCards node={node} wantedIndex={cut} />
    </Page>
  );
}

function NodeCards({ node, wantedIndex }: { readonly node: NodeJson; readonly wantedIndex: number | null }) {
  const { cluster, addr } = node;
  const { data: explanation, problem } = useApi<ExplainJson>(nodeActionPath(node, "explain"), {
    // Loads again after each decision about the node, and when proxies or triggers react to one.
    on: [node.cutIndex, node.rotation, node.overlay, effectsIndex.value, proxyStates.value],
    everyMs: EXPLAIN_REFRESH_MS,
  });
  const measurements = useMeasurements({ cluster, addrs: [addr] }, CHECKS_REFRESH_MS);
  const charts = { measurements, addrs: [addr], failovers: useFailovers(cluster).data };
  const measured = measurements.data?.nodes[0];
  const hasLag =
    (node.role === "replica" && clusterOf(cluster)?.failover !== "") ||
    measured?.points.some(({ lagBytes }) => lagBytes !== null) === true;
  const decisions = explanation?.cuts ?? [];
  const decision = decisions.find(({ index }) => index === wantedIndex) ?? decisions[0];
  return (
    <>
      <div class="columns">
        <Status node={node} explanation={explanation} />
        <AvailabilityCard cluster={cluster} addr={addr} />
      </div>
      {decision === undefined ? (
        <Card title="Latest decision" problem={problem} isLoading={explanation === null}>
          {explanation !== null && <p class="empty">No decision about this node is on record.</p>}
        </Card>
      ) : (
        <DecisionCard
          key={decision.index}
          node={node}
          decision={decision}
          isLatest={decision === decisions[0]}
          missingIndex={decision.index === wantedIndex ? null : wantedIndex}
          balancers={explanation?.balancers ?? []}
          problem={problem}
        />
      )}
      <div class="columns">
        <LatencyCard {...charts} />
        {hasLag && <LagCard {...charts} />}
      </div>
      <LatestChecksCard node={node} />
      <div class="columns">
        <RecentChecksCard {...measurements} />
        {explanation !== null && (
          <DecisionHistory node={node} explanation={explanation} shownIndex={decision?.index ?? null} />
        )}
      </div>
      <Properties attributes={node.attributes} tags={node.tags} facts={(explanation?.node ?? node).facts} />
    </>
  );
}
