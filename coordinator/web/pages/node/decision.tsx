import { useState } from "preact/hooks";

import { formatCause, formatReason } from "../../../../common/display/cause-text.js";
import { Badge, capitalized } from "../../components/badge.js";
import { Card } from "../../components/card.js";
import { CliCommand, duckctlCommand } from "../../components/cli-command.js";
import { FactList } from "../../components/facts.js";
import type { Fact } from "../../components/facts.js";
import { ClockTime } from "../../components/time.js";
import type { BalancerJson, ExplainJson, NodeJson } from "../../live/model.js";
import { effectsIndex } from "../../live/store.js";
import type { StoreUpdate } from "../../live/store.js";
import { apiPath, useApi } from "../../live/use-api.js";
import { pathTo } from "../../route.js";
import { decisionEffects } from "../../text/effects.js";
import { stateTone } from "../../text/node-label.js";
import { timeOffset } from "../../text/time.js";

export type Decision = ExplainJson["cuts"][number];
type Ballot = Decision["transitions"][number]["ballots"][number];

type DecisionCardProps = {
  readonly node: NodeJson;
  readonly decision: Decision;
  readonly isLatest: boolean;
  /** The decision that the URL names, if the node's history does not have it. */
  readonly missingIndex: number | null;
  readonly balancers: readonly BalancerJson[];
  readonly problem: string;
};

/** One decision with its health checks, votes and effects. Times are relative to the decision. */
export function DecisionCard(props: DecisionCardProps) {
  const { node, decision, isLatest, missingIndex, balancers, problem } = props;
  const { index, decidedAt, transitions } = decision;
  const [transition] = transitions;
  if (transition === undefined || decidedAt === null) return null;
  const { to, cause, ballots } = transition;
  const agreeing = ballots.filter(({ verdict }) => verdict === to).length;
  return (
    <Card
      title={
        <>
          {isLatest ? "Latest decision" : "Earlier decision"}{" "}
          <span class="quiet">
            at <ClockTime at={decidedAt} /> (log index {index})
          </span>
        </>
      }
      aside={
        <>
          {!isLatest && <a href={pathTo(node)}>Show the latest</a>}
          <CliCommand text={duckctlCommand("explain", [node.cluster, node.addr])} />
        </>
      }
      problem={problem}
    >
      {missingIndex !== null && (
        <p>Decision {missingIndex} is not in this node's history. The latest decision is:</p>
      )}
      <article class="decision">
        <p>
          <StateBadge state={to} /> {formatCause(cause)}
        </p>
        <Column title="Health checks" none="None recorded" lines={evidenceOf(ballots).map(evidenceLine)} />
        <Column
          title={`Coordinator votes: ${agreeing} of ${ballots.length}`}
          none="None recorded"
          lines={ballots.map(({ voter, verdict, rule }) => [
            voter,
            <>
              {verdict} <span class="quiet">{rule !== "" && `(${rule})`}</span>
            </>,
          ])}
        />
        <Effects index={index} decidedAt={decidedAt} cluster={node.cluster} balancers={balancers} />
      </article>
    </Card>
  );
}

export function StateBadge({ state }: { readonly state: string }) {
  return <Badge tone={stateTone(state)}>{capitalized(state)}</Badge>;
}

function evidenceLine(evidence: Ballot["evidence"][number]): Fact {
  const { observer, outcome, reason, ageMs, isConclusive, isAbstaining } = evidence;
  return [
    timeOffset(-ageMs),
    <>
      {observer}: {reason === "" ? outcome : formatReason(reason)}
      {isConclusive && <b> (conclusive)</b>}
      {isAbstaining && " (not counted: observer overloaded)"}
    </>,
  ];
}

const HTTP_GONE = 410;

type EffectsProps = {
  readonly index: number;
  readonly decidedAt: string;
  readonly cluster: string;
  readonly balancers: readonly BalancerJson[];
};

function Effects({ index, decidedAt, cluster, balancers }: EffectsProps) {
  // Expired events never return, so the request is not repeated.
  const [isExpired, setExpired] = useState(false);
  const { data, problem, errorStatus } = useApi<readonly StoreUpdate[]>(
    isExpired ? null : apiPath("events", { since: index, type: ["run", "delivery"] }),
    { on: [effectsIndex.value] },
  );
  if (errorStatus === HTTP_GONE && !isExpired) setExpired(true);
  const effects = decisionEffects(data?.flatMap(({ events }) => events) ?? [], {
    decidedAt,
    cluster,
    balancers: balancers.map(({ name }) => name),
  });
  const none = isExpired
    ? "The events from that time have expired"
    : problem || (data === null ? "Loading …" : "None recorded");
  return <Column title="Effects" none={none} lines={effects.map(({ ms, text }) => [timeOffset(ms), text])} />;
}

type ColumnProps = { readonly title: string; readonly none: string; readonly lines: readonly Fact[] };

/** `none` is shown if there are no lines. */
function Column({ title, none, lines }: ColumnProps) {
  return (
    <section>
      <h3>{title}</h3>
      {lines.length === 0 ? <p class="quiet">{none}</p> : <FactList facts={lines} />}
    </section>
  );
}

/** Each vote carries its own copy of an observation. Keeps the newest per observer and check. */
function evidenceOf(ballots: readonly Ballot[]): Ballot["evidence"] {
  const newest = new Map<string, Ballot["evidence"][number]>();
  for (const each of ballots.flatMap(({ evidence }) => evidence)) {
    const key = `${each.observer} ${each.check}`;
    const before = newest.get(key);
    if (before === undefined || each.ageMs < before.ageMs) newest.set(key, each);
  }
  return [...newest.values()].sort((left, right) => right.ageMs - left.ageMs);
}
