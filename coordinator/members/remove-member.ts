import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import { assertAccepted } from "../state/context.js";

type Tier = {
  readonly log: Pick<ReplicatedLog, "status" | "changeMembership">;
  readonly replica: Pick<Replica, "state" | "propose">;
};

/**
 * Takes a member out of the log, and then out of the state, which keeps its id: so it is told should it come back, and
 * nobody else gets that id. For the leader.
 * @param told who asks, and the id of the request.
 */
export async function removeMember(
  { log, replica }: Tier,
  id: string,
  ...told: readonly [by: string, requestId?: string]
): Promise<void> {
  const raftAddress = log.status().members.find((each) => each.id === id)?.address ?? "";
  await log.changeMembership({ kind: "remove", id });
  // A founder that died before it said anything of itself has no record that could be kept.
  if (!replica.state.members.has(id)) {
    const { level: featureLevel, version } = replica.state.featureLevel;
    const unsaid = { agentAddress: "", httpAddress: "", networkIdentity: "", diskId: "" };
    const member = { id, raftAddress, version, featureLevel, ...unsaid };
    await replica.propose({ type: "setMember", member }, "leader");
  }
  const { result } = await replica.propose({ type: "removeMember", memberId: id }, ...told);
  assertAccepted(result);
}
