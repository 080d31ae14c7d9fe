import { useEffect } from "preact/hooks";

import { describeCounts } from "../common/display/node-counts.js";
import {
  heardMs,
  isClosed,
  isLive,
  loadProblem,
  nodes,
  nowMs,
  signInProblem,
  status,
  undecidedSinceMs,
} from "./live/store.js";
import { ClusterPage } from "./pages/cluster.js";
import { CoordinatorsPage, pageOf } from "./pages/coordinators.js";
import { NodePage, nodeHeadline } from "./pages/node.js";
import { Now } from "./pages/now.js";
import { ProxiesPage } from "./pages/proxies.js";
import { Command } from "./parts/command.js";
import { Find, openFind } from "./parts/find.js";
import { SignIn, Who } from "./parts/sign-in.js";
import { Keys } from "./parts/keys.js";
import { pathTo, route } from "./route.js";
import type { Route } from "./route.js";
import { countsOf } from "./words/counts.js";
import { clockTime } from "./words/time.js";

const PLACES = [
  { page: "now", path: "/", word: "Overview" },
  { page: "proxies", path: "/proxies", word: "Load balancers & triggers" },
  { page: "coordinators", path: "/coordinators", word: "Coordinators" },
] as const;

export function App() {
  if (isClosed.value) return <SignIn />;
  const isStale = heardMs.value > 0 && !isLive.value;
  const undecidedMs = undecidedSinceMs.value;
  const isUndecided = undecidedMs !== null;
  // What stands there of the coordinators themselves is new all the same.
  const isOfTier = route.value.page === "now" || route.value.page === "coordinators";
  const isOld = isStale || (isUndecided && !isOfTier);
  const knownMs = isOfTier ? heardMs.value : (undecidedMs ?? heardMs.value);
  const until = isOld ? `As of ${clockTime(new Date(knownMs).toISOString(), nowMs.value)}: ` : "";
  const headline = until + headlineOf(route.value);
  const troubles = status.value?.problems.length ?? 0;
  useEffect(() => {
    document.title = `${isStale ? "(not live) " : troubles === 0 ? "" : `(${troubles}) `}clusterduck`;
  }, [troubles, isStale]);
  return (
    <div class={isOld ? "stale" : isUndecided ? "undecided" : ""}>
      <header class="top">
        <a href="/" class="brand">
          <Duck /> clusterduck
        </a>
        <nav aria-label="Pages">
          {PLACES.map(({ page, path, word }) => (
            <a key={page} href={path} aria-current={route.value.page === page ? "page" : undefined}>
              {word}
            </a>
          ))}
        </nav>
        <Tier />
        <button type="button" class="quiet" onClick={openFind}>
          / search
        </button>
        <Who />
      </header>
      <main>
        {isStale && <NotLive />}
        {isUndecided && !isOfTier && <Undecided />}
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
        {/* How long it has been calm changes each minute, and is no news. */}
        <p class="heard" aria-live="polite">
          {headline.split(/[.,](?:\s|$)/)[0]}
        </p>
        <Page route={route.value} />
      </main>
      <Find />
      <Keys />
    </div>
  );
}

function Page({ route: at }: { readonly route: Route }) {
  switch (at.page) {
    case "now":
      return <Now />;
    case "proxies":
      return <ProxiesPage />;
    case "coordinators":
      return <CoordinatorsPage />;
    case "cluster":
      return <ClusterPage key={at.cluster} cluster={at.cluster} />;
    case "node":
      return <NodePage key={`${at.cluster}/${at.addr}`} {...at} />;
  }
}

function headlineOf(at: Route): string {
  if (status.value === null) return "Loading …";
  const { headline, clusters, coordinators } = status.value;
  if (at.page === "node") return nodeHeadline(at);
  if (at.page === "cluster") {
    const cluster = clusters.find(({ name }) => name === at.cluster);
    if (cluster === undefined) return `Cluster ${at.cluster} not found.`;
    const members = [...nodes.value.values()].filter(({ value }) => value.cluster === cluster.name);
    return `${describeCounts(countsOf(members), cluster.name)}.`;
  }
  if (at.page === "coordinators") {
    if (undecidedSinceMs.value !== null) return headline;
    const answering = coordinators.filter(({ state }) => state === "answers").length;
    if (coordinators.length === 1) return "The only coordinator is available.";
    return `${answering} of ${coordinators.length} coordinators ${answering === 1 ? "is" : "are"} available.`;
  }
  if (at.page === "proxies") {
    const proxies = status.value.balancers.flatMap((balancer) => balancer.proxies);
    const current = proxies.filter(({ state }) => state === "converged").length;
    if (proxies.length === 0) return "There are no proxies.";
    if (proxies.length === 1) return `The only proxy is ${current === 1 ? "in sync" : "not in sync"}.`;
    return `${current} of ${proxies.length} proxies ${current === 1 ? "is" : "are"} in sync.`;
  }
  return headline;
}

/** Who leads, and how fresh all of this is. */
function Tier() {
  const { coordinators = [], leaderId = "" } = status.value ?? {};
  return (
    <p class="tier">
      {coordinators.slice(0, 7).map(({ id, state }) => (
        <span key={id} class={id === leaderId ? "leads" : state === "answers" ? "" : "word down"}>
          {id}
          {id === leaderId && " (leader)"}
        </span>
      ))}
      {undecidedSinceMs.value !== null && <span class="word down">no leader</span>}
      <span class={isLive.value ? "" : "word down"}>{isLive.value ? "live" : "not live"}</span>
    </p>
  );
}

/** What is shown ends where knowledge did; somebody else may know more. */
function NotLive() {
  const { coordinators = [], coordinatorId = "" } = status.value ?? {};
  const others = coordinators.filter(({ id, httpAddress }) => id !== coordinatorId && httpAddress !== "");
  return (
    <p role="alert" class="panel not-live">
      Not live since {clockTime(new Date(heardMs.value).toISOString(), nowMs.value)}: coordinator{" "}
      {coordinatorId} is not responding. {others.length > 0 && "Open another coordinator: "}
      {others.map(({ id, httpAddress }) => (
        <a key={id} href={pageOf(httpAddress)}>
          {id}
        </a>
      ))}
    </p>
  );
}

/** The coordinator is there, but what it knows of nodes and proxies has ended. */
function Undecided() {
  return (
    <div role="alert" class="panel not-live">
      <p>{status.value?.headline}</p>
      <Command text="duckctl coordinators list" />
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
