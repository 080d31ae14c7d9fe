import { useComputed } from "@preact/signals";
import { useState } from "preact/hooks";

import { describeCounts, countListedNodes } from "../../../../common/display/node-counts.js";
import { AvailabilityCard } from "../../charts/availability-card.js";
import { LagCard, LatencyCard } from "../../charts/measurement-cards.js";
import { SERIES_MAX } from "../../charts/time-chart.js";
import { ClusterBadge } from "../../components/cluster-table.js";
import { Problems } from "../../components/problems.js";
import { RestartCard } from "../../components/restart.js";
import { Page } from "../../layout/page.js";
import { useFailovers } from "../../live/failovers.js";
import { useMeasurements } from "../../live/history.js";
import type { ClusterJson } from "../../live/model.js";
import { isUnfinishedRestart, useRestarts } from "../../live/restarts.js";
import { clusterOf, nodesOf, status } from "../../live/store.js";
import { pagePath } from "../../router.js";
import { FailoverHistory } from "./failover-history.js";
import { NodeTable } from "./node-table.js";
import { ObservationCard } from "./observation.js";
import { ReadinessCard } from "./readiness.js";
import { ReplicationCard } from "./replication.js";
import { useReplicationFacts } from "./replication-facts.js";

const FAILOVER_MODES: Readonly<Record<string, string>> = {
  auto: "automatic failover",
  manual: "manual failover",
  observe: "observing failover",
  off: "failover off",
};

/** One cluster: its availability and nodes, and for Redis its replication and failovers. */
export function ClusterPage({ cluster: name }: { readonly cluster: string }) {
  const cluster = clusterOf(name);
  const counts = useComputed(() =>
    describeCounts(countListedNodes(nodesOf(name).map(({ value }) => value))),
  ).value;
  const [restart] = useRestarts(name);
  if (cluster === undefined) return null;
  const restartCard = restart !== undefined && <RestartCard restart={restart} />;
  const isRestarting = restart !== undefined && isUnfinishedRestart(restart);
  const problems = (status.value?.problems ?? []).filter(
    ({ subject }) => subject === `cluster ${name}` || subject.startsWith(`node ${name}/`),
  );
  const mode = FAILOVER_MODES[cluster.failover];
  return (
    <Page
      title={name}
      breadcrumb={
        <>
          <a href={pagePath("clusters")}>Clusters</a> /
        </>
      }
      badge={
        <>
          <ClusterBadge cluster={cluster} />
          <span class="quiet">{mode === undefined ? cluster.type : `${cluster.type}, ${mode}`}</span>
        </>
      }
      summary={`${counts}.`}
      hasPeriod
    >
      <Problems problems={problems} />
      {isRestarting && restartCard}
      {cluster.failover === "" ? <PlainCluster name={name} /> : <RedisCluster cluster={cluster} />}
      {!isRestarting && restartCard}
    </Page>
  );
}

function PlainCluster({ name }: { readonly name: string }) {
  return (
    <>
      <div class="columns">
        <AvailabilityCard cluster={name} />
        <LatencyCard {...useChartData(name)} />
      </div>
      <NodeTable cluster={name} />
    </>
  );
}

function RedisCluster({ cluster }: { readonly cluster: ClusterJson }) {
  const { name } = cluster;
  const replication = useReplicationFacts(cluster);
  const failovers = useFailovers(name);
  const { measurements, addrs, aside } = useChartData(name);
  const charts = { measurements, addrs, failovers: failovers.data };
  return (
    <>
      <div class="columns">
        <ReplicationCard cluster={cluster} replication={replication} failovers={failovers.data ?? []} />
        <AvailabilityCard cluster={name} />
      </div>
      <NodeTable cluster={name} replication={replication} />
      {failovers.data !== null && <ObservationCard cluster={cluster} failovers={failovers.data} />}
      <FailoverHistory failovers={failovers} />
      <div class="columns">
        <LatencyCard {...charts} aside={aside} />
        <LagCard {...charts} />
      </div>
      <ReadinessCard cluster={cluster} />
    </>
  );
}

/** The charts show the whole cluster. In a small cluster, the user can choose one line per node. */
function useChartData(cluster: string) {
  const [isByNode, setByNode] = useState(false);
  const members = nodesOf(cluster);
  const canSplit = members.length > 1 && members.length <= SERIES_MAX;
  const addrs = canSplit && isByNode ? members.map((node) => node.peek().addr) : [];
  const aside = canSplit && (
    <div class="segments" role="group" aria-label="Lines of the charts">
      {[false, true].map((each) => (
        <button key={each} type="button" aria-pressed={each === isByNode} onClick={() => setByNode(each)}>
          {each ? "By node" : "Cluster"}
        </button>
      ))}
    </div>
  );
  return { measurements: useMeasurements({ cluster, addrs }), addrs, aside };
}
