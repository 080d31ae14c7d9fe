import { useComputed, useSignal } from "@preact/signals";
import type { Signal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";

import { formatCause } from "../../common/display/cause-text.js";
import { formatRole } from "../../common/display/role-text.js";
import type { NodeJson } from "../live/model.js";
import { nodesOf, nowMs } from "../live/store.js";
import { AddNodeButton } from "../actions/add-node.js";
import { CliCommand } from "../components/cli-command.js";
import { Failovers } from "../components/failovers.js";
import { Mark } from "../components/mark.js";
import { hasRole } from "../live/permissions.js";
import { pathTo } from "../route.js";
import { DISPLAY_STATES, isFlapping, currentState } from "../timeline/lane.js";
import { LAST_DAY, LAST_HOUR } from "../timeline/scale.js";
import { Strip } from "../timeline/timeline.js";
import { labelAge, nodeLabel } from "../text/node-label.js";
import { spansOf } from "../timeline/node-lane.js";

/** Row heights in pixels. They must match style.css, where narrow screens use two lines per row. */
const ROW_HEIGHT = { wide: 36, narrow: 60 };
const OVERSCAN = 10;

/** All nodes of a cluster, worst state first. The list is virtualized: only visible rows are rendered. */
export function ClusterPage({ cluster }: { readonly cluster: string }) {
  const filter = useSignal("");
  const scroll = useSignal({ top: 0, height: 1_000 });
  const list = useRef<HTMLUListElement>(null);
  const members = useComputed(() => sortBySeverity(nodesOf(cluster)));
  const matches = useComputed(() =>
    members.value.filter(({ value }) => value.addr.includes(filter.value.trim())),
  );
  useEffect(() => {
    const measure = (): void => {
      const top = list.current?.getBoundingClientRect().top ?? 0;
      scroll.value = { top: Math.max(0, -top), height: innerHeight };
    };
    measure();
    addEventListener("scroll", measure, { passive: true });
    addEventListener("resize", measure);
    return () => {
      removeEventListener("scroll", measure);
      removeEventListener("resize", measure);
    };
  }, []);
  const isWide = innerWidth > 600;
  const rowHeight = isWide ? ROW_HEIGHT.wide : ROW_HEIGHT.narrow;
  const first = Math.max(0, Math.floor(scroll.value.top / rowHeight) - OVERSCAN);
  const last = Math.ceil((scroll.value.top + scroll.value.height) / rowHeight) + OVERSCAN;
  const count = (kind: string): number => members.value.filter(({ value }) => value.state === kind).length;
  const flapping = members.value.filter(({ value }) => isFlapping(value)).length;
  return (
    <>
      <p class="tools">
        <input
          type="search"
          data-find
          aria-label={`Filter the nodes of ${cluster}`}
          placeholder="filter"
          value={filter.value}
          onInput={({ currentTarget }) => (filter.value = currentTarget.value)}
        />
        <span class="quiet">
          {count("down")} down, {count("degraded")} degraded, {count("unknown")} unknown
          {flapping > 0 && `, ${flapping} flapping`}
        </span>
        <CliCommand text={`duckctl nodes list ${cluster}`} />
      </p>
      <ul class="panel rows" ref={list} style={{ height: `${matches.value.length * rowHeight}px` }}>
        {matches.value.slice(first, last).map((node, at) => (
          <Row key={node.value.addr} node={node} top={(first + at) * rowHeight} isWide={isWide} />
        ))}
      </ul>
      {matches.value.length === 0 && <p class="quiet">No matching nodes.</p>}
      <Failovers cluster={cluster} />
      {hasRole("operator", cluster) && <AddNodeButton cluster={cluster} />}
    </>
  );
}

function Row({
  node,
  top,
  isWide,
}: {
  readonly node: Signal<NodeJson>;
  readonly top: number;
  readonly isWide: boolean;
}) {
  const { addr, cause, latencyMs, rotationReason } = node.value;
  const kind = currentState(node.value);
  const latency = latencyMs > 0 ? `${latencyMs.toFixed(1)} ms` : "";
  const summary = [formatRole(node.value), latency].filter((part) => part !== "").join(", ");
  const detail = isFlapping(node.value) ? rotationReason : kind === "healthy" ? summary : formatCause(cause);
  return (
    <li style={{ top: `${top}px` }}>
      <Mark kind={kind} />
      <a href={pathTo(node.value)} title={addr}>
        <code>{addr}</code>
      </a>
      <span class={`word ${kind}`}>{nodeLabel(node.value)}</span>
      <span class="quiet">{labelAge(node.value, nowMs.value)}</span>
      <span class="quiet cause">{detail}</span>
      <Strip
        lane={{ spans: spansOf(node.value), marks: [], isHead: false }}
        scale={isWide ? LAST_DAY : LAST_HOUR}
        width={isWide ? 240 : 80}
      />
    </li>
  );
}

/** Shared, because `localeCompare` would create a collator for every comparison. */
const inNumericOrder = new Intl.Collator("en", { numeric: true });

/** Sorts by severity, then by address, so that the order only changes when a state does. */
function sortBySeverity(members: readonly Signal<NodeJson>[]): readonly Signal<NodeJson>[] {
  const rank = ({ value }: Signal<NodeJson>): number => -DISPLAY_STATES.indexOf(currentState(value));
  return [...members].sort(
    (left, right) => rank(left) - rank(right) || inNumericOrder.compare(left.value.addr, right.value.addr),
  );
}
