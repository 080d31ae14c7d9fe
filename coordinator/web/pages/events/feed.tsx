import { useComputed } from "@preact/signals";
import { useMemo } from "preact/hooks";

import { counted } from "../../../../common/text/plural.js";
import { Badge } from "../../components/badge.js";
import { Card, LoadState } from "../../components/card.js";
import { Disclosure } from "../../components/disclosure.js";
import { ValueList } from "../../components/facts.js";
import { SelectFilter, TextFilter, ClusterFilter } from "../../components/filters.js";
import { DataTable } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { Event } from "../../live/model.js";
import { appliedIndex, clockMs, clusterNames } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";
import { navigate, queryParameter, setQueryParameter, pagePath, urlWith } from "../../router.js";
import { EVENT_KINDS, eventLabel, eventTone } from "../../text/event-label.js";
import { PAGE_SIZE, pageOf, requestSize } from "./paging.js";
import type { EventPage } from "./paging.js";
import type { TableColumn } from "../../components/table.js";
import { pathTo } from "../../route.js";

const KINDS = Object.entries(EVENT_KINDS).sort(([, left], [, right]) => left.localeCompare(right));
/** A search fetches many events, so it follows a burst of changes at most this often. */
const SEARCH_REFRESH_MS = 3_000;

/** The events, newest first. The parameter `before` fixes the list at a position, which also pauses it. */
export function EventLogCard() {
  const isPaused = queryParameter("before") !== "";
  const text = queryParameter("filter").trim();
  return (
    <Card
      title={<>Events, newest first {isPaused && <Badge tone="maintenance">Paused</Badge>}</>}
      aside={
        <>
          <ClusterFilter />
          <SelectFilter parameter="kind" label="Kind" options={[["", "All kinds"], ...KINDS]} />
          <TextFilter parameter="filter" label="Filter events" />
          <button
            type="button"
            onClick={() => setQueryParameter("before", isPaused ? "" : String(appliedIndex.value))}
          >
            {isPaused ? "Resume" : "Pause"}
          </button>
        </>
      }
    >
      {/* The key discards a response that has the wrong size for the search. */}
      <EventList key={requestSize(text)} text={text} />
    </Card>
  );
}

function EventList({ text }: { readonly text: string }) {
  const [cluster = "", type = "", before = ""] = ["cluster", "kind", "before"].map(queryParameter);
  const tick = useComputed(() => Math.floor(clockMs.value / SEARCH_REFRESH_MS));
  const sampledIndex = useComputed(() => (void tick.value, appliedIndex.peek()));
  const { data, problem } = useApi<readonly Event[]>(
    apiPath("events/recent", { cluster, type, before, limit: requestSize(text) }),
    {
      on: [before !== "" ? 0 : text === "" ? appliedIndex.value : sampledIndex.value],
      subject: `${cluster} ${type}`,
    },
  );
  const page = useMemo(() => (data === null ? null : pageOf(data, text)), [data, text]);
  const isFiltered = cluster !== "" || type !== "" || text !== "";
  return (
    <>
      <LoadState problem={problem} isLoading={page === null} />
      {page !== null && (
        <div class="expandable stack">
          {text !== "" && <SearchExtent page={page} isFromNewest={before === ""} />}
          <DataTable
            label="Events"
            rows={page.rows}
            columns={EVENT_COLUMNS}
            keyOf={({ id }) => id}
            pageSize={PAGE_SIZE}
            empty={isFiltered ? "No matching events." : "No events."}
          />
          <p class="tools pager">
            {!page.hasOlder && <span class="quiet">No older events are retained.</span>}
            <button type="button" disabled={before === ""} onClick={() => showBefore("")}>
              Newest
            </button>
            <button
              type="button"
              disabled={!page.hasOlder}
              onClick={() => showBefore(page.covered.at(-1)?.id ?? "")}
            >
              {text === "" ? "Older" : "Search older"}
            </button>
          </p>
        </div>
      )}
    </>
  );
}

function SearchExtent({ page, isFromNewest }: { readonly page: EventPage; readonly isFromNewest: boolean }) {
  const [newest, oldest] = [page.covered[0], page.covered.at(-1)];
  if (newest === undefined || oldest === undefined) return null;
  return (
    <p class="quiet">
      Searched {counted(page.covered.length, "event")}, from{" "}
      {isFromNewest ? "now" : <ClockTime at={newest.time} />} back to <ClockTime at={oldest.time} />.
      {page.hasOlder && " Older events have not been searched."}
    </p>
  );
}

/** Adds a history entry, so that the back button returns to the previous page. */
function showBefore(id: string): void {
  navigate(urlWith("before", id).href);
  scrollTo(0, 0);
}

const EVENT_COLUMNS: readonly TableColumn<Event>[] = [
  { title: "Time", cell: ({ time }) => <ClockTime at={time} /> },
  { title: "Kind", cell: (event) => <Badge tone={eventTone(event)}>{eventLabel(event)}</Badge> },
  { title: "Subject", cell: (event) => <Subject event={event} /> },
  {
    title: "Message",
    kind: "text",
    cell: (event) => (
      <Disclosure summary={event.data.message}>
        <EventFields event={event} />
      </Disclosure>
    ),
  },
];

function Subject({ event }: { readonly event: Event }) {
  const { subject } = event;
  if (subject === undefined) return null;
  const path = subjectPath(event, subject);
  return path === null ? <>{subject}</> : <a href={path}>{subject}</a>;
}

/** Null if the subject has no page, such as a cluster that has been removed. */
function subjectPath({ id, type, data }: Event, subject: string): string | null {
  const { cluster, addr } = data;
  if (cluster !== undefined) {
    if (!clusterNames.value.has(cluster)) return null;
    if (addr === undefined) return pathTo({ cluster });
    // A state event has the log index of its decision.
    return `${pathTo({ cluster, addr })}${type === "state" ? `?cut=${Number.parseInt(id, 10)}` : ""}`;
  }
  if (data["agent"] === subject) return pagePath("agents", { filter: subject });
  return data["balancer"] === subject ? pagePath("balancers", { name: subject }) : pagePath("coordinators");
}

function EventFields({ event: { id, type, time, data } }: { readonly event: Event }) {
  const { message: _message, ...rest } = data;
  const fields = [["event ID", id], ["event type", type], ["time", time], ...Object.entries(rest)] as const;
  return <ValueList entries={fields} />;
}
