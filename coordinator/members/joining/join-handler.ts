import type { MessageInitShape } from "@bufbuild/protobuf";
import { ClusterduckError, hasCode } from "../../../common/errors.js";
import type { CallContext } from "../../../common/grpc/service.js";
import type { TlsSource } from "../../../common/tls/source.js";
import type {
  JoinRequest,
  JoinResponse,
  JoinResponseSchema,
} from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import { selfRegistrationError } from "../../log/etcd/members.js";
import { raftIdOf } from "../../log/raft-id.js";
import { allows } from "../../state/features.js";
import type { Founder } from "./bootstrap-protocol.js";
import { removeFormerMember } from "./former-member.js";
import type { FormerMemberOptions } from "./former-member.js";
import { assertCertifiedAs, decodeMember, founderOf } from "../identity.js";
import type { RunningMember } from "../identity.js";
import { joinSubject } from "./join-tier.js";
import { trustsPinnedCa, verifyJoinToken } from "../../../common/auth/join-token.js";
import type { JoinToken } from "../../../common/auth/join-token.js";
import type { MembershipReconciler } from "../membership-reconciler.js";
import type { MemberClients } from "../member-clients.js";
import { membershipKeyOf } from "../member-roster.js";
import type { TierPassphrase } from "../credentials/tier-passphrase.js";
import { ensureTierSecret } from "../credentials/tier-secret.js";
import type { TierWatch } from "../health/tier-watch.js";
import { withLeader } from "../with-leader.js";

export type JoinHandlerOptions = FormerMemberOptions & {
  readonly self: () => RunningMember;
  readonly clusterId: string;
  /** See `TierFile.incarnation`. */
  readonly incarnation: string;
  readonly reconciler: MembershipReconciler;
  readonly watch: TierWatch;
  readonly clients: MemberClients;
  readonly tls: TlsSource | null;
  readonly passphrase: TierPassphrase;
};

/** A join may have to wait for an election, and for a membership change in progress. */
const LEADER_WAIT_MS = 10_000;

/**
 * Handles a coordinator's join request on any member. A follower forwards it to the leader.
 * @throws ClusterduckError NOT_ADMITTED, PERMISSION_DENIED, CONFLICT, INVALID_ARGUMENT, UNREACHABLE
 */
export async function handleJoin(
  options: JoinHandlerOptions,
  request: JoinRequest,
  context: CallContext,
): Promise<MessageInitShape<typeof JoinResponseSchema>> {
  const { self, log, passphrase } = options;
  const { id } = self();
  const member = decodeMember(request.member);
  const subject = joinSubject(member, request.token);
  const caller = request.isForwarded ? request.forwardedBy : member.id;
  assertCertifiedAs(caller, context.identity);
  if (request.isForwarded && !log.status().members.some((each) => each.id === caller)) {
    throw new ClusterduckError(
      "PERMISSION_DENIED",
      `Coordinator "${caller}" is not a member of this coordinator tier`,
    );
  }
  const confirmation = passphrase.admit(request.proof, { id: caller, subject }, context);
  const response = await withLeader(options, {
    local: () => options.reconciler.inTurn(() => addLearner(options, member, request.token)),
    remote: async (leader, signal) => {
      if (request.isForwarded)
        throw new ClusterduckError("NOT_LEADER", `Coordinator "${id}" is not the leader`);
      const leaderName = log.leadership().leaderId ?? "the leader";
      const proved = await passphrase.prove(leader, leaderName, { id, subject }, { signal });
      const { $typeName: _, ...fields } = request;
      const forwarded = { ...fields, isForwarded: true, forwardedBy: id, proof: proved.proof };
      const response = await leader.join(forwarded, { signal });
      proved.assertConfirmed(response.confirmation);
      const { clusterId, incarnation, members, membershipKey, rejoinIndex } = response;
      return { clusterId, incarnation, members, membershipKey, rejoinIndex };
    },
    // Joining is idempotent.
    isRepeatable: true,
    isChange: false,
    leaderWaitMs: request.isForwarded ? 0 : LEADER_WAIT_MS,
    signal: context.signal,
  });
  return { ...response, confirmation };
}

/** On the leader, adds the member without a vote. @throws ClusterduckError NOT_ADMITTED, CONFLICT, INVALID_ARGUMENT */
async function addLearner(
  options: JoinHandlerOptions,
  member: RunningMember,
  tokenText: string,
): Promise<Omit<JoinResponse, "$typeName" | "members"> & { members: Founder[] }> {
  const { replica, log, reconciler, logger, clusterId, incarnation } = options;
  // With etcd, members add themselves. Refuse before recording, because a recorded ID can never be reused.
  if (log.status().storeSilentMs !== undefined) throw selfRegistrationError(member.id);
  const token = tokenText === "" ? null : verifiedTokenFor(options, member, tokenText);
  if (token === null && !options.passphrase.isSet) {
    throw new ClusterduckError(
      "NOT_ADMITTED",
      "A join token is required, because the coordinators have no passphrase",
      `Create one: duckctl tokens create ${member.id}`,
    );
  }
  // A token admits only a new ID, and may turn out to be revoked.
  const rejoinAfterMs = token === null ? options.rejoinAfterMs : null;
  const isRejoin = await removeFormerMember({ ...options, rejoinAfterMs }, member);
  // The former member may have held the feature level back.
  if (isRejoin && !allows(replica.state, "rejoinedMembers")) {
    throw new ClusterduckError(
      "CONFLICT",
      `Coordinator "${member.id}" can rejoin when all members have reported their version`,
      "Try again in a moment",
    );
  }
  await reconciler.record(member, token === null ? { isRejoin } : { token: { id: token.id } });
  const rejoinIndex = replica.state.members.get(member.id)?.rejoinIndex ?? 0;
  const isMember = (): boolean => log.status().members.some((each) => each.id === member.id);
  if (!isMember()) {
    try {
      await log.changeMembership({
        kind: "add",
        id: raftIdOf(member.id, rejoinIndex),
        address: member.raftAddress,
      });
      logger.info("tier.member_added", { coordinator: member.id, address: member.raftAddress });
    } catch (thrown) {
      // A duplicate of this request may have added the member first.
      if (!hasCode(thrown, "CONFLICT") || !isMember()) throw thrown;
    }
  }
  const { state } = replica;
  await ensureTierSecret(replica, options.self().id);
  return {
    clusterId: state.clusterId || clusterId,
    incarnation,
    members: [...state.members.values()].filter(({ removedAtMs }) => removedAtMs === null).map(founderOf),
    membershipKey: membershipKeyOf(state.joinSecret),
    rejoinIndex: BigInt(rejoinIndex),
  };
}

/** @throws ClusterduckError NOT_ADMITTED, INVALID_ARGUMENT */
function verifiedTokenFor(
  { replica, clock, tls }: JoinHandlerOptions,
  member: Pick<RunningMember, "id">,
  text: string,
): JoinToken {
  const token = verifyJoinToken(text, replica.state.joinSecret, clock.wallMs());
  if (token.coordinatorId !== member.id) {
    throw new ClusterduckError(
      "NOT_ADMITTED",
      `The join token is for coordinator "${token.coordinatorId}", not for "${member.id}"`,
      `Set coordinator.id to "${token.coordinatorId}", or create another token: duckctl tokens create ${member.id}`,
    );
  }
  if (!trustsPinnedCa(tls, token.authority)) {
    throw new ClusterduckError(
      "NOT_ADMITTED",
      "The join token was created for a different certificate authority (CA)",
      `Create a new token: duckctl tokens create ${member.id}`,
    );
  }
  return token;
}
