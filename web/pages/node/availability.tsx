import { StatusBars, StatusLegend, availabilityText, periodTitle } from "../../charts/status-bars.js";
import { Card } from "../../components/card.js";
import { useUptime } from "../../live/history.js";
import type { NodeJson } from "../../live/model.js";
import { timeSpan } from "../../text/time.js";

/** A node's availability, outages and status bars for the chosen period. */
export function Availability({ node: { cluster, addr } }: { readonly node: NodeJson }) {
  const { data, problem } = useUptime({ cluster, addrs: [addr] });
  const uptime = data?.nodes[0];
  const figures = [
    ["Available", uptime && availabilityText(uptime.percent)],
    ["Outages", uptime?.incidents],
    ["Downtime", uptime?.time?.downMs ? timeSpan(uptime.time.downMs) : uptime && "none"],
    ["Mean time to recovery", uptime?.mttrMs == null ? undefined : timeSpan(uptime.mttrMs)],
  ] as const;
  return (
    <Card
      title={
        <>
          Availability <span class="quiet">{periodTitle().toLowerCase()}</span>
        </>
      }
      problem={problem}
    >
      <dl class="node-figures">
        {figures.map(([label, value]) => (
          <div key={label}>
            <dt class="quiet">{label}</dt>
            <dd>{value ?? "–"}</dd>
          </div>
        ))}
      </dl>
      <StatusBars uptime={uptime} range={data} hasAxis />
      <StatusLegend />
    </Card>
  );
}
