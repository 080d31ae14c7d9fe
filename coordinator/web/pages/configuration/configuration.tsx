import { RevertButton } from "../../actions/revert.js";
import { Badge } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { CliCommand } from "../../components/cli-command.js";
import { NeedsRole } from "../../components/sign-in.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import { Page } from "../../layout/page.js";
import type { ConfigRevisionJson } from "../../live/model.js";
import { appliedIndex, hasRole } from "../../live/store.js";
import { useApi } from "../../live/use-api.js";
import { pagePath, queryParameter } from "../../router.js";
import { ChangesCard, TextCard } from "./revision.js";

/** The configuration's history, and the changes and text of the revision that `?revision=` selects. */
export function ConfigurationPage() {
  const isAllowed = hasRole("viewer");
  const { data, problem } = useApi<readonly ConfigRevisionJson[]>(isAllowed ? "config/history" : null, {
    on: [appliedIndex.value],
  });
  if (!isAllowed) {
    return (
      <Page title="Configuration">
        <NeedsRole role="viewer" what="the configuration" />
      </Page>
    );
  }
  const revisions = data?.map(({ revision }) => revision) ?? [];
  const [current] = revisions;
  const chosen = queryParameter("revision");
  const selected = chosen === "" ? current : revisions.find((each) => String(each) === chosen);
  return (
    <Page title="Configuration" summary={current === undefined ? "" : `Revision ${current} is current.`}>
      <Card title="History" problem={problem} aside={<CliCommand text="duckctl config history" />}>
        <DataTable
          label="Revisions"
          rows={data ?? []}
          pageSize={8}
          columns={columnsFor(current, selected)}
          keyOf={({ revision }) => String(revision)}
          empty={data === null ? "Loading …" : "There is no configuration yet."}
        />
      </Card>
      {selected === undefined ? (
        data !== null && chosen !== "" && <p class="banner unknown">The history has no revision {chosen}.</p>
      ) : (
        <>
          <ChangesCard key={`changes ${selected}`} revision={selected} revisions={revisions} />
          <TextCard key={`text ${selected}`} revision={selected} />
        </>
      )}
    </Page>
  );
}

function columnsFor(
  current: number | undefined,
  selected: number | undefined,
): readonly TableColumn<ConfigRevisionJson>[] {
  return [
    {
      title: "Revision",
      cell: ({ revision }) => (
        <a
          href={pagePath("configuration", { revision: String(revision) })}
          aria-current={revision === selected ? "true" : undefined}
        >
          Revision {revision}
        </a>
      ),
    },
    { title: "Time", cell: ({ at }) => <ClockTime at={at} /> },
    { title: "User", cell: ({ by }) => by || null },
    { title: "Change", kind: "text", cell: ({ what }) => what || null },
    { title: "Reason", cell: ({ why }) => why || null },
    {
      title: "Actions",
      kind: "actions",
      cell: ({ revision }) =>
        revision === current ? <Badge tone="healthy">Current</Badge> : <RevertButton revision={revision} />,
    },
  ];
}
