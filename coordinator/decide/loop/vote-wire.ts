/** Converts votes and coordinators' self-reports to and from protobuf. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs, timestampMs } from "@bufbuild/protobuf/wkt";
import type { NodeRef } from "../../../common/model/node.js";
import { ballotFromWire, ballotToWire } from "../../../common/wire/ballot.js";
import { fromNodeRef, fromUint64, invalidMessage, toUint64 } from "../../../common/wire/values.js";
import type {
  HealthVote,
  HealthVoteSchema,
  MemberTrouble as WireTrouble,
  ReportHeartbeat,
  ReportHeartbeatSchema,
} from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { MemberTrouble } from "../../log/replicated-log.js";
import type { SelfReport } from "../../members/health/tier-health.js";
import type { MemberVote } from "../context.js";

export type NodeVote = { readonly node: NodeRef; readonly vote: MemberVote };

export function encodeVote({ node, vote }: NodeVote): MessageInitShape<typeof HealthVoteSchema> {
  return {
    node: { cluster: node.cluster, addr: node.addr },
    epoch: toUint64(vote.epoch),
    policyRevision: toUint64(vote.policyRevision),
    ballot: ballotToWire(vote.ballot),
    cause: vote.cause,
    isInformed: vote.isInformed,
    isConclusive: vote.isConclusive,
    reportedRole: vote.reportedRole ?? "",
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT if the vote is malformed or is not in the name of `voter`. */
export function decodeVote(wire: HealthVote, voter: string): NodeVote {
  const ballot = ballotFromWire(wire.ballot);
  if (ballot.voter !== voter)
    throw invalidMessage(`coordinator "${voter}" sent a vote in the name of "${ballot.voter}"`);
  const vote = {
    epoch: fromUint64(wire.epoch, "a node's epoch"),
    policyRevision: fromUint64(wire.policyRevision, "a configuration's revision"),
    verdict: ballot.verdict,
    ballot,
    cause: wire.cause,
    isInformed: wire.isInformed,
    isConclusive: wire.isConclusive,
    ...(wire.reportedRole === "" ? {} : { reportedRole: wire.reportedRole }),
  };
  return { node: fromNodeRef(wire.node), vote };
}

export function encodeSelfReport({
  trouble,
  warning,
  observed = [],
}: SelfReport): Pick<MessageInitShape<typeof ReportHeartbeatSchema>, "trouble" | "warning" | "problems"> {
  const encode = ({ sinceMs, ...text }: MemberTrouble) => ({ ...text, since: timestampFromMs(sinceMs) });
  return {
    ...(trouble && { trouble: encode(trouble) }),
    ...(warning && { warning: encode(warning) }),
    problems: observed.map(({ severity, ...text }) => ({ ...text, isError: severity === "error" })),
  };
}

export function decodeSelfReport(heartbeat: ReportHeartbeat): SelfReport {
  const [trouble, warning] = [decodeProblem(heartbeat.trouble), decodeProblem(heartbeat.warning)];
  const observed = heartbeat.problems.map(
    ({ isError, subject, message, hint, consequence }) =>
      ({ severity: isError ? "error" : "warning", subject, message, hint, consequence }) as const,
  );
  return {
    ...(trouble && { trouble }),
    ...(warning && { warning }),
    observed,
  };
}

function decodeProblem(wire: WireTrouble | undefined): MemberTrouble | null {
  if (wire?.since === undefined) return null;
  const { kind, message, hint, since } = wire;
  return { kind, message, hint, sinceMs: timestampMs(since) };
}
