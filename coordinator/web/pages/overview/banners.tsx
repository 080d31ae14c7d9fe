import { useComputed } from "@preact/signals";

import { AcknowledgeButton } from "../../actions/acknowledge.js";
import { Badge } from "../../components/badge.js";
import { currentIncidents } from "../../live/incidents.js";
import type { FailoverJson, IncidentJson } from "../../live/model.js";
import { nowMs, status } from "../../live/store.js";
import { pathTo } from "../../route.js";
import { pagePath } from "../../router.js";

const BANNERS_MAX = 3;
/** A failover keeps its own banner for this long. Afterwards the card "Recent failovers" has its details. */
const FAILOVER_BANNER_MS = 15 * 60_000;

/** The incidents that have a banner, each with its failover, and the failovers that have their own. */
export function useBanners() {
  const sinceMinute = useComputed(() => Math.floor((nowMs.value - FAILOVER_BANNER_MS) / 60_000)).value;
  // The newest of each cluster.
  const failovers = (status.value?.recentFailovers ?? []).filter(
    ({ cluster }, at, all) => all.findIndex((each) => each.cluster === cluster) === at,
  );
  const open = currentIncidents.value.slice(0, BANNERS_MAX).map((incident) => ({
    incident,
    failover: failovers.find(
      ({ cluster, ended }) => incident.clusters.includes(cluster) && (ended ?? "") >= (incident.began ?? ""),
    ),
  }));
  const others = failovers.filter(
    (failover) =>
      Date.parse(failover.ended ?? "") > sinceMinute * 60_000 &&
      !open.some((each) => each.failover === failover),
  );
  return { open, others: others.slice(0, BANNERS_MAX) };
}

/** The open incidents, and failovers that have just happened. An incident's banner names its failover. */
export function Banners() {
  const { open, others } = useBanners();
  const hidden = currentIncidents.value.length - open.length;
  return (
    <>
      {open.map((each) => (
        <IncidentBanner key={each.incident.id} {...each} />
      ))}
      {hidden > 0 && <a href={pagePath("incidents")}>All {currentIncidents.value.length} open incidents</a>}
      {others.map(({ id, cluster, summary, text, lostBytes }) => (
        <section
          key={id}
          class={(lostBytes ?? 0) > 0 ? "banner degraded" : "banner healthy"}
          aria-label={`Failover ${id}`}
        >
          <div>
            <h2>{summary}</h2>
            <p class="quiet">{detailsOf({ summary, text })}</p>
          </div>
          <a class="button" href={pathTo({ cluster })}>
            Details
          </a>
        </section>
      ))}
    </>
  );
}

type BannerProps = { readonly incident: IncidentJson; readonly failover: FailoverJson | undefined };

function IncidentBanner({ incident, failover }: BannerProps) {
  const { id, title, text, clusters, acknowledgedBy } = incident;
  const isUnavailable = status.value?.clusters.some(
    (each) => clusters.includes(each.name) && each.status === "down",
  );
  const [cluster, ...more] = clusters;
  return (
    <section class={isUnavailable === true ? "banner down" : "banner degraded"} aria-label={`Incident ${id}`}>
      <div>
        {/* An earlier failover must not hide that a cluster is unavailable. */}
        <h2>{isUnavailable === true ? title : (failover?.summary ?? title)}</h2>
        <p class="quiet">{text}</p>
      </div>
      {acknowledgedBy !== "" && <Badge tone="unknown">Acknowledged by {acknowledgedBy}</Badge>}
      <a
        class="button"
        href={cluster === undefined || more.length > 0 ? pagePath("incidents") : pathTo({ cluster })}
      >
        Details
      </a>
      <AcknowledgeButton incident={incident} />
    </section>
  );
}

/** A failover's text begins with its summary. This is the rest: the reason, any loss, and the backup. */
function detailsOf({ summary, text }: Pick<FailoverJson, "summary" | "text">): string {
  return text.slice(summary.length).replace(/^\.\s*/, "");
}
