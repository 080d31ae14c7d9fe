/** The cards with a node's health check results. */
import { formatReason } from "../../../../common/display/cause-text.js";
import { Badge } from "../../components/badge.js";
import type { Tone } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { ExplainJson, MeasurementsResponseJson, NodeJson } from "../../live/model.js";
import { apiPath, useApi } from "../../live/use-api.js";
import type { Loaded } from "../../live/use-api.js";
import { latencyText, timeSpan } from "../../text/time.js";

export const CHECKS_REFRESH_MS = 3_000;

type Evidence = ExplainJson["checks"][number]["observers"][number];
type RecentCheck = MeasurementsResponseJson["nodes"][number]["recentChecks"][number];

const OUTCOMES: Readonly<Record<string, { readonly tone: Tone; readonly label: string }>> = {
  passed: { tone: "healthy", label: "Passed" },
  degraded: { tone: "degraded", label: "Degraded" },
  failed: { tone: "down", label: "Failed" },
  inconclusive: { tone: "unknown", label: "Inconclusive" },
};

const SHARED_COLUMNS: readonly TableColumn<Evidence | RecentCheck>[] = [
  { title: "Check", cell: ({ check }) => check },
  { title: "Observer", cell: ({ observer }) => observer },
  {
    title: "Result",
    cell: ({ outcome }) => {
      const { tone, label } = OUTCOMES[outcome] ?? { tone: "unknown", label: outcome };
      return <Badge tone={tone}>{label}</Badge>;
    },
  },
  { title: "Latency", kind: "number", cell: ({ latencyMs }) => latencyText(latencyMs) },
];

const LATEST_COLUMNS: readonly TableColumn<Evidence>[] = [
  ...SHARED_COLUMNS,
  { title: "In a row", kind: "number", cell: ({ consecutive }) => consecutive },
  { title: "Age", kind: "number", cell: ({ ageMs }) => timeSpan(ageMs) },
  { title: "Error", kind: "text", cell: (evidence) => failureText(evidence) || null },
];

const RECENT_COLUMNS: readonly TableColumn<RecentCheck>[] = [
  { title: "Time", cell: ({ at }) => <ClockTime at={at} /> },
  ...SHARED_COLUMNS,
  { title: "Reason", cell: ({ reason }) => formatReason(reason) || null },
];

/** Why a check did not pass, with the raw error text. Empty if it passed. */
function failureText({ reason, detail }: Evidence): string {
  return [formatReason(reason), detail].filter((part) => part !== "").join(": ");
}

export function LatestChecksCard({ node: { cluster, addr, cutIndex } }: { readonly node: NodeJson }) {
  const { data, problem } = useApi<ExplainJson["checks"]>(apiPath("checks", { cluster, addr }), {
    on: [cutIndex],
    everyMs: CHECKS_REFRESH_MS,
  });
  return (
    <Card title="Latest result of each observer" problem={problem}>
      {/* After a failed request, the ages of the previous response would be wrong. */}
      {problem === "" && (
        <DataTable
          label="Latest check results"
          rows={data?.flatMap(({ observers }) => observers) ?? []}
          columns={LATEST_COLUMNS}
          keyOf={({ check, observer }) => `${check} ${observer}`}
          empty={
            data === null
              ? "Loading …"
              : data.length === 0
                ? "The cluster has no health checks."
                : "No results yet."
          }
        />
      )}
    </Card>
  );
}

export function RecentChecksCard({ data, problem }: Loaded<MeasurementsResponseJson>) {
  return (
    <Card title="Recent checks" problem={problem}>
      <DataTable
        label="Recent checks"
        rows={data?.nodes[0]?.recentChecks ?? []}
        columns={RECENT_COLUMNS}
        keyOf={({ at, check, observer }) => `${at} ${check} ${observer}`}
        pageSize={10}
        empty={data === null && problem === "" ? "Loading …" : "No results yet."}
      />
    </Card>
  );
}
