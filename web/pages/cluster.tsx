import { useComputed, useSignal } from "@preact/signals";
import type { Signal } from "@preact/signals";
import { useEffect, useRef } from "preact/hooks";

import { formatCause } from "../../common/display/cause-text.js";
import { formatRole } from "../../common/display/role-text.js";
import type { Node } from "../live/model.js";
import { nodes, nowMs, session } from "../live/store.js";
import { AddNode } from "../parts/add-node.js";
import { Command } from "../parts/command.js";
import { Failovers } from "../parts/failovers.js";
import { Mark } from "../parts/mark.js";
import { mayChange } from "../parts/may-change.js";
import { pathTo } from "../route.js";
import { KINDS, isKeptOut, kindNow } from "../wake/lane.js";
import { LAST_DAY, LAST_HOUR } from "../wake/scale.js";
import { Strip } from "../wake/wake.js";
import { ageOf, standingOf } from "../words/standing.js";
import { spansOf } from "./now.js";

/** As in style.css: a screen that is held in a hand has addresses on lines of their own. */
const ROWS = { wide: 36, narrow: 60 };
const SPARE_ROWS = 10;

/** All nodes of a cluster, trouble first. Rows are there only as far as they can be seen. */
export function ClusterPage({ cluster }: { readonly cluster: string }) {
  const wanted = useSignal("");
  const scroll = useSignal({ top: 0, height: 1_000 });
  const list = useRef<HTMLUListElement>(null);
  const members = useComputed(() =>
    sorted([...nodes.value.values()].filter(({ value }) => value.cluster === cluster)),
  );
  const found = useComputed(() =>
    members.value.filter(({ value }) => value.addr.includes(wanted.value.trim())),
  );
  useEffect(() => {
    const look = (): void => {
      const top = list.current?.getBoundingClientRect().top ?? 0;
      scroll.value = { top: Math.max(0, -top), height: innerHeight };
    };
    look();
    addEventListener("scroll", look, { passive: true });
    addEventListener("resize", look);
    return () => {
      removeEventListener("scroll", look);
      removeEventListener("resize", look);
    };
  }, []);
  const isWide = innerWidth > 600;
  const rowHeight = isWide ? ROWS.wide : ROWS.narrow;
  const first = Math.max(0, Math.floor(scroll.value.top / rowHeight) - SPARE_ROWS);
  const last = Math.ceil((scroll.value.top + scroll.value.height) / rowHeight) + SPARE_ROWS;
  const count = (kind: string): number => members.value.filter(({ value }) => value.state === kind).length;
  const keptOut = members.value.filter(({ value }) => isKeptOut(value)).length;
  return (
    <>
      <p class="tools">
        <input
          type="search"
          data-find
          aria-label={`Filter the nodes of ${cluster}`}
          placeholder="filter"
          value={wanted.value}
          onInput={({ currentTarget }) => (wanted.value = currentTarget.value)}
        />
        <span class="quiet">
          {count("down")} down, {count("degraded")} degraded, {count("unknown")} unknown
          {keptOut > 0 && `, ${keptOut} flapping`}
        </span>
        <Command text={`duckctl nodes list ${cluster}`} />
      </p>
      <ul class="panel rows" ref={list} style={{ height: `${found.value.length * rowHeight}px` }}>
        {found.value.slice(first, last).map((node, at) => (
          <Row key={node.value.addr} node={node} top={(first + at) * rowHeight} isWide={isWide} />
        ))}
      </ul>
      {found.value.length === 0 && <p class="quiet">No matching nodes.</p>}
      <Failovers cluster={cluster} />
      {mayChange(session.value, cluster) && <AddNode cluster={cluster} />}
    </>
  );
}

function Row({
  node,
  top,
  isWide,
}: {
  readonly node: Signal<Node>;
  readonly top: number;
  readonly isWide: boolean;
}) {
  const { addr, cause, latencyMs, rotationReason } = node.value;
  const kind = kindNow(node.value);
  const latency = latencyMs > 0 ? `${latencyMs.toFixed(1)} ms` : "";
  const calm = [formatRole(node.value), latency].filter((word) => word !== "").join(", ");
  const said = isKeptOut(node.value) ? rotationReason : kind === "calm" ? calm : formatCause(cause);
  return (
    <li style={{ top: `${top}px` }}>
      <Mark kind={kind} />
      <a href={pathTo(node.value)} title={addr}>
        <code>{addr}</code>
      </a>
      <span class={`word ${kind}`}>{standingOf(node.value)}</span>
      <span class="quiet">{ageOf(node.value, nowMs.value)}</span>
      <span class="quiet cause">{said}</span>
      {isWide && (
        <Strip lane={{ spans: spansOf(node.value), cuts: [], isHead: false }} scale={LAST_DAY} width={240} />
      )}
      {!isWide && (
        <Strip lane={{ spans: spansOf(node.value), cuts: [], isHead: false }} scale={LAST_HOUR} width={80} />
      )}
    </li>
  );
}

/** `localeCompare` would make one for each comparison. */
const inNumericOrder = new Intl.Collator("en", { numeric: true });

/** By address within the same trouble; an order that changes only when a state does. */
function sorted(members: readonly Signal<Node>[]): readonly Signal<Node>[] {
  const rank = ({ value }: Signal<Node>): number => -KINDS.indexOf(kindNow(value));
  return [...members].sort(
    (left, right) => rank(left) - rank(right) || inNumericOrder.compare(left.value.addr, right.value.addr),
  );
}
