import type { MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";

import { optionalBigInt } from "../../../common/wire/values.js";
import type { CoordinatorSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { FEATURE_LEVEL } from "../../state/features.js";
import { isImpaired } from "../../members/health/tier-health.js";
import type { ControlContext } from "../context.js";

/** Every member of the replicated log, as this coordinator sees it. */
export function coordinatorViews(context: ControlContext): MessageInitShape<typeof CoordinatorSchema>[] {
  const { log, replica, clock, tier } = context;
  const { leaderId } = log.leadership();
  return tier.members().map((member) => {
    const { id, role, address, isSelf, state, unheardMs, matchIndex, problem, trouble, warning } = member;
    // Its role is unknown: it may be the leader on the other side of a partition.
    const isSilent = leaderId === null && state !== "answers";
    const record = replica.state.members.get(id);
    const agentAddress = isSelf ? context.address : (record?.agentAddress ?? "");
    return {
      id,
      address: agentAddress,
      role: id === leaderId ? "leader" : role === "learner" ? "learner" : isSilent ? "voter" : "follower",
      raftAddress: record?.raftAddress ?? address,
      httpAddress: record?.httpAddress ?? "",
      sentinelAddress: isSelf ? context.sentinelAddress() : (record?.sentinelAddress ?? ""),
      version: isSelf ? context.version : (record?.version ?? ""),
      featureLevel: isSelf ? FEATURE_LEVEL : (record?.featureLevel ?? 0),
      state: trouble !== undefined && isImpaired(member) ? trouble.kind : state,
      problem: [trouble, warning, problem]
        .flatMap((each) => (each === undefined ? [] : [`${each.message}. ${each.hint}`]))
        .join(". "),
      ...(unheardMs === null ? {} : { lastHeardAt: timestampFromMs(Math.round(clock.wallMs() - unheardMs)) }),
      matchIndex: optionalBigInt(matchIndex),
    };
  });
}
