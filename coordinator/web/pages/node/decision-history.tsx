import { formatCause } from "../../../../common/display/cause-text.js";
import { transitionPrefix, transitionSuffix } from "../../../../common/display/transition-text.js";
import { Card } from "../../components/card.js";
import { DataTable } from "../../components/table.js";
import type { TableColumn } from "../../components/table.js";
import { ClockTime } from "../../components/time.js";
import type { ExplainJson, NodeJson } from "../../live/model.js";
import { pathTo } from "../../route.js";
import { StateBadge } from "./decision.js";
import type { Decision } from "./decision.js";

type DecisionHistoryProps = {
  readonly node: NodeJson;
  readonly explanation: ExplainJson;
  readonly shownIndex: number | null;
};

/** The recent decisions about a node, each with a link to its explanation, and the rules that they follow. */
export function DecisionHistory({ node, explanation: { cuts, rules }, shownIndex }: DecisionHistoryProps) {
  const columns: TableColumn<Decision>[] = [
    {
      title: "Decision",
      cell: ({ index }) => (
        <a href={`${pathTo(node)}?cut=${index}`} onClick={() => scrollTo(0, 0)}>
          <span class="visually-hidden">Decision </span>
          {index}
          {index === shownIndex && <span class="quiet"> (shown)</span>}
        </a>
      ),
    },
    { title: "Time", cell: ({ decidedAt }) => <ClockTime at={decidedAt} /> },
    {
      title: "Change",
      cell: ({ transitions: [transition] }) =>
        transition && (
          <>
            {transitionPrefix(transition.from, transition.to)} <StateBadge state={transition.to} />
            {transitionSuffix(transition.from, transition.to, transition.role)}
          </>
        ),
    },
    { title: "Cause", kind: "text", cell: ({ transitions }) => formatCause(transitions[0]?.cause ?? "") },
  ];
  return (
    <Card title="Decision history">
      <DataTable
        label="Decision history"
        rows={cuts}
        columns={columns}
        keyOf={({ index }) => String(index)}
        empty="No decisions."
      />
      <details>
        <summary>Decision rules</summary>
        <ul class="rows">
          {rules.map((rule) => (
            <li key={rule}>{rule}</li>
          ))}
        </ul>
      </details>
    </Card>
  );
}
