/** The overview's lists of what happened recently. */
import { Card } from "../../components/card.js";
import { IncidentBadge, IncidentDuration } from "../../components/incident.js";
import { ClockTime } from "../../components/time.js";
import { incidents } from "../../live/incidents.js";
import type { Event } from "../../live/model.js";
import { appliedIndex, status } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";
import { pathTo } from "../../route.js";
import { pagePath } from "../../router.js";
import { briefEventText, eventLabel } from "../../text/event-label.js";
import { useBanners } from "./banners.js";

const EVENTS_SHOWN = 6;
const INCIDENTS_SHOWN = 5;
const FAILOVERS_SHOWN = 3;

export function RecentEvents() {
  const path = apiPath("events/recent", { limit: EVENTS_SHOWN });
  const { data, problem } = useApi<readonly Event[]>(path, { on: [appliedIndex.value] });
  return (
    <Card title="Recent events" aside={<a href={pagePath("events")}>All events</a>} problem={problem}>
      <ul class="feed">
        {data?.map((event) => (
          <li key={event.id}>
            <span class="quiet">
              <ClockTime at={event.time} />
            </span>
            <b>{eventLabel(event)}</b>
            <p>{briefEventText(event)}</p>
          </li>
        ))}
      </ul>
      {data?.length === 0 && <p class="empty">No events.</p>}
    </Card>
  );
}

export function RecentIncidents() {
  const { data, problem } = incidents.value;
  const failovers = status.value?.recentFailovers ?? [];
  const inBanner = new Set(useBanners().others.map(({ id }) => id));
  return (
    <div class="cards">
      <Card title="Incidents" aside={<a href={pagePath("incidents")}>All incidents</a>} problem={problem}>
        <ul class="rows">
          {data?.slice(0, INCIDENTS_SHOWN).map((incident) => (
            <li key={incident.id}>
              <IncidentBadge incident={incident} />
              <p class="grow">{incident.title}</p>
              <span class="quiet">
                <IncidentDuration incident={incident} />
                {incident.state === "over" && (
                  <>
                    , <ClockTime at={incident.began} />
                  </>
                )}
              </span>
            </li>
          ))}
        </ul>
        {data?.length === 0 && <p class="empty">No incidents.</p>}
      </Card>
      {failovers.length > 0 && (
        <Card title="Recent failovers">
          <ul class="rows">
            {failovers.slice(0, FAILOVERS_SHOWN).map(({ id, cluster, summary, text }) => (
              <li key={id}>
                <p>
                  <a href={pathTo({ cluster })}>{cluster}</a>
                  {(inBanner.has(id) ? summary : text).slice(cluster.length)}
                </p>
              </li>
            ))}
          </ul>
        </Card>
      )}
    </div>
  );
}
