import { nodeKey } from "../../common/model/node.js";
import { DialogHost } from "./actions/dialogs.js";
import { TooltipHost } from "./charts/tooltip.js";
import { ShortcutHelp } from "./components/shortcuts.js";
import { SignIn } from "./components/sign-in.js";
import { Page } from "./layout/page.js";
import { Sidebar } from "./layout/sidebar.js";
import { IncidentLoader } from "./live/incidents.js";
import { needsSignIn, status } from "./live/store.js";
import { AgentsPage } from "./pages/agents/agents.js";
import { BalancersPage } from "./pages/balancers/balancers.js";
import { ClusterPage } from "./pages/cluster/cluster.js";
import { ClustersPage } from "./pages/clusters.js";
import { ConfigurationPage } from "./pages/configuration/configuration.js";
import { CoordinatorsPage } from "./pages/coordinators/coordinators.js";
import { EventsPage } from "./pages/events/events.js";
import { IncidentsPage } from "./pages/incidents/incidents.js";
import { NodePage } from "./pages/node/node.js";
import { NotFoundPage } from "./pages/not-found.js";
import { OverviewPage } from "./pages/overview/overview.js";
import { TriggersPage } from "./pages/triggers/triggers.js";
import { route } from "./router.js";

/** The root component of the web UI. */
export function App() {
  if (needsSignIn.value) return <SignIn />;
  return (
    <>
      <Sidebar />
      {status.value === null ? <Page title="Loading …" /> : <CurrentPage />}
      {status.value !== null && <IncidentLoader />}
      <DialogHost />
      <TooltipHost />
      <ShortcutHelp />
    </>
  );
}

const PAGES = {
  overview: OverviewPage,
  clusters: ClustersPage,
  balancers: BalancersPage,
  triggers: TriggersPage,
  agents: AgentsPage,
  coordinators: CoordinatorsPage,
  incidents: IncidentsPage,
  events: EventsPage,
  configuration: ConfigurationPage,
  notFound: NotFoundPage,
};

function CurrentPage() {
  const current = route.value;
  if (current.page === "cluster") return <ClusterPage key={current.cluster} cluster={current.cluster} />;
  if (current.page === "node") return <NodePage key={nodeKey(current)} {...current} />;
  const Shown = PAGES[current.page];
  return <Shown />;
}
