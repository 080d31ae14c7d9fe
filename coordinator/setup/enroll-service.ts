import { createPrivateKey } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { bindService } from "../../common/grpc/service.js";
import type { BoundService } from "../../common/grpc/service.js";
import { verifyJoinToken } from "../../common/auth/join-token.js";
import type { JoinToken } from "../../common/auth/join-token.js";
import { publicPem } from "../../common/tls/certificate.js";
import { readPem } from "../../common/tls/files.js";
import type { TlsSource } from "../../common/tls/source.js";
import { EnrollService } from "../../proto/gen/clusterduck/v1/enroll_pb.js";
import { JoinRequestSchema } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { CallerRateLimiter } from "../api/access/rate-limiter.js";
import type { AuditNotes } from "../api/access/audit-notes.js";
import { auditCallerOf } from "../api/access/audit-notes.js";
import { handleJoin } from "../members/joining/join-handler.js";
import type { JoinHandlerOptions } from "../members/joining/join-handler.js";
import { decodeMember } from "../members/identity.js";
import type { RunningMember } from "../members/identity.js";
import type { StateView } from "../state/model.js";

export type EnrollOptions = JoinHandlerOptions & {
  readonly tls: TlsSource;
  /** Path of the CA's private key. */
  readonly caKey: string;
  readonly rateLimiter: Pick<CallerRateLimiter, "chargeRequest">;
  readonly notes: Pick<AuditNotes, "add">;
};

/**
 * Admits a new coordinator that has a join token and no certificate. The CA key is returned only after the leader has
 * committed the use of the token, so a token yields the key to one host.
 */
export function enrollService(options: EnrollOptions): BoundService {
  const { replica, tls, rateLimiter, notes, clock } = options;
  return bindService(
    EnrollService,
    {
      getAuthorities: async (_request, { who }) => {
        rateLimiter.chargeRequest(who);
        return { authorities: publicPem(tls.material.ca) };
      },

      enroll: async (request, context) => {
        const { from } = context.who;
        const audit = (name: string, outcome: { readonly why: string; readonly isRefused: boolean }) =>
          notes.add({ by: auditCallerOf({ name, from }), what: "join as a coordinator", ...outcome });
        rateLimiter.chargeRequest(context.who);
        try {
          const token = verifyJoinToken(request.token, replica.state.joinSecret, clock.wallMs());
          const member = decodeMember(request.member);
          assertMayEnroll(replica.state, token, member);
          // Read the key first, so that a missing key does not use up the token.
          const authorityKey = await readCaKey(options);
          const join = create(JoinRequestSchema, { member: request.member, token: request.token });
          const joined = await handleJoin(options, join, { ...context, identity: null });
          const why = `received the CA key for token ${token.id}`;
          audit(`coordinator "${member.id}"`, { why, isRefused: false });
          const { identity, ca } = tls.material;
          return {
            joined,
            tier: identity.cluster,
            authorities: publicPem(ca),
            authorityKey,
            now: timestampFromMs(tls.wallMs()),
          };
        } catch (thrown) {
          // Not logged under the claimed name, which is unverified: the audit log reserves space for each name.
          audit("unknown", { why: messageOf(thrown), isRefused: true });
          throw thrown;
        }
      },
    },
    "anybody",
  );
}

/** The extra checks for a caller without a certificate. An ordinary join verifies the certificate instead. */
function assertMayEnroll(state: Pick<StateView, "members">, token: JoinToken, member: RunningMember): void {
  const hint = "Create a token for a new coordinator: duckctl coordinators add NEW_ID";
  if (token.coordinatorId === "")
    throw new ClusterduckError("NOT_ADMITTED", "The join token is for agents, not for a coordinator", {
      hint,
    });
  if (token.coordinatorId !== member.id)
    throw new ClusterduckError("NOT_ADMITTED", `The join token is for coordinator "${token.coordinatorId}"`);
  // A coordinator reports this address when it starts. After that, the token is rejected even with the same disk ID.
  if ((state.members.get(member.id)?.agentAddress ?? "") !== "")
    throw new ClusterduckError(
      "NOT_ADMITTED",
      `The join token was already used by coordinator "${member.id}"`,
      hint,
    );
  const other = [...state.members.values()].find(
    ({ id, raftAddress, removedAtMs }) =>
      id !== member.id && removedAtMs === null && raftAddress === member.raftAddress,
  );
  if (other === undefined) return;
  throw new ClusterduckError(
    "CONFLICT",
    `Cannot join: coordinator "${other.id}" has the address ${member.raftAddress}`,
    `If this host replaces it, remove it first: duckctl coordinators remove ${other.id}`,
  );
}

/** @throws ClusterduckError CONFIG_INVALID unless `caKey` holds the key of a trusted CA. */
async function readCaKey({ caKey, tls, self }: EnrollOptions): Promise<string> {
  let problem = "the file does not exist";
  try {
    const pem = await readPem(caKey);
    if (pem !== null) {
      const key = createPrivateKey(pem);
      if (!tls.material.authorities.some(({ x509 }) => x509.checkPrivateKey(key)))
        problem = "it is not the key of a CA in tls.ca";
      else if (key.asymmetricKeyDetails?.namedCurve !== "prime256v1") problem = "it is not an EC P-256 key";
      else return pem;
    }
  } catch (thrown) {
    problem = messageOf(thrown);
  }
  throw new ClusterduckError(
    "CONFIG_INVALID",
    `Coordinator "${self().id}" cannot use its ca_key "${caKey}": ${problem}`,
    "The token is still valid: restore the key, or join through another coordinator",
  );
}
