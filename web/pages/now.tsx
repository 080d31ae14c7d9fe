import type { Signal } from "@preact/signals";
import { counted } from "../../common/text/plural.js";

import { keyOf } from "../live/model.js";
import type { Cluster, History, Node, Problem } from "../live/model.js";
import { histories, nodes, nowMs, status, toldMs } from "../live/store.js";
import { Command } from "../parts/command.js";
import { RecentFailovers } from "../parts/failovers.js";
import { Mark } from "../parts/mark.js";
import { pathTo } from "../route.js";
import {
  decisionsOf,
  isKeptOut,
  joinLanes,
  judgeCluster,
  judgeWorst,
  kindNow,
  laneOf,
} from "../wake/lane.js";
import type { Span } from "../wake/lane.js";
import { Wake } from "../wake/wake.js";
import type { CutMark, Lane } from "../wake/wake.js";
import { countsOf } from "../words/counts.js";
import { noteOf } from "../words/standing.js";
import { duration } from "../words/time.js";

/** What is broken, since when, and what was done about it; then the last day. */
export function Now() {
  const { problems = [], clusters = [], recentFailovers = [] } = status.value ?? {};
  return (
    <>
      <Problems problems={problems} />
      <RecentFailovers failovers={recentFailovers} />
      {clusters.length > 0 && <Wake lanes={clusters.flatMap(lanesOf)} />}
    </>
  );
}

export function Problems({ problems }: { readonly problems: readonly Problem[] }) {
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
                <span class="quiet"> (for {duration(toldMs.value - Date.parse(since))})</span>
              )}
            </p>
            {consequence !== "" && <p class="quiet">{consequence}</p>}
          </div>
          {hint.startsWith("duckctl ") ? <Command text={hint} /> : <span class="quiet hint">{hint}</span>}
        </li>
      ))}
    </ul>
  );
}

/** What a problem is about leads there. */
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

/** A node that changed so lately is shown by itself, calm or not. Milliseconds. */
const LATELY_MS = 25 * 60_000;
const SHOWN = 8;

function lanesOf({ name: cluster }: Cluster): readonly Lane[] {
  const members = [...nodes.value.values()].filter(({ value }) => value.cluster === cluster);
  const [troubled, calm] = [members.filter(isTroubled), members.filter((node) => !isTroubled(node))];
  const shown = troubled.sort(byTrouble).slice(0, SHOWN);
  const counts = countsOf(members);
  const own = shown.map(({ value: node }): Lane => ({
    key: keyOf(node),
    isHead: false,
    spans: spansOf(node),
    cuts: cutsOf(node),
    name: (
      <a href={pathTo(node)}>
        <code>{node.addr}</code>
      </a>
    ),
    note: noteOf(node, nowMs.value),
  }));
  const rest = [...troubled.slice(SHOWN), ...calm].map(({ value }) => spansOf(value));
  return [
    {
      key: cluster,
      isHead: true,
      cuts: allCuts(own),
      name: (
        <a href={pathTo({ cluster })}>
          <b>{cluster}</b>
        </a>
      ),
      note:
        shown.length > 0 && counts.nodes > 0
          ? `${counts.healthy} of ${counts.nodes} healthy`
          : counted(members.length, "node"),
      spans: joinLanes(
        members.map(({ value }) => spansOf(value)),
        judgeCluster,
      ),
    },
    ...own,
    ...(shown.length === 0 || rest.length === 0
      ? []
      : [
          {
            key: `${cluster} rest`,
            isHead: false,
            cuts: [],
            note: "",
            name: `${rest.length} more`,
            spans: joinLanes(rest, judgeWorst),
          },
        ]),
  ];
}

function isTroubled({ value: node }: Signal<Node>): boolean {
  if (kindNow(node) !== "calm") return true;
  const changes = historyOf(node)?.changes ?? [];
  // The first one is where knowledge begins, and nothing that happened.
  return changes
    .slice(1)
    .some(({ at, state }) => state !== "healthy" && nowMs.value - Date.parse(at) < LATELY_MS);
}

function byTrouble({ value: left }: Signal<Node>, { value: right }: Signal<Node>): number {
  const rank = (node: Node): number => ["down", "degraded", "unknown", "held", "calm"].indexOf(kindNow(node));
  return rank(left) - rank(right) || (left.addr < right.addr ? -1 : 1);
}

export function historyOf(node: Pick<Node, "cluster" | "addr">): History | undefined {
  return histories.value.get(keyOf(node))?.value;
}

export function spansOf(node: Node): readonly Span[] {
  const history = historyOf(node);
  const spans = history === undefined ? [] : laneOf(history, nowMs.value);
  // Histories know states only.
  return spans.map((span, at) =>
    isKeptOut(node) && at === spans.length - 1 ? { ...span, kind: kindNow(node) } : span,
  );
}

/** Only the newest: the others are in the lane itself, and on the node's own page. */
function cutsOf(node: Node): readonly CutMark[] {
  const last = decisionsOf(historyOf(node)).at(-1);
  if (last === undefined) return [];
  return [{ index: last.cutIndex, atMs: Date.parse(last.at), href: `${pathTo(node)}?cut=${last.cutIndex}` }];
}

/** Of a cluster's nodes, oldest first: one that changed several of them is there once. */
function allCuts(lanes: readonly Lane[]): readonly CutMark[] {
  const byIndex = new Map(lanes.flatMap(({ cuts }) => cuts.map((cut) => [cut.index, cut] as const)));
  return [...byIndex.values()].sort((left, right) => left.index - right.index);
}
