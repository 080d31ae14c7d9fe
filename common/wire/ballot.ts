/** Converts a coordinator's vote on a node, with its evidence, to and from protobuf. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";

import type { Ballot, BallotEvidence } from "../model/decision.js";
import type { NodeState } from "../model/node.js";
import { NodeState as WireState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import type * as pb from "../../proto/gen/clusterduck/v1/model_pb.js";
import { WIRE_OUTCOMES, isReason, outcomeToWire } from "./observation.js";
import { fromDuration, fromName, invalidMessage } from "./values.js";

const STATES: Readonly<Record<NodeState, WireState>> = {
  unknown: WireState.UNKNOWN,
  healthy: WireState.HEALTHY,
  degraded: WireState.DEGRADED,
  down: WireState.DOWN,
};

export function nodeStateToWire(state: NodeState): WireState {
  return STATES[state];
}

export function evidenceToWire(evidence: BallotEvidence): Init<typeof pb.BallotEvidenceSchema> {
  return { ...evidence, outcome: outcomeToWire(evidence.outcome), reason: evidence.reason ?? "" };
}

export function ballotToWire(ballot: Ballot): Init<typeof pb.BallotSchema> {
  return {
    ...ballot,
    verdict: nodeStateToWire(ballot.verdict),
    evidence: ballot.evidence.map(evidenceToWire),
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function ballotFromWire(wire: pb.Ballot | undefined): Ballot {
  if (wire === undefined) throw invalidMessage("a vote has no ballot");
  return {
    voter: fromName(wire.voter, "a voter"),
    verdict: fromEnum(STATES, wire.verdict, "a verdict"),
    rule: wire.rule,
    evidence: wire.evidence.map(evidenceFromWire),
  };
}

function fromEnum<Name extends string>(values: Record<Name, number>, value: number, what: string): Name {
  const names = Object.keys(values) as Name[];
  const found = names.find((name) => values[name] === value);
  if (found !== undefined) return found;
  throw invalidMessage(`${what} is ${value}, expected 1 to ${names.length}`);
}

function evidenceFromWire(wire: pb.BallotEvidence): BallotEvidence {
  // A newer program may send a reason that this version does not know.
  const reason = isReason(wire.reason) ? wire.reason : "internal";
  return {
    observer: fromName(wire.observer, "an observer"),
    check: fromName(wire.check, "a check"),
    outcome: fromEnum(WIRE_OUTCOMES, wire.outcome, "an outcome"),
    reason: wire.reason === "" ? null : reason,
    detail: wire.detail,
    ageMs: fromDuration(wire.ageMs, "the age of evidence"),
    latencyMs: fromDuration(wire.latencyMs, "a latency"),
    consecutive: wire.consecutive,
    threshold: wire.threshold,
    isConclusive: wire.isConclusive,
    isAbstaining: wire.isAbstaining,
  };
}
