import { create } from "@bufbuild/protobuf";
import type { DescMessage, MessageInitShape } from "@bufbuild/protobuf";

import { groupBy } from "../../../../common/group-by.js";
import type { Grant } from "../../../../common/auth/roles.js";
import type { NodeRef } from "../../../../common/model/node.js";
import { nodeKey } from "../../../../common/model/node.js";
import { toPlain } from "../../../../common/wire/plain.js";
import type { Plain } from "../../../../common/wire/plain.js";
import { EventSchema, NodeSchema } from "../../../../proto/gen/clusterduck/v1/control_pb.js";
import type { EventRecord } from "../../../state/model.js";
import { isEventVisible } from "../../access/event-visibility.js";
import { redact } from "../../access/redact.js";
import type { ControlContext } from "../../context.js";
import { matchesSelector } from "../../events/event-stream.js";
import type { EventSelector } from "../../events/event-stream.js";
import { eventView } from "../../views/event.js";
import { nodeView } from "../../views/node.js";

/** The events that a subscriber asks for, and the grant that limits them. */
export type EventSubscription = Grant & EventSelector;

/** The events of one log entry, and the current state of the nodes that they affect. */
export type ChangeMessage = {
  readonly index: number;
  readonly at: string;
  readonly events: readonly Plain[];
  readonly nodes: readonly Plain[];
  readonly removed: readonly NodeRef[];
};

/** One message per log entry: clients resume by log index, so a split entry could lose events. */
export function changeMessagesOf(
  events: readonly EventRecord[],
  subscription: EventSubscription,
  context: ControlContext,
): readonly ChangeMessage[] {
  const matching = events.filter(
    (event) =>
      matchesSelector(event, subscription) && isEventVisible(subscription, event, context.replica.state),
  );
  const byIndex = groupBy(matching, ({ index }) => index);
  return [...byIndex].map(([index, all]) => changeMessageOf(index, all, subscription, context));
}

function changeMessageOf(
  index: number,
  events: readonly EventRecord[],
  grant: Grant,
  context: ControlContext,
): ChangeMessage {
  const affected = new Map(events.flatMap(affectedNodes).map((node) => [nodeKey(node), node]));
  const { nodes } = context.replica.state;
  const existing = [...affected.keys()].flatMap((key) => nodes.get(key) ?? []);
  return {
    index,
    at: new Date(events[0]?.atMs ?? 0).toISOString(),
    events: events.map((event) =>
      toRedactedPlain(grant, EventSchema, eventView(event, context.replica.state), context),
    ),
    nodes: existing.map((node) => toRedactedPlain(grant, NodeSchema, nodeView(node, context), context)),
    removed: [...affected].filter(([key]) => !nodes.has(key)).map(([, node]) => node),
  };
}

/** Redacts a view for a caller and converts it to the JSON format of the REST API. */
export function toRedactedPlain<Desc extends DescMessage>(
  grant: Grant,
  desc: Desc,
  view: MessageInitShape<Desc>,
  context: ControlContext,
): Plain {
  const redacted = redact(grant, desc, view, context);
  return toPlain(desc, create(desc, redacted as MessageInitShape<Desc>));
}

function affectedNodes({ cluster, addr, data }: EventRecord): readonly NodeRef[] {
  const listedAddrs = ["added", "removed", "changed", "joined", "left"].flatMap((list) => {
    const addrs = data[list];
    return Array.isArray(addrs) ? addrs.filter((each) => typeof each === "string") : [];
  });
  const addrs = addr === "" ? listedAddrs : [addr, ...listedAddrs];
  return cluster === "" ? [] : addrs.map((each) => ({ cluster, addr: each }));
}
