/** How one event is shown in the table. */
import { Badge } from "../../components/badge.js";
import { Disclosure } from "../../components/disclosure.js";
import { ValueList } from "../../components/facts.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { Event } from "../../live/model.js";
import { clusterNames } from "../../live/store.js";
import { pathTo } from "../../route.js";
import { pagePath } from "../../router.js";
import { eventLabel, eventTone } from "../../text/event-label.js";

export const EVENT_COLUMNS: readonly TableColumn<Event>[] = [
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
