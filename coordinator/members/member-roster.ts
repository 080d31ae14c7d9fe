import { createHmac } from "node:crypto";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { MemberRoster } from "../log/transport/peer-auth.js";
import type { TierFile } from "./tier-file.js";

/** The key for membership proofs, derived from a secret that exists only in the replicated state. */
export function membershipKeyOf(tierSecret: string): Uint8Array {
  return tierSecret === ""
    ? new Uint8Array()
    : createHmac("sha256", tierSecret).update("membership").digest();
}

/**
 * Decides from which coordinators the Raft transport accepts messages. A member that was down or has just joined may
 * not know the current leader, which then proves its membership. A proof is bound to the name in a certificate.
 */
export function memberRosterOf({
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
      // The log is still empty. A member admitted by an older version got no member list, so it accepts any caller.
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
