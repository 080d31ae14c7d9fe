/** The leader's part of a rejoin: it removes the member whose ID a new data directory claims, once that is dead. */
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { formatDuration } from "../../../common/text/duration.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { Peer } from "../../log/transport/peer-transport.js";
import type { Replica } from "../../replica/replica.js";
import { assertAccepted } from "../../replica/replica.js";
import { levelOf, membersWithout, SINCE } from "../../state/features.js";
import type { StateView } from "../../state/model.js";
import { dataLostRefusal, refusalError } from "./bootstrap-protocol.js";
import type { Founder } from "./bootstrap-protocol.js";
import type { TierMember } from "../identity.js";
import { removeMember } from "../remove-member.js";
import { MISSING_AFTER_MS } from "../health/tier-health.js";
import type { MemberHealth } from "../health/tier-health.js";
import type { TierWatch } from "../health/tier-watch.js";

export type FormerMemberOptions = {
  readonly log: ReplicatedLog;
  readonly replica: Replica;
  readonly watch: Pick<TierWatch, "members">;
  readonly founders: readonly Founder[];
  /** See `rejoinAfterMsOf`. */
  readonly rejoinAfterMs: number | null;
  /** The disk ID of the coordinator that responds at a member's address. Null if none does. */
  readonly diskIdAt: (member: Peer) => Promise<string | null>;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Whether the versions of the other members allow this coordinator to rejoin. */
export function supportsRejoinOf(state: Pick<StateView, "members">, id: string): boolean {
  return membersWithout(state, "rejoinedMembers").every((each) => each === id);
}

/**
 * Frees a joining coordinator's ID, and returns whether it rejoins. Each step can be repeated after a crash.
 * @throws ClusterduckError CONFLICT while the former member may be alive, or an error of the log.
 */
export async function removeFormerMember(options: FormerMemberOptions, joiner: TierMember): Promise<boolean> {
  const { log, replica, founders, rejoinAfterMs, logger } = options;
  const { id } = joiner;
  // A new leader may not have applied the record of the former member yet.
  await replica.readBarrier();
  const { state } = replica;
  const record = state.members.get(id);
  const former = log.status().members.find((each) => each.id === id);
  if (record?.removedAtMs === null && record.diskId === joiner.diskId) return false;
  // A founder may have voted, and lost its data before it was recorded.
  if (record === undefined && former === undefined && !founders.some((each) => each.id === id)) return false;
  const isSupported =
    supportsRejoinOf(state, id) &&
    levelOf(joiner) >= Math.max(SINCE.rejoinedMembers, state.featureLevel.level);
  if (rejoinAfterMs === null || !isSupported) {
    if (record === undefined) throw refusalError(dataLostRefusal(id, state.clusterId));
    // The state machine refuses it, with the reason.
    return false;
  }
  if (former !== undefined) {
    const hasAddress = (await options.diskIdAt(former)) === joiner.diskId;
    const health = options.watch.members().find((each) => each.id === id);
    const memberForMs = record === undefined ? Infinity : options.clock.wallMs() - record.sinceMs;
    if (health === undefined || !isReplaceable(health, { hasAddress, memberForMs, rejoinAfterMs })) {
      throw new ClusterduckError(
        "CONFLICT",
        `Coordinator "${id}" at ${former.address} is a member with another data directory. This coordinator replaces it once it has been unreachable for ${formatDuration(rejoinAfterMs)}`,
        "If both are meant to run, give each a unique coordinator.id",
      );
    }
    await removeMember({ log, replica }, id, "leader");
    logger.warn("tier.member_replaced", { coordinator: id, address: joiner.raftAddress });
  } else if (record?.removedAtMs === null) {
    assertAccepted((await replica.propose({ type: "removeMember", memberId: id }, "leader")).result);
  }
  return true;
}

/**
 * Whether a member counts as dead. `hasAddress`: its successor responds at its address, so a short silence suffices.
 * `memberForMs` limits the silence of a member that was just admitted and is still starting.
 */
export function isReplaceable(
  { state, silentMs, trouble }: Pick<MemberHealth, "state" | "silentMs" | "trouble">,
  facts: { readonly hasAddress: boolean; readonly memberForMs: number; readonly rejoinAfterMs: number },
): boolean {
  // A member that reports a fault, such as a full disk, is running.
  if (state !== "missing" || trouble !== undefined) return false;
  if (facts.hasAddress) return (silentMs ?? 0) >= MISSING_AFTER_MS;
  return Math.min(silentMs ?? 0, facts.memberForMs) >= facts.rejoinAfterMs;
}
