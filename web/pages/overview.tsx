import type { Signal } from "@preact/signals";
import { counted } from "../../common/text/plural.js";

import { keyOf } from "../live/model.js";
import type { ClusterJson, History, NodeJson, ProblemJson } from "../live/model.js";
import { histories, liveClockMs, nodesOf, nowMs, status } from "../live/store.js";
import { CliCommand } from "../components/cli-command.js";
import { RecentFailovers } from "../components/failovers.js";
import { Mark } from "../components/mark.js";
import { pathTo } from "../route.js";
import {
  clusterStateOf,
  currentState,
  decisionsOf,
  DISPLAY_STATES,
  isFlapping,
  laneOf,
  mergeLanes,
  worstStateOf,
} from "../timeline/lane.js";
import type { Span } from "../timeline/lane.js";
import { Timeline } from "../timeline/timeline.js";
import type { DecisionMark, TimelineLane } from "../timeline/timeline.js";
import { countsOf } from "../text/counts.js";
import { laneNote } from "../text/node-label.js";
import { timeSpan } from "../text/time.js";

/** The front page: current problems, recent failovers, and the timeline. */
export function OverviewPage() {
  const { problems = [], clusters = [], recentFailovers = [] } = status.value ?? {};
  return (
    <>
      <Problems problems={problems} />
      <RecentFailovers failovers={recentFailovers} />
      {clusters.length > 0 && <Timeline lanes={clusters.flatMap(lanesOf)} />}
    </>
  );
}

export function Problems({ problems }: { readonly problems: readonly ProblemJson[] }) {
  if (problems.length === 0) return null;
  return (
    <ul class="problems">
      {problems.map(({ severity, subject, message, hint, since, consequence }) => (
        <li key={`${subject} ${message}`}>
          <Mark kind={severity === "error" ? "down" : "degraded"} />
          <div>
            <p>
              <Subject text={subject} /> {message}
              {since !== null && (
                <span class="quiet"> (for {timeSpan(liveClockMs.value - Date.parse(since))})</span>
              )}
            </p>
            {consequence !== "" && <p class="quiet">{consequence}</p>}
          </div>
          {hint.startsWith("duckctl ") ? <CliCommand text={hint} /> : <span class="quiet hint">{hint}</span>}
        </li>
      ))}
    </ul>
  );
}

/** Links a problem's subject to its page. */
function Subject({ text }: { readonly text: string }) {
  const [kind = "", name = ""] = text.split(" ");
  const [cluster = "", ...addr] = name.split("/");
  if (kind === "node") {
    return (
      <a href={pathTo({ cluster, addr: addr.join("/") })}>
        <b>{cluster}</b> <code>{addr.join("/")}</code>
      </a>
    );
  }
  const page =
    { balancer: "/proxies", trigger: "/proxies", cluster: pathTo({ cluster }) }[kind] ?? "/coordinators";
  return (
    <a href={page}>
      <b>{text}</b>
    </a>
  );
}

/** A node that was unhealthy this recently keeps its own lane, even if it has recovered. */
const RECENT_MS = 25 * 60_000;
const NODE_LANES_MAX = 8;

function lanesOf({ name: cluster }: ClusterJson): readonly TimelineLane[] {
  const members = nodesOf(cluster);
  const [prominent, healthy] = [members.filter(needsOwnLane), members.filter((node) => !needsOwnLane(node))];
  const shown = prominent.sort(bySeverity).slice(0, NODE_LANES_MAX);
  const counts = countsOf(members);
  const nodeLanes = shown.map(({ value: node }): TimelineLane => ({
    key: keyOf(node),
    isHead: false,
    spans: spansOf(node),
    // Only the latest decision. The node's own page shows all of them.
    marks: decisionMarksOf(node).slice(-1),
    name: (
      <a href={pathTo(node)}>
        <code>{node.addr}</code>
      </a>
    ),
    note: laneNote(node, nowMs.value),
  }));
  const rest = [...prominent.slice(NODE_LANES_MAX), ...healthy].map(({ value }) => spansOf(value));
  return [
    {
      key: cluster,
      isHead: true,
      marks: mergeDecisions(nodeLanes),
      name: (
        <a href={pathTo({ cluster })}>
          <b>{cluster}</b>
        </a>
      ),
      note:
        shown.length > 0 && counts.nodes > 0
          ? `${counts.healthy} of ${counts.nodes} healthy`
          : counted(members.length, "node"),
      spans: mergeLanes(
        members.map(({ value }) => spansOf(value)),
        clusterStateOf,
      ),
    },
    ...nodeLanes,
    ...(shown.length === 0 || rest.length === 0
      ? []
      : [
          {
            key: `${cluster} rest`,
            isHead: false,
            marks: [],
            note: "",
            name: `${rest.length} more`,
            spans: mergeLanes(rest, worstStateOf),
          },
        ]),
  ];
}

function needsOwnLane({ value: node }: Signal<NodeJson>): boolean {
  if (currentState(node) !== "healthy") return true;
  const changes = nodeHistory(node)?.changes ?? [];
  // The first entry is the start of the history, not a change.
  return changes
    .slice(1)
    .some(({ at, state }) => state !== "healthy" && nowMs.value - Date.parse(at) < RECENT_MS);
}

function bySeverity({ value: left }: Signal<NodeJson>, { value: right }: Signal<NodeJson>): number {
  const rank = (node: NodeJson): number => -DISPLAY_STATES.indexOf(currentState(node));
  return rank(left) - rank(right) || (left.addr < right.addr ? -1 : 1);
}

function nodeHistory(node: Pick<NodeJson, "cluster" | "addr">): History | undefined {
  return histories.value.get(keyOf(node))?.value;
}

export function spansOf(node: NodeJson): readonly Span[] {
  const history = nodeHistory(node);
  const spans = history === undefined ? [] : laneOf(history, nowMs.value);
  // The history has no record of flap damping, so it is applied to the last span only.
  return spans.map((span, at) =>
    isFlapping(node) && at === spans.length - 1 ? { ...span, kind: currentState(node) } : span,
  );
}

export function decisionMarksOf(node: NodeJson): readonly DecisionMark[] {
  return decisionsOf(nodeHistory(node)).map(({ at, cutIndex }) => ({
    index: cutIndex,
    atMs: Date.parse(at),
    href: `${pathTo(node)}?cut=${cutIndex}`,
  }));
}

/** The decisions of all lanes, oldest first. A decision that changed several nodes appears once. */
function mergeDecisions(lanes: readonly TimelineLane[]): readonly DecisionMark[] {
  const byIndex = new Map(lanes.flatMap(({ marks }) => marks.map((mark) => [mark.index, mark] as const)));
  return [...byIndex.values()].sort((left, right) => left.index - right.index);
}
