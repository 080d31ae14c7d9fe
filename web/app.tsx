import { useEffect } from "preact/hooks";

import { describeCounts } from "../common/display/node-counts.js";
import {
  heartbeatMs,
  isOnline,
  loadProblem,
  needsSignIn,
  nodesOf,
  noLeaderSinceMs,
  nowMs,
  signInProblem,
  status,
} from "./live/store.js";
import { ClusterPage } from "./pages/cluster.js";
import { CoordinatorsPage, webUiUrl } from "./pages/coordinators.js";
import { NodePage, nodeHeadline } from "./pages/node.js";
import { OverviewPage } from "./pages/overview.js";
import { ProxiesPage } from "./pages/proxies.js";
import { CliCommand } from "./components/cli-command.js";
import { SearchDialog, openSearch } from "./components/search.js";
import { SignIn, SessionButton } from "./components/sign-in.js";
import { ShortcutHelp } from "./components/shortcuts.js";
import { pathTo, route } from "./route.js";
import type { PageRoute } from "./route.js";
import { countsOf } from "./text/counts.js";
import { clockTime } from "./text/time.js";

const NAV_LINKS = [
  { page: "overview", path: "/", label: "Overview" },
  { page: "proxies", path: "/proxies", label: "Load balancers & triggers" },
  { page: "coordinators", path: "/coordinators", label: "Coordinators" },
] as const;

/** The root component of the web UI: header, warning banners, headline and the current page. */
export function App() {
  if (needsSignIn.value) return <SignIn />;
  const isDisconnected = heartbeatMs.value > 0 && !isOnline.value;
  const leaderlessMs = noLeaderSinceMs.value;
  const isLeaderless = leaderlessMs !== null;
  // These pages report on the coordinators themselves, which stays current without a leader.
  const isAboutCoordinators = route.value.page === "overview" || route.value.page === "coordinators";
  const isStale = isDisconnected || (isLeaderless && !isAboutCoordinators);
  const asOfMs = isAboutCoordinators ? heartbeatMs.value : (leaderlessMs ?? heartbeatMs.value);
  const prefix = isStale ? `As of ${clockTime(new Date(asOfMs).toISOString(), nowMs.value)}: ` : "";
  const headline = prefix + headlineOf(route.value);
  const problemCount = status.value?.problems.length ?? 0;
  useEffect(() => {
    document.title = `${isDisconnected ? "(not live) " : problemCount === 0 ? "" : `(${problemCount}) `}clusterduck`;
  }, [problemCount, isDisconnected]);
  return (
    <div class={isStale ? "stale" : isLeaderless ? "undecided" : ""}>
      <header class="top">
        <a href="/" class="brand">
          <Duck /> clusterduck
        </a>
        <nav aria-label="Pages">
          {NAV_LINKS.map(({ page, path, label }) => (
            <a key={page} href={path} aria-current={route.value.page === page ? "page" : undefined}>
              {label}
            </a>
          ))}
        </nav>
        <CoordinatorStatus />
        <button type="button" class="quiet" onClick={openSearch}>
          / search
        </button>
        <SessionButton />
      </header>
      <main>
        {isDisconnected && <NotLive />}
        {isLeaderless && !isAboutCoordinators && <NoLeader />}
        {[loadProblem.value, signInProblem.value].map(
          (problem) =>
            problem !== "" && (
              <p key={problem} role="alert">
                {problem}
              </p>
            ),
        )}
        {route.value.page === "node" && (
          <nav class="quiet" aria-label="Breadcrumb">
            <a href="/">Overview</a> /{" "}
            <a href={pathTo({ cluster: route.value.cluster })}>{route.value.cluster}</a>
          </nav>
        )}
        <h1>{headline}</h1>
        {/* Screen readers get only the first clause. The rest contains durations that change every minute. */}
        <p class="visually-hidden" aria-live="polite">
          {headline.split(/[.,](?:\s|$)/)[0]}
        </p>
        <Page route={route.value} />
      </main>
      <SearchDialog />
      <ShortcutHelp />
    </div>
  );
}

