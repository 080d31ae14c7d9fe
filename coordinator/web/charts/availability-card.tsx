import { Card } from "../components/card.js";
import { useUptime } from "../live/history.js";
import { timeSpan } from "../text/time.js";
import { availabilityText, periodTitle, StatusBars, StatusLegend } from "./status-bars.js";

/** The availability, outages and status bars of a cluster, or of its node `addr`, for the chosen period. */
export function AvailabilityCard({ cluster, addr }: { readonly cluster: string; readonly addr?: string }) {
  const { data, problem } = useUptime({ cluster, addrs: addr === undefined ? [] : [addr] });
  const uptime = addr === undefined ? data?.clusters[0] : data?.nodes[0];
  const { percent, incidents, mttrMs = null, time = null, unknownMs = null } = uptime ?? {};
  const hasUnknown = unknownMs !== null && unknownMs > 0;
  const noDowntime = hasUnknown ? "none seen" : "none";
  const figures = {
    Available: availabilityText(percent),
    Outages: incidents,
    Downtime: time === null || time.downMs === 0 ? noDowntime : timeSpan(time.downMs),
    ...(hasUnknown && { Unknown: timeSpan(unknownMs) }),
    "Mean time to recovery": mttrMs === null ? "–" : timeSpan(mttrMs),
  };
  return (
    <Card title="Availability" aside={<span class="quiet">{periodTitle()}</span>} problem={problem}>
      <dl class="availability-figures">
        {Object.entries(figures).map(([label, value]) => (
          <div key={label}>
            <dt class="quiet">{label}</dt>
            <dd>{uptime === undefined ? "…" : value}</dd>
          </div>
        ))}
      </dl>
      <StatusBars uptime={uptime} range={data} hasAxis />
      <StatusLegend />
    </Card>
  );
}
