import { create } from "@bufbuild/protobuf";
import type { DescMessage, MessageInitShape } from "@bufbuild/protobuf";

import { groupBy } from "../../../common/group-by.js";
import type { Grant } from "../../../common/auth/roles.js";
import { matchesEventType } from "../../../common/events/type-filter.js";
import type { NodeRef } from "../../../common/model/node.js";
import { nodeKey } from "../../../common/model/node.js";
import { toPlain } from "../../../common/wire/plain.js";
import type { Plain } from "../../../common/wire/plain.js";
import { EventSchema, NodeSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { EventRecord } from "../../state/model.js";
import { isEventVisible } from "../access/event-visibility.js";
import { within } from "../access/within.js";
import type { ControlContext } from "../context.js";
import { eventView } from "../views/event.js";
import { nodeView } from "../views/node.js";

/** What a reader wants to hear of, and may. */
export type Wish = Grant & {
  /** Empty: all. */
  readonly cluster: string;
  /** Empty: all. */
  readonly types: readonly string[];
};

/** What one entry of the log has made happen, and how the nodes that it touched stand now. */
export type Change = {
  readonly index: number;
  readonly at: string;
  readonly events: readonly Plain[];
  readonly nodes: readonly Plain[];
  readonly removed: readonly NodeRef[];
};

/** One for each entry of the log: who resumes after half of its events would miss the others. */
export function changesOf(
  events: readonly EventRecord[],
  wish: Wish,
  context: ControlContext,
): readonly Change[] {
  const { cluster, types } = wish;
  const wanted = events.filter(
    (event) =>
      (cluster === "" || event.cluster === cluster) &&
      isEventVisible(wish, event, context.replica.state) &&
      (types.length === 0 || types.some((type) => matchesEventType(event.type, type))),
  );
  const byIndex = groupBy(wanted, ({ index }) => index);
  return [...byIndex].map(([index, all]) => changeOf(index, all, wish, context));
}

function changeOf(
  index: number,
  events: readonly EventRecord[],
  grant: Grant,
  context: ControlContext,
): Change {
  const touched = new Map(events.flatMap(touchedBy).map((node) => [nodeKey(node), node]));
  const { nodes } = context.replica.state;
  const there = [...touched.keys()].flatMap((key) => nodes.get(key) ?? []);
  return {
    index,
    at: new Date(events[0]?.atMs ?? 0).toISOString(),
    events: events.map((event) => plainFor(grant, EventSchema, eventView(event, context.replica.state))),
    nodes: there.map((node) => plainFor(grant, NodeSchema, nodeView(node, context))),
    removed: [...touched].filter(([key]) => !nodes.has(key)).map(([, node]) => node),
  };
}

/** As the handlers of the control service answer it, as far as it is for somebody. */
export function plainFor<Desc extends DescMessage>(
  grant: Grant,
  desc: Desc,
  view: MessageInitShape<Desc>,
): Plain {
  const part = within(grant, desc, view);
  return toPlain(desc, create(desc, part as MessageInitShape<Desc>));
}

function touchedBy({ cluster, addr, data }: EventRecord): readonly NodeRef[] {
  const named = ["added", "removed", "changed", "joined", "left"].flatMap((list) => {
    const addrs = data[list];
    return Array.isArray(addrs) ? addrs.filter((each) => typeof each === "string") : [];
  });
  const addrs = addr === "" ? named : [addr, ...named];
  return cluster === "" ? [] : addrs.map((each) => ({ cluster, addr: each }));
}
