import { counted } from "../../../common/text/plural.js";
import { StatusLegend } from "../charts/status-bars.js";
import { Card } from "../components/card.js";
import { CliCommand } from "../components/cli-command.js";
import { ClusterTable } from "../components/cluster-table.js";
import { TextFilter } from "../components/filters.js";
import { Page } from "../layout/page.js";
import { status } from "../live/store.js";
import { period, queryParameter } from "../router.js";

/** The availability report: every cluster with its outages and mean time to recovery. */
export function ClustersPage() {
  const clusters = status.value?.clusters ?? [];
  const filter = queryParameter("filter").trim().toLowerCase();
  const matches = clusters.filter(({ name, type }) => `${name} ${type}`.toLowerCase().includes(filter));
  const healthy = clusters.filter((cluster) => cluster.status === "healthy").length;
  return (
    <Page title="Clusters" summary={`${counted(clusters.length, "cluster")}, ${healthy} healthy.`} hasPeriod>
      <Card
        title="Availability"
        aside={
          <>
            <StatusLegend />
            <TextFilter parameter="filter" label="Filter clusters" />
          </>
        }
      >
        <ClusterTable clusters={matches} hasOutages empty="No matching clusters." />
        <CliCommand text={`duckctl uptime --since ${period.value}`} />
      </Card>
    </Page>
  );
}
