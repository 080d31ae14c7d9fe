import type { ComponentChildren } from "preact";
import { useEffect } from "preact/hooks";

import { Badge } from "../components/badge.js";
import { CliCommand } from "../components/cli-command.js";
import { openSearch } from "../components/search.js";
import {
  connection,
  heartbeatMs,
  loadProblem,
  noLeaderSinceMs,
  signInProblem,
  status,
} from "../live/store.js";
import { offeredPeriods } from "../periods.js";
import { defaultPeriod, period, setPeriod } from "../router.js";
import { clockTime } from "../text/time.js";

type PageProps = {
  readonly title: string;
  /** Links to the pages above this one. */
  readonly breadcrumb?: ComponentChildren;
  /** Shown beside the title. */
  readonly badge?: ComponentChildren;
  /** One sentence on the current state. Screen readers announce changes of its first clause. */
  readonly summary?: string;
  /** Shows the period selector. */
  readonly hasPeriod?: boolean;
  /** The summary reports on the coordinators themselves, so it stays current without a leader. */
  readonly isAboutCoordinators?: boolean;
  readonly children?: ComponentChildren;
};

/** The frame of every page: its heading, the search, the period, and warnings about stale data. */
export function Page(props: PageProps) {
  const { title, breadcrumb, badge, summary = "", hasPeriod, isAboutCoordinators, children } = props;
  const isDisconnected = connection.value === "lost";
  const leaderlessMs = isAboutCoordinators ? null : noLeaderSinceMs.value;
  const asOfMs = leaderlessMs ?? (isDisconnected ? heartbeatMs.value : null);
  const problemCount = status.value?.problems.length ?? 0;
  useEffect(() => {
    const prefix = isDisconnected ? "(not live) " : problemCount === 0 ? "" : `(${problemCount}) `;
    document.title = `${prefix}${title} · clusterduck`;
  }, [title, problemCount, isDisconnected]);
  return (
    <main class={isDisconnected || noLeaderSinceMs.value !== null ? "stale" : undefined}>
      <header class="page-header">
        <div class="page-title">
          {breadcrumb !== undefined && <nav aria-label="Breadcrumb">{breadcrumb}</nav>}
          <h1>{title}</h1>
          {badge}
        </div>
        <div class="tools">
          <button type="button" class="search" onClick={openSearch}>
            Search <kbd>/</kbd>
          </button>
          {hasPeriod && <PeriodSelector />}
          <Liveness />
        </div>
        {summary !== "" && (
          <p class="summary">
            {asOfMs !== null && `As of ${timeOf(asOfMs)}: `}
            {summary}
          </p>
        )}
        {/* The rest of the summary contains durations that change every minute. */}
        <p class="visually-hidden" aria-live="polite">
          {summary.split(/[.,](?:\s|$)/)[0]}
        </p>
      </header>
      {isDisconnected && <NotLive />}
      {leaderlessMs !== null && (
        <div role="alert" class="banner down">
          <p>{status.value?.headline}</p>
          <CliCommand text="duckctl coordinators list" />
        </div>
      )}
      {[loadProblem.value, signInProblem.value].map(
        (problem) =>
          problem !== "" && (
            <p key={problem} role="alert" class="banner down">
              {problem}
            </p>
          ),
      )}
      {children}
    </main>
  );
}

function timeOf(atMs: number): string {
  return clockTime(new Date(atMs).toISOString(), Date.now());
}

function PeriodSelector() {
  return (
    <div class="segments" role="group" aria-label="Period">
      {offeredPeriods(defaultPeriod.value, period.value).map((each) => (
        <button key={each} type="button" aria-pressed={each === period.value} onClick={() => setPeriod(each)}>
          {each}
        </button>
      ))}
    </div>
  );
}

function Liveness() {
  if (connection.value === "connecting") return <Badge tone="unknown">Connecting</Badge>;
  if (connection.value === "lost") return <Badge tone="down">Not live</Badge>;
  if (noLeaderSinceMs.value !== null) return <Badge tone="down">No leader</Badge>;
  return <Badge tone="healthy">Live</Badge>;
}

/** Banner for a lost connection. Links to the other coordinators, which may have newer data. */
function NotLive() {
  const { coordinators = [], coordinatorId = "" } = status.value ?? {};
  const others = coordinators.filter(({ id, httpAddress }) => id !== coordinatorId && httpAddress !== "");
  return (
    <div role="alert" class="banner down">
      <p>
        Not live since {timeOf(heartbeatMs.value)}: coordinator {coordinatorId} is not responding.
        {others.length > 0 && " Open another coordinator:"}
      </p>
      {others.map(({ id, httpAddress }) => (
        <a key={id} class="button" href={webUiUrl(httpAddress)}>
          {id}
        </a>
      ))}
    </div>
  );
}

/** The URL of another coordinator's web UI, with the same scheme as this page. */
export function webUiUrl(httpAddress: string): string {
  return `${location.protocol}//${httpAddress}/`;
}
