import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { assertAccepted } from "../replica/replica.js";

type LogAndState = {
  readonly log: Pick<ReplicatedLog, "status" | "changeMembership">;
  readonly replica: Pick<Replica, "state" | "propose">;
};

/**
 * On the leader, removes a member from the log and then marks it as removed in the state. The record stays, so that the
 * member is refused if it returns and its Raft ID is never reused.
 */
export async function removeMember(
  { log, replica }: LogAndState,
  id: string,
  ...origin: readonly [by: string, requestId?: string]
): Promise<void> {
  const raftAddress = log.status().members.find((each) => each.id === id)?.address ?? "";
  await log.changeMembership({ kind: "remove", id });
  // A founder that died before it reported its identity has no record to mark yet.
  if (!replica.state.members.has(id)) {
    const { level: featureLevel, version } = replica.state.featureLevel;
    const unknownFields = { agentAddress: "", httpAddress: "", networkIdentity: "", diskId: "" };
    const member = { id, raftAddress, version, featureLevel, ...unknownFields };
    await replica.propose({ type: "setMember", member }, "leader");
  }
  const { result } = await replica.propose({ type: "removeMember", memberId: id }, ...origin);
  assertAccepted(result);
}
