import { ClusterduckError } from "../../../common/errors.js";
import type { ErrorCode } from "../../../common/errors.js";
import { isServerError } from "../../../common/grpc/status.js";
import type { TlsSource } from "../../../common/tls/source.js";
import type { JoinResponse } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { Founder } from "./bootstrap-protocol.js";
import { OwnIdentity } from "../identity.js";
import type { RunningMember } from "../identity.js";
import { decodeJoinToken, trustsPinnedCa } from "../../../common/auth/join-token.js";
import { MemberClients } from "../member-clients.js";
import { writeTierFile } from "../tier-file.js";
import type { TierFile } from "../tier-file.js";
import type { TierPassphrase } from "../credentials/tier-passphrase.js";

/** Must be longer than the time that the contacted member waits for a leader. */
const JOIN_TIMEOUT_MS = 30_000;
/** The member is unreachable or knows no leader, so another member may succeed. */
const TRY_NEXT_CODES: ReadonlySet<ErrorCode> = new Set(["UNREACHABLE", "TIMED_OUT", "NOT_LEADER"]);

export type JoinOptions = Omit<JoinRequestOptions, "member"> & {
  readonly directory: string;
  readonly file: TierFile;
  /** This coordinator's advertised Raft address. */
  readonly address: string;
  readonly version: string;
};

/**
 * Joins an existing tier and records that in the data directory.
 * @throws ClusterduckError UNREACHABLE, DISK_FAILED, or the tier's refusal.
 */
export async function joinDurably(
  options: JoinOptions,
): Promise<{ readonly joined: TierFile; readonly members: readonly Founder[] }> {
  const { directory, file, address, version } = options;
  // Store the disk ID first: once admitted, the coordinator must always present the same one.
  await writeTierFile(directory, file);
  const response = await requestJoin({ ...options, member: joiningMemberOf(file, { address, version }) });
  const joined = joinedFile(file, response);
  await writeTierFile(directory, joined);
  return { joined, members: response.members };
}

/** What a coordinator reports about itself before it has started. */
export function joiningMemberOf(
  file: TierFile,
  { address, version }: Pick<JoinOptions, "address" | "version">,
): RunningMember {
  const own = new OwnIdentity({ id: file.coordinatorId, raftAddress: address, diskId: file.diskId });
  return { ...own.self(), version, bootId: "" };
}

/** The tier file of a coordinator that was admitted with this response. */
export function joinedFile(
  file: TierFile,
  { clusterId, incarnation, members, membershipKey, rejoinIndex }: JoinResponse,
): TierFile {
  const introducedTo = members.map(({ id }) => id);
  return {
    ...file,
    clusterId,
    incarnation,
    introducedTo,
    ...(rejoinIndex > 0n ? { rejoinIndex: Number(rejoinIndex) } : {}),
    membershipKey: Buffer.from(membershipKey).toString("base64url"),
  };
}

/** The fields of a join request that the passphrase proof covers. */
export function joinSubject({ id, raftAddress, diskId }: RunningMember, token: string): string {
  return JSON.stringify(["join", id, raftAddress, diskId, token]);
}

type JoinRequestOptions = {
  /** Raft addresses of members; one suffices. */
  readonly addresses: readonly string[];
  /** The join token. Null to join with the passphrase alone. */
  readonly token: string | null;
  readonly member: RunningMember;
  readonly tls: TlsSource | null;
  readonly passphrase: TierPassphrase;
  readonly signal: AbortSignal;
};

/** Tries the addresses in order. @throws ClusterduckError UNREACHABLE, or the tier's refusal. */
async function requestJoin(options: JoinRequestOptions): Promise<JoinResponse> {
  const { addresses, token, member, tls, passphrase, signal } = options;
  if (token !== null) assertTokenMatches(token, member, tls);
  const caller = { id: member.id, subject: joinSubject(member, token ?? "") };
  const call = { signal, timeoutMs: JOIN_TIMEOUT_MS };
  const clients = new MemberClients(() => null, tls);
  const problems: string[] = [];
  let hint = "Use the Raft address of a running coordinator from duckctl coordinators list -o wide";
  try {
    for (const address of addresses) {
      try {
        const calls = clients.at(address);
        const { proof, assertConfirmed } = await passphrase.prove(calls, address, caller, call);
        const response = await calls.join({ member, token: token ?? "", proof }, call);
        assertConfirmed(response.confirmation);
        return response;
      } catch (thrown) {
        if (!(thrown instanceof ClusterduckError) || !TRY_NEXT_CODES.has(thrown.code)) throw thrown;
        const isRunning = isServerError(thrown);
        problems.push(isRunning ? `${address} responded: ${thrown.message}` : thrown.message);
        hint = thrown.hint ?? hint;
      }
    }
  } finally {
    clients.close();
  }
  throw new ClusterduckError("UNREACHABLE", `Cannot join: ${problems.join("; ")}`, hint);
}

/** Rejects a token for another coordinator or CA without contacting the tier. */
function assertTokenMatches(token: string, member: RunningMember, tls: TlsSource | null): void {
  const { coordinatorId, authority: caFingerprint } = decodeJoinToken(token);
  if (coordinatorId === "") {
    throw new ClusterduckError("INVALID_ARGUMENT", "The join token is for agents, not for a coordinator", {
      hint: `Create a token for this coordinator: duckctl tokens create ${member.id}`,
    });
  }
  if (coordinatorId !== member.id) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `The join token is for coordinator "${coordinatorId}", not for "${member.id}"`,
      `Set coordinator.id to "${coordinatorId}"`,
    );
  }
  if (trustsPinnedCa(tls, caFingerprint)) return;
  throw new ClusterduckError(
    "CONFIG_INVALID",
    "This coordinator trusts a different certificate authority (CA) than the coordinators it is joining",
    "Issue this coordinator's certificate from their CA: duckctl tls issue member NAME --host HOST",
  );
}
