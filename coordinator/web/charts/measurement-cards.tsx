/** The charts of check latency and replication lag, for a cluster or some of its nodes. */
import type { ComponentChildren } from "preact";

import { formatBytes } from "../../../common/text/format-bytes.js";
import { Card } from "../components/card.js";
import type { FailoverJson, MeasurementsResponseJson } from "../live/model.js";
import type { Loaded } from "../live/use-api.js";
import { latencyText } from "../text/time.js";
import { gridOf, valuesOf } from "./series.js";
import type { MeasurementField } from "./series.js";
import { TimeChart } from "./time-chart.js";

type MeasurementCardProps = {
  /** From `useMeasurements`, for one cluster and at least the nodes in `addrs`. */
  readonly measurements: Loaded<MeasurementsResponseJson>;
  /** The nodes to show, at most `SERIES_MAX`. Default: the cluster as a whole. */
  readonly addrs?: readonly string[];
  /** From `useFailovers`. Each completed change of the primary is marked. */
  readonly failovers?: readonly FailoverJson[] | null;
  readonly aside?: ComponentChildren;
};

/** A line of a chart. The address is empty for the cluster. */
type Line = { readonly label: string; readonly addr: string; readonly field: MeasurementField };

/** Shows p50 and p99 for a cluster or one node, and p50 for each of several nodes. */
export function LatencyCard(props: MeasurementCardProps) {
  const { addrs = [] } = props;
  const [addr = ""] = addrs;
  const lines: readonly Line[] =
    addrs.length > 1
      ? addrs.map((each) => ({ label: `${each} p50`, addr: each, field: "latencyP50Ms" }))
      : [
          { label: "p50", addr, field: "latencyP50Ms" },
          { label: "p99", addr, field: "latencyP99Ms" },
        ];
  return <ChartCard {...props} title="Check latency" lines={lines} format={latencyText} scaleMin={1} />;
}

export function LagCard(props: MeasurementCardProps) {
  const { addrs = [] } = props;
  const lines: readonly Line[] =
    addrs.length > 0
      ? addrs.map((addr) => ({ label: addr, addr, field: "lagBytes" }))
      : [{ label: "largest lag of any replica", addr: "", field: "lagBytes" }];
  return <ChartCard {...props} title="Replication lag" lines={lines} format={lagText} scaleMin={100} />;
}

/** Short enough for an axis: "0 B", "1.5 kB". */
export function lagText(bytes: number): string {
  return bytes < 1_000 ? `${Math.round(bytes)} B` : formatBytes(bytes);
}

type ChartCardProps = MeasurementCardProps & {
  readonly title: string;
  readonly lines: readonly Line[];
  readonly format: (value: number) => string;
  readonly scaleMin: number;
};

function ChartCard({ measurements, failovers, aside, title, lines, format, scaleMin }: ChartCardProps) {
  const { data, problem } = measurements;
  if (data === null) return <Card title={title} problem={problem} isLoading />;
  const grid = gridOf(data);
  const series = lines.map(({ label, addr, field }) => {
    const subject = addr === "" ? data.clusters[0] : data.nodes.find((each) => each.addr === addr);
    return { label, values: valuesOf(subject?.points ?? [], field, grid) };
  });
  const markers = (failovers ?? [])
    .filter(({ kind, outcome }) => outcome === "done" && (kind === "failover" || kind === "switchover"))
    .map(({ kind, ended }) => ({ atMs: Date.parse(ended ?? ""), label: kind }));
  return (
    <Card title={title} aside={aside} problem={problem}>
      <TimeChart
        label={title}
        grid={grid}
        series={series}
        markers={markers}
        format={format}
        scaleMin={scaleMin}
      />
    </Card>
  );
}