function Page({ route: pageRoute }: { readonly route: PageRoute }) {
  switch (pageRoute.page) {
    case "overview":
      return <OverviewPage />;
    case "proxies":
      return <ProxiesPage />;
    case "coordinators":
      return <CoordinatorsPage />;
    case "cluster":
      return <ClusterPage key={pageRoute.cluster} cluster={pageRoute.cluster} />;
    case "node":
      return <NodePage key={`${pageRoute.cluster}/${pageRoute.addr}`} {...pageRoute} />;
  }
}

function headlineOf(pageRoute: PageRoute): string {
  if (status.value === null) return "Loading …";
  const { headline, clusters, coordinators } = status.value;
  if (pageRoute.page === "node") return nodeHeadline(pageRoute);
  if (pageRoute.page === "cluster") {
    const cluster = clusters.find(({ name }) => name === pageRoute.cluster);
    if (cluster === undefined) return `Cluster ${pageRoute.cluster} not found.`;
    return `${describeCounts(countsOf(nodesOf(cluster.name)), cluster.name)}.`;
  }
  if (pageRoute.page === "coordinators") {
    if (noLeaderSinceMs.value !== null) return headline;
    const available = coordinators.filter(({ state }) => state === "answers").length;
    if (coordinators.length === 1) return "The only coordinator is available.";
    return `${available} of ${coordinators.length} coordinators ${available === 1 ? "is" : "are"} available.`;
  }
  if (pageRoute.page === "proxies") {
    const proxies = status.value.balancers.flatMap((balancer) => balancer.proxies);
    const current = proxies.filter(({ state }) => state === "converged").length;
    if (proxies.length === 0) return "There are no proxies.";
    if (proxies.length === 1) return `The only proxy is ${current === 1 ? "in sync" : "not in sync"}.`;
    return `${current} of ${proxies.length} proxies ${current === 1 ? "is" : "are"} in sync.`;
  }
  return headline;
}

/** The header's status line: the coordinators, the leader, and whether the data is live. */
function CoordinatorStatus() {
  const { coordinators = [], leaderId = "" } = status.value ?? {};
  return (
    <p class="coordinators">
      {coordinators.slice(0, 7).map(({ id, state }) => (
        <span key={id} class={id === leaderId ? "leader" : state === "answers" ? "" : "word down"}>
          {id}
          {id === leaderId && " (leader)"}
        </span>
      ))}
      {noLeaderSinceMs.value !== null && <span class="word down">no leader</span>}
      <span class={isOnline.value ? "" : "word down"}>{isOnline.value ? "live" : "not live"}</span>
    </p>
  );
}

/** Banner for a lost connection. Links to the other coordinators, which may have newer data. */
function NotLive() {
  const { coordinators = [], coordinatorId = "" } = status.value ?? {};
  const others = coordinators.filter(({ id, httpAddress }) => id !== coordinatorId && httpAddress !== "");
  return (
    <p role="alert" class="panel not-live">
      Not live since {clockTime(new Date(heartbeatMs.value).toISOString(), nowMs.value)}: coordinator{" "}
      {coordinatorId} is not responding. {others.length > 0 && "Open another coordinator: "}
      {others.map(({ id, httpAddress }) => (
        <a key={id} href={webUiUrl(httpAddress)}>
          {id}
        </a>
      ))}
    </p>
  );
}

/** Banner for a coordinator that responds but has no leader, so that its node and proxy data is stale. */
function NoLeader() {
  return (
    <div role="alert" class="panel not-live">
      <p>{status.value?.headline}</p>
      <CliCommand text="duckctl coordinators list" />
    </div>
  );
}

function Duck() {
  return (
    <svg width="34" height="16" viewBox="0 0 34 16" aria-hidden="true">
      <path d="M0 12h12V8h6V3h9v6h3v7H0z" class="body" />
      <path d="M27 7h7v3h-7z" class="bill" />
    </svg>
  );
}
