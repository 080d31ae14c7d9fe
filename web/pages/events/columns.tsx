/** How one event is shown in the table. */
import { Fragment } from "preact";

import { Badge } from "../../components/badge.js";
import { Disclosure } from "../../components/disclosure.js";
import type { Column } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { Event } from "../../live/model.js";
import { clusterNames } from "../../live/store.js";
import { pathTo } from "../../route.js";
import { pagePath } from "../../router.js";
import { eventLabel, eventTone } from "../../text/event-label.js";

export const EVENT_COLUMNS: readonly Column<Event>[] = [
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
function subjectPath({ data }: Event, subject: string): string | null {
  const { cluster, addr } = data;
  if (cluster !== undefined) {
    if (!clusterNames.value.has(cluster)) return null;
    return addr === undefined ? pathTo({ cluster }) : pathTo({ cluster, addr });
  }
  if (data["agent"] === subject) return pagePath("agents", { filter: subject });
  return pagePath(data["balancer"] === subject ? "balancers" : "coordinators");
}

function EventFields({ event: { id, type, time, data } }: { readonly event: Event }) {
  const { message: _message, ...rest } = data;
  const fields = [["event ID", id], ["event type", type], ["time", time], ...Object.entries(rest)] as const;
  return (
    <dl class="facts">
      {fields.map(([name, value]) => (
        <Fragment key={name}>
          <dt>{name}</dt>
          <dd>
            <code>{typeof value === "string" ? value : JSON.stringify(value)}</code>
          </dd>
        </Fragment>
      ))}
    </dl>
  );
}
