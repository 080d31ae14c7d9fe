import { formatCause } from "../../common/display/cause-text.js";
import type { BalancerJson, Event, ExplainJson } from "../live/model.js";
import { nowMs } from "../live/store.js";
import { decisionEffects } from "../text/effects.js";
import { clockTime, timeOffset } from "../text/time.js";
import { displayStateOf } from "../timeline/lane.js";

type Decision = ExplainJson["cuts"][number];
type Ballot = Decision["transitions"][number]["ballots"][number];

/** One decision with its health checks, votes and effects. Times are relative to the decision. */
export function DecisionPanel({
  decision,
  events,
  balancers,
}: {
  readonly decision: Decision;
  readonly events: readonly Event[];
  readonly balancers: readonly BalancerJson[];
}) {
  const [transition] = decision.transitions;
  if (transition === undefined || decision.decidedAt === null) return null;
  const { to, cause, ballots } = transition;
  const effects = decisionEffects(events, {
    decidedAt: decision.decidedAt,
    cluster: transition.node?.cluster ?? "",
    balancers: balancers.map(({ name }) => name),
  });
  const kind = displayStateOf({ state: to, overlay: "" });
  return (
    <article class={`panel verdict ${kind}`}>
      <header>
        <p>
          <b class={`word ${kind}`}>{to}</b>: {formatCause(cause)}
        </p>
        <code class="quiet">
          decision {decision.index}, {clockTime(decision.decidedAt, nowMs.value)}
        </code>
      </header>
      <Column title="Health checks">
        {evidenceOf(ballots).map(
          ({ observer, check, outcome, reason, ageMs, isConclusive, isAbstaining }) => (
            <Line key={`${observer} ${check}`} time={timeOffset(-ageMs)}>
              {observer}: {reason === "" ? outcome : reason}
              {isConclusive && <b> (conclusive)</b>}
              {isAbstaining && " (not counted: observer overloaded)"}
            </Line>
          ),
        )}
      </Column>
      <Column
        title={`Coordinator votes: ${ballots.filter(({ verdict }) => verdict === to).length} of ${ballots.length}`}
      >
        {ballots.map(({ voter, verdict, rule }) => (
          <Line key={voter} time={voter}>
            <span title={rule}>{verdict}</span>
          </Line>
        ))}
      </Column>
      <Column title="Effects" none={effects.length === 0 ? "None recorded" : ""}>
        {effects.map(({ ms, text }) => (
          <Line key={text} time={timeOffset(ms)}>
            {text}
          </Line>
        ))}
      </Column>
    </article>
  );
}

function Column({
  title,
  none = "",
  children,
}: {
  readonly title: string;
  /** Text to show instead of the lines, if not empty. */
  readonly none?: string;
  readonly children: preact.ComponentChildren;
}) {
  return (
    <section>
      <h2>{title}</h2>
      {none === "" ? <dl>{children}</dl> : <p class="quiet">{none}</p>}
    </section>
  );
}

function Line({ time, children }: { readonly time: string; readonly children: preact.ComponentChildren }) {
  return (
    <>
      <dt>{time}</dt>
      <dd>{children}</dd>
    </>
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
