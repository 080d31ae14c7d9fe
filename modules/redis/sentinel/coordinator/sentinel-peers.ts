import { parseAddress } from "../../../../common/model/address.js";
import { reachableFrom } from "../records.js";
import type { SentinelPeer, SentinelTier } from "../records.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import { quorumStatusOf } from "../../../../coordinator/members/health/tier-health.js";
import { currentMembers } from "../../../../coordinator/state/features.js";
import type { StateView } from "../../../../coordinator/state/model.js";
import type { CoordinatorCore } from "../../../../coordinator/module.js";
import type { MemberRecord } from "../../../../coordinator/state/tier/model.js";

type Coordinator = Pick<MemberRecord, "id" | "networkIdentity" | "sentinelAddress">;

/** The coordinators that serve the Sentinel protocol. */
export function sentinelsOf(state: Pick<StateView, "members">, self: Coordinator): readonly SentinelPeer[] {
  const others = currentMembers(state.members).filter(({ id }) => id !== self.id);
  return [self, ...others].flatMap(({ id, networkIdentity, sentinelAddress }) => {
    const address = sentinelAddress === undefined ? null : parseAddress(sentinelAddress);
    return address?.kind === "tcp" ? [{ id, host: address.host, port: address.port, networkIdentity }] : [];
  });
}

/** The coordinators as Sentinels, as seen from this one. */
export function sentinelTierOf(options: {
  readonly self: Coordinator;
  readonly state: Pick<StateView, "members">;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly watch: CoordinatorCore["watch"];
}): SentinelTier {
  const { self, state, log, watch } = options;
  const members = watch.members();
  const { answering, voters, missing, needed } = quorumStatusOf(members);
  // A follower has contact only with the leader, which implies a quorum. So count all voters not known to be missing.
  const usable = log.leadership().leaderId === null ? answering : voters - missing;
  const others = sentinelsOf(state, self).filter(({ id }) => id !== self.id);
  const listed = reachableFrom(self.networkIdentity, others).map((other) => {
    const health = members.find(({ id }) => id === other.id);
    return { ...other, downMs: health?.state === "missing" ? (health.silentMs ?? 0) : null };
  });
  return { id: self.id, others: listed, quorum: needed, usable };
}
