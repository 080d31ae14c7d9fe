import { useState } from "preact/hooks";

import { counted } from "../../../../common/text/plural.js";
import type { AuditEntry } from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import { Badge } from "../../components/badge.js";
import { Card, LoadState } from "../../components/card.js";
import { CliCommand } from "../../components/cli-command.js";
import { SelectFilter, TextFilter } from "../../components/filters.js";
import { NeedsRole } from "../../components/sign-in.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { Json } from "../../live/model.js";
import { appliedIndex, hasRole } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";
import { queryParameter } from "../../router.js";

type Entry = Json<AuditEntry>;

const LIVE_LIMIT = 200;
/** More than a coordinator retains. */
const FULL_LIMIT = 100_000;
/** A refused request causes no event, so the list is also polled. */
const REFRESH_MS = 5_000;

const RESULTS = [
  ["", "All results"],
  ["accepted", "Accepted"],
  ["refused", "Refused"],
] as const;

const COLUMNS: readonly TableColumn<Entry>[] = [
  { title: "Time", cell: ({ at }) => <ClockTime at={at} /> },
  {
    title: "Result",
    cell: ({ isRefused }) =>
      isRefused ? <Badge tone="down">Refused</Badge> : <Badge tone="unknown">Accepted</Badge>,
  },
  { title: "User", cell: ({ by }) => by },
  {
    title: "Action",
    kind: "text",
    cell: ({ what, count }) => (count > 1 ? `${what} (${count} times)` : what),
  },
  { title: "Reason", cell: ({ why }) => why || null },
];

/** Who requested which change and why, and which requests were refused. */
export function AuditLog() {
  const [isFull, setFull] = useState(false);
  if (!hasRole("admin"))
    return (
      <Card title="Changes and refused requests">
        <NeedsRole role="admin" what="the audit log" />
      </Card>
    );
  return (
    <Card
      title={<>Changes and refused requests {isFull && <Badge tone="maintenance">Paused</Badge>}</>}
      aside={
        <>
          <SelectFilter parameter="result" label="Result" options={RESULTS} />
          <TextFilter parameter="filter" label="Filter entries" />
          {isFull && (
            <button type="button" onClick={() => setFull(false)}>
              Resume
            </button>
          )}
        </>
      }
    >
      <Entries key={isFull} isFull={isFull} onLoadAll={() => setFull(true)} />
      <CliCommand text="duckctl audit list" />
    </Card>
  );
}

/** The newest entries stay current. The full log is too long to poll. */
function Entries({ isFull, onLoadAll }: { readonly isFull: boolean; readonly onLoadAll: () => void }) {
  const { data, problem } = useApi<readonly Entry[]>(
    apiPath("audit", { limit: isFull ? FULL_LIMIT : LIVE_LIMIT }),
    isFull ? {} : { on: [appliedIndex.value], everyMs: REFRESH_MS },
  );
  const result = queryParameter("result");
  const filter = queryParameter("filter").trim().toLowerCase();
  const rows = data?.filter(
    ({ by, what, why, isRefused }) =>
      (result === "" || result === (isRefused ? "refused" : "accepted")) &&
      `${by} ${what} ${why}`.toLowerCase().includes(filter),
  );
  return (
    <>
      <LoadState problem={problem} isLoading={data === null} />
      {!isFull && data?.length === LIVE_LIMIT && (
        <p class="tools">
          <span class="quiet">
            The table and its filters cover the newest {counted(LIVE_LIMIT, "entry", "entries")}, back to{" "}
            <ClockTime at={data.at(-1)?.at ?? null} />.
          </span>
          <button type="button" onClick={onLoadAll}>
            Load all
          </button>
        </p>
      )}
      {rows !== undefined && (
        <DataTable
          label="Audit log"
          rows={rows}
          columns={COLUMNS}
          keyOf={({ index, by, what, why }) => `${index} ${by} ${what} ${why}`}
          pageSize={50}
          empty={data?.length === 0 ? "The audit log is empty." : "No matching entries."}
        />
      )}
    </>
  );
}
