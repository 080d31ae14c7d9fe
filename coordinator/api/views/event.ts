/** Converts events and decisions (`Cut` in the proto files) to API messages. */
import type { MessageInitShape, JsonObject } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { ballotToWire, nodeStateToWire } from "../../../common/wire/ballot.js";
import type { EventSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { CutSchema } from "../../../proto/gen/clusterduck/v1/model_pb.js";
import type { DecisionRecord, EventRecord, StateView } from "../../state/model.js";

export function eventView(
  { index, term, atMs, data, ...event }: EventRecord,
  { clusterId }: Pick<StateView, "clusterId">,
): MessageInitShape<typeof EventSchema> {
  const position = { clusterId, index: BigInt(index), term: BigInt(term) };
  return { ...event, ...position, at: timestampFromMs(atMs), data: data as JsonObject };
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
