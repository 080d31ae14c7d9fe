import { parseAddress } from "../../common/model/address.js";
import { reachedFrom } from "../../sentinel/records.js";
import type { Sentinel, Tier } from "../../sentinel/records.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { LivingMember } from "../members/identity.js";
import { quorumOf } from "../members/tier-health.js";
import type { TierWatch } from "../members/tier-watch.js";
import type { StateView } from "../state/model.js";

/** The coordinators that answer clients of Redis Sentinel. */
export function sentinelsOf(state: Pick<StateView, "members">, self: LivingMember): readonly Sentinel[] {
  const others = [...state.members.values()].filter(
    ({ id, removedAtMs }) => id !== self.id && removedAtMs === null,
  );
  return [self, ...others].flatMap(({ id, networkIdentity, sentinelAddress }) => {
    const address = sentinelAddress === undefined ? null : parseAddress(sentinelAddress);
    return address?.kind === "tcp" ? [{ id, host: address.host, port: address.port, networkIdentity }] : [];
  });
}

/** The coordinators as Sentinels, as far as this one knows. */
export function tierOf({
  self,
  state,
  log,
  watch,
}: {
  readonly self: LivingMember;
  readonly state: Pick<StateView, "members">;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly watch: Pick<TierWatch, "members">;
}): Tier {
  const members = watch.members();
  const { answering, voters, missing, needed } = quorumOf(members);
  // Whoever follows a leader hears of nobody else, and that a majority is there.
  const usable = log.leadership().leaderId === null ? answering : voters - missing;
  const others = sentinelsOf(state, self).filter(({ id }) => id !== self.id);
  const listed = reachedFrom(self.networkIdentity, others).map((other) => {
    const health = members.find(({ id }) => id === other.id);
    return { ...other, downMs: health?.state === "missing" ? (health.silentMs ?? 0) : null };
  });
  return { id: self.id, others: listed, quorum: needed, usable };
}
