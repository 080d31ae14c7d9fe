import { availabilityText, periodTitle, StatusBars, StatusLegend } from "../../charts/status-bars.js";
import { Card } from "../../components/card.js";
import { useUptime } from "../../live/history.js";
import { timeSpan } from "../../text/time.js";

export function AvailabilityCard({ cluster }: { readonly cluster: string }) {
  const { data, problem } = useUptime({ cluster });
  const uptime = data?.clusters[0];
  const { percent, incidents, mttrMs = null, time = null } = uptime ?? {};
  const figures = {
    Available: availabilityText(percent),
    Outages: incidents,
    Downtime: time === null || time.downMs === 0 ? "none" : timeSpan(time.downMs),
    "Mean time to recovery": mttrMs === null ? "–" : timeSpan(mttrMs),
  };
  return (
    <Card title="Availability" aside={<span class="quiet">{periodTitle()}</span>} problem={problem}>
      <dl class="cluster-figures">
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
