import { createHmac } from "node:crypto";
import { coordinatorIdOf, rejoinIndexOf } from "../log/raft-id.js";
import type { Replica } from "../replica/replica.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { MemberRoster } from "../log/transport/peer-auth.js";
import type { TierFile } from "./tier-file.js";
import type { TierPassphrase } from "./credentials/tier-passphrase.js";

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
export function memberRosterOf(options: {
  readonly log: Pick<ReplicatedLog, "status">;
  readonly state: Pick<Replica["state"], "members" | "joinSecret">;
  readonly file: Pick<TierFile, "introducedTo" | "membershipKey">;
  /** Null if coordinators may not rejoin. */
  readonly passphrase: Pick<TierPassphrase, "bind"> | null;
}): MemberRoster {
  const { log, state, file, passphrase } = options;
  const isInLog = (id: string): boolean => log.status().members.some(({ raftId }) => raftId === id);
  const standingOf = (id: string): "member" | "removed" | "unknown" => {
    const record = state.members.get(coordinatorIdOf(id));
    const [claimed, recorded] = [rejoinIndexOf(id), record?.rejoinIndex ?? 0];
    if (record === undefined || claimed > recorded) return "unknown";
    return claimed === recorded && record.removedAtMs === null ? "member" : "removed";
  };
  return {
    isMember: (id) => {
      if (isInLog(id) || standingOf(id) === "member") return true;
      // The log is still empty. A member admitted by an older version got no member list, so it accepts any caller.
      const isIntroduced = file.introducedTo.length === 0 || file.introducedTo.includes(coordinatorIdOf(id));
      return log.status().members.length === 0 && isIntroduced;
    },
    // A snapshot restore gives a rejoined coordinator its first Raft ID again, in a new incarnation.
    isRemoved: (id) => standingOf(id) === "removed" && !isInLog(id),
    proofFor: (id) => {
      const own = membershipKeyOf(state.joinSecret);
      const shared = own.length > 0 ? own : Buffer.from(file.membershipKey, "base64url");
      // A removed coordinator knows the shared key. To claim a new Raft ID, it needs what a rejoin needs.
      const key = rejoinIndexOf(id) === 0 ? shared : (passphrase?.bind(shared) ?? new Uint8Array());
      return key.length === 0 ? key : createHmac("sha256", key).update(id).digest();
    },
  };
}
