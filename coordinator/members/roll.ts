import { createHmac } from "node:crypto";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { MemberRoster } from "../log/transport/peer-auth.js";
import type { TierFile } from "./tier-file.js";

/** What members prove their membership with, made of what only the tier's state holds. */
export function membershipKeyOf(tierSecret: string): Uint8Array {
  return tierSecret === ""
    ? new Uint8Array()
    : createHmac("sha256", tierSecret).update("membership").digest();
}

/**
 * Whom a member hears. One that was away, or has only just joined, knows nobody who joined meanwhile, and one of those
 * may lead: that one proves it. A proof is of use to the coordinator only whose certificate has the name in it.
 */
export function rollOf({
  log,
  state,
  file,
}: {
  readonly log: Pick<ReplicatedLog, "status">;
  readonly state: Replica["state"];
  readonly file: Pick<TierFile, "introducedTo" | "membershipKey">;
}): MemberRoster {
  return {
    isMember: (id) => {
      const { members } = log.status();
      if (members.some((each) => each.id === id) || state.members.get(id)?.removedAtMs === null) return true;
      // Its log is empty yet. One that older versions let in was told nobody's name, and has to believe who comes.
      return members.length === 0 && (file.introducedTo.length === 0 || file.introducedTo.includes(id));
    },
    isRemoved: (id) => (state.members.get(id)?.removedAtMs ?? null) !== null,
    proofFor: (id) => {
      const own = membershipKeyOf(state.joinSecret);
      const key = own.length > 0 ? own : Buffer.from(file.membershipKey, "base64url");
      return key.length === 0 ? key : createHmac("sha256", key).update(id).digest();
    },
  };
}
