import { formatCause } from "../../common/display/cause-text.js";
import type { Balancer, Event, Explanation } from "../live/model.js";
import { nowMs } from "../live/store.js";
import type { Kind } from "../wake/lane.js";
import { consequencesOf } from "../words/consequences.js";
import { clockTime, offset } from "../words/time.js";

type Cut = Explanation["cuts"][number];
type Ballot = Cut["transitions"][number]["ballots"][number];

/** One decision, whole. All times count from it. */
export function Verdict({
  cut,
  followers,
  balancers,
}: {
  readonly cut: Cut;
  readonly followers: readonly Event[];
  readonly balancers: readonly Balancer[];
}) {
  const [transition] = cut.transitions;
  if (transition === undefined || cut.decidedAt === null) return null;
  const { to, cause, ballots } = transition;
  const consequences = consequencesOf(followers, {
    decidedAt: cut.decidedAt,
    cluster: transition.node?.cluster ?? "",
    balancers: balancers.map(({ name }) => name),
  });
  const kind: Kind = to === "healthy" ? "calm" : to === "down" || to === "degraded" ? to : "unknown";
  return (
    <article class={`panel verdict ${kind}`}>
      <header>
        <p>
          <b class={`word ${kind}`}>{to}</b>: {formatCause(cause)}
        </p>
        <code class="quiet">
          decision {cut.index}, {clockTime(cut.decidedAt, nowMs.value)}
        </code>
      </header>
      <Column title="Health checks">
        {evidenceOf(ballots).map(
          ({ observer, check, outcome, reason, ageMs, isConclusive, isAbstaining }) => (
            <Line key={`${observer} ${check}`} time={offset(-ageMs)}>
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
      <Column title="Effects" none={consequences.length === 0 ? "None recorded" : ""}>
        {consequences.map(({ ms, text }) => (
          <Line key={text} time={offset(ms)}>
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
  /** What stands there instead of lines. */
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

/** Each voter has its own copy of what an observer said: the newest one counts. */
function evidenceOf(ballots: readonly Ballot[]): Ballot["evidence"] {
  const known = new Map<string, Ballot["evidence"][number]>();
  for (const each of ballots.flatMap(({ evidence }) => evidence)) {
    const key = `${each.observer} ${each.check}`;
    const before = known.get(key);
    if (before === undefined || each.ageMs < before.ageMs) known.set(key, each);
  }
  return [...known.values()].sort((left, right) => right.ageMs - left.ageMs);
}
