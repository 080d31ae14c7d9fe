/** Converts events and decisions (`Cut` in the proto files) to API messages. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { JsonObject } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { ballotToWire, nodeStateToWire } from "../../../common/wire/ballot.js";
import type { EventSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { CutSchema } from "../../../proto/gen/clusterduck/v1/model_pb.js";
import type { DecisionRecord, EventRecord, StateView } from "../../state/model.js";

export function eventView(
  event: EventRecord,
  { clusterId }: Pick<StateView, "clusterId">,
): MessageInitShape<typeof EventSchema> {
  return {
    index: BigInt(event.index),
    term: BigInt(event.term),
    type: event.type,
    at: timestampFromMs(event.atMs),
    cluster: event.cluster,
    addr: event.addr,
    message: event.message,
    data: event.data as JsonObject,
    ordinal: event.ordinal,
    clusterId,
  };
}

export function decisionView(decision: DecisionRecord): MessageInitShape<typeof CutSchema> {
  return {
    index: BigInt(decision.index),
    term: BigInt(decision.term),
    decidedAt: timestampFromMs(decision.atMs),
    transitions: decision.transitions.map((transition) => ({
      node: transition.node,
      from: nodeStateToWire(transition.from),
      to: nodeStateToWire(transition.to),
      cause: transition.cause,
      ballots: transition.ballots.map(ballotToWire),
      role: transition.role === null ? "none" : (transition.role ?? ""),
    })),
  };
}
