import { createHash, randomBytes } from "node:crypto";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { TlsSource } from "../../../common/tls/source.js";
import { agentAddresses, requireTls } from "../agent-join-service.js";
import type { IssuedJoinToken, TierControl } from "../context.js";
import { proposeFor } from "../rpc/propose.js";
import { selfRegistrationError } from "../../log/etcd/members.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { Replica } from "../../replica/replica.js";
import { quoteList } from "../../state/state.js";
import {
  caFingerprintOf,
  isJoinToken,
  decodeJoinToken,
  signJoinToken,
} from "../../../common/auth/join-token.js";
import { removeMember } from "../../members/remove-member.js";

export type TierControlOptions = {
  readonly id: string;
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership" | "status" | "changeMembership" | "transferLeadership">;
  readonly tls: TlsSource | null;
  /** The address at which agents reach this coordinator. */
  readonly agentAddress: () => string;
  readonly clock: Clock;
};

const TOKEN_ID_BYTES = 6;

/** Membership operations for operators. The methods that change anything run only on the leader. */
export function tierControl(options: TierControlOptions): TierControl {
  const { id: self, replica, log, tls, clock } = options;

  const requireLeader = (): void => {
    const { isLeader, leaderId } = log.leadership();
    if (isLeader) return;
    throw new ClusterduckError(
      "NOT_LEADER",
      `Coordinator "${self}" is not the leader: ${leaderId === null ? "no leader is elected" : `the leader is ${leaderId}`}`,
    );
  };

  const requireMember = (id: string): void => {
    const { members } = log.status();
    if (members.some((each) => each.id === id)) return;
    const names = quoteList(members.map((each) => each.id));
    throw new ClusterduckError(
      "NOT_FOUND",
      `No coordinator ${JSON.stringify(id)}: the coordinators are ${names}`,
      {
        hint: "duckctl coordinators list",
      },
    );
  };

  const requireNewMember = (id: string): void => {
    requireTransport(log);
    if (log.status().storeSilentMs !== undefined) throw selfRegistrationError(id);
    const existing = replica.state.members.get(id);
    if (existing === undefined) return;
    const reason =
      existing.removedAtMs === null ? "is already a member" : "was removed, and IDs cannot be reused";
    throw new ClusterduckError("CONFLICT", `Cannot add coordinator "${id}": it ${reason}`, {
      hint: "Give the new coordinator another ID",
    });
  };

  const issuedToken = (tokenId: string): IssuedJoinToken => {
    const record = replica.state.joinTokens.get(tokenId);
    if (record === undefined) throw new ClusterduckError("NOT_FOUND", `No join token "${tokenId}"`);
    const { id, coordinatorId, expiresAtMs, agents } = record;
    const { clusterId, joinSecret } = replica.state;
    const caFingerprint = caFingerprintOf(tls);
    const token = signJoinToken(
      { id, coordinatorId, clusterId, authority: caFingerprint, expiresAtMs },
      joinSecret,
    );
    const addresses =
      agents === undefined
        ? log.status().members.map(({ address }) => address)
        : agentAddresses(replica.state, options.agentAddress());
    return { id, token, addresses: addresses.filter((address) => address !== ""), expiresAtMs };
  };

  return {
    createJoinToken: async (subject, validMs, requester) => {
      const { by, requestId } = requester;
      requireLeader();
      if ("agents" in subject) requireTls(tls);
      else requireNewMember(subject.coordinatorId);
      if (replica.state.joinSecret === "") {
        const secret = randomBytes(32).toString("base64url");
        await proposeFor(options, { by, requestId: "" }, { type: "setJoinSecret", secret });
      }
      const tokenId = requestId === "" ? randomBytes(TOKEN_ID_BYTES).toString("hex") : tokenIdOf(requestId);
      const expiresAtMs = Math.round(clock.wallMs() + validMs);
      const token = { coordinatorId: "", ...subject, id: tokenId, expiresAtMs };
      await proposeFor(options, requester, { type: "addJoinToken", token });
      return issuedToken(tokenId);
    },

    tokenOf: (requestId) => issuedToken(tokenIdOf(requestId)),

    revokeJoinToken: async (idOrToken, requester) => {
      requireLeader();
      const tokenId = isJoinToken(idOrToken) ? decodeJoinToken(idOrToken).id : idOrToken;
      await proposeFor(options, requester, { type: "revokeJoinToken", tokenId });
      return tokenId;
    },

    remove: async (id, requester) => {
      requireLeader();
      const isMember = log.status().members.some((each) => each.id === id);
      const isRecorded = replica.state.members.get(id)?.removedAtMs === null;
      // Finish an interrupted removal: the coordinator has left the log's membership, but the state still lists it.
      if (!isMember && isRecorded) {
        await proposeFor(options, requester, { type: "removeMember", memberId: id });
        return;
      }
      requireMember(id);
      if (id === self) {
        await log.transferLeadership(null);
        // This error makes the caller retry at the new leader.
        throw new ClusterduckError("NOT_LEADER", `Coordinator "${self}" has transferred leadership`);
      }
      await removeMember({ log, replica }, id, requester.by, requester.requestId);
    },

    promote: async (id) => {
      requireLeader();
      requireMember(id);
      await log.changeMembership({ kind: "promote", id });
    },

    transferLeadership: async (to) => {
      requireLeader();
      if (to === self) return;
      if (to !== "") requireMember(to);
      await log.transferLeadership(to === "" ? null : to);
    },
  };
}

/** Derives a token's ID, which is not secret, from the request ID, so that a retry gets the same token. */
function tokenIdOf(requestId: string): string {
  return createHash("sha256")
    .update(requestId)
    .digest("hex")
    .slice(0, 2 * TOKEN_ID_BYTES);
}

/** @throws ClusterduckError CONFLICT if other coordinators could not reach this one. */
function requireTransport(log: Pick<ReplicatedLog, "status">): void {
  if (log.status().members.every(({ address }) => address !== "")) return;
  throw new ClusterduckError("CONFLICT", "Cannot add coordinators: this coordinator has no Raft address", {
    hint: "Set `transports: [{type: raft, address: HOST:PORT}]` and restart the coordinator",
  });
}
