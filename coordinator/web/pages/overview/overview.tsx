import { StatusLegend } from "../../charts/status-bars.js";
import { Card } from "../../components/card.js";
import { ClusterTable } from "../../components/cluster-table.js";
import { Problems } from "../../components/problems.js";
import { RestartBanner } from "../../components/restart.js";
import { Page } from "../../layout/page.js";
import { isUnfinishedRestart, useRestarts } from "../../live/restarts.js";
import { status } from "../../live/store.js";
import { Banners } from "./banners.js";
import { Figures } from "./figures.js";
import { RecentEvents, RecentIncidents } from "./recent.js";

/** The front page: open incidents first, then the summary figures, the clusters, and what happened recently. */
export function OverviewPage() {
  const { headline = "", problems = [], clusters = [] } = status.value ?? {};
  return (
    <Page title="Overview" summary={headline} hasPeriod isAboutCoordinators>
      <Banners />
      <Restarts />
      <Figures />
      <Card title="Clusters" aside={<StatusLegend />}>
        <ClusterTable clusters={clusters} empty="No clusters are configured." />
      </Card>
      <Problems problems={problems} />
      <div class="columns overview">
        <RecentEvents />
        <RecentIncidents />
      </div>
    </Page>
  );
}

function Restarts() {
  const unfinished = useRestarts().filter(isUnfinishedRestart);
  return unfinished.map((restart) => <RestartBanner key={restart.id} restart={restart} />);
}
