import { ClusterduckError } from "../../common/errors.js";
import type { ErrorCode } from "../../common/errors.js";
import { isServerError } from "../../common/grpc/status.js";
import { networkIdentity } from "../../common/net/host-identity.js";
import type { TlsSource } from "../../common/tls/source.js";
import type { JoinResponse } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import { FEATURE_LEVEL } from "../state/features.js";
import type { Founder } from "./bootstrap-protocol.js";
import { encodeMember } from "./identity.js";
import type { RunningMember } from "./identity.js";
import { caFingerprintOf, decodeJoinToken } from "../../common/auth/join-token.js";
import { MemberClients } from "./member-clients.js";
import { writeTierFile } from "./tier-file.js";
import type { TierFile } from "./tier-file.js";
import type { TierPassphrase } from "./tier-passphrase.js";

/** Longer than the patience of the one that is asked, milliseconds. */
const JOIN_TIMEOUT_MS = 30_000;
/** Nobody is there, or one that knows no leader: another member may. */
const MAY_BE_BETTER_ELSEWHERE: ReadonlySet<ErrorCode> = new Set(["UNREACHABLE", "TIMED_OUT", "NOT_LEADER"]);

export type JoinOptions = Omit<AskOptions, "member"> & {
  readonly directory: string;
  readonly file: TierFile;
  /** Where the others reach this coordinator. */
  readonly address: string;
  readonly version: string;
};

/**
 * Makes this directory that of a member of a tier.
 * @throws ClusterduckError UNREACHABLE, DISK_FAILED, or with the tier's reason and remedy.
 */
export async function joinDurably(
  options: JoinOptions,
): Promise<{ readonly joined: TierFile; readonly members: readonly Founder[] }> {
  const { directory, file, address, version } = options;
  // First of all durable: whoever is let in must come back with the same name for its disk.
  await writeTierFile(directory, file);
  const answer = await askToJoin({ ...options, member: newcomer(file, { address, version }) });
  const joined = joinedFile(file, answer);
  await writeTierFile(directory, joined);
  return { joined, members: answer.members };
}

/** What a coordinator reports about itself before it has started. */
export function newcomer(
  file: TierFile,
  { address, version }: Pick<JoinOptions, "address" | "version">,
): RunningMember {
  return {
    id: file.coordinatorId,
    raftAddress: address,
    agentAddress: "",
    httpAddress: "",
    version,
    networkIdentity: networkIdentity(),
    diskId: file.diskId,
    featureLevel: FEATURE_LEVEL,
    bootId: "",
  };
}

/** The tier file of a coordinator that was admitted with this response. */
export function joinedFile(
  file: TierFile,
  { clusterId, incarnation, members, membershipKey }: JoinResponse,
): TierFile {
  const introducedTo = members.map(({ id }) => id);
  return {
    ...file,
    clusterId,
    incarnation,
    introducedTo,
    membershipKey: Buffer.from(membershipKey).toString("base64url"),
  };
}

/** What a proof of the passphrase covers of a join. */
export function joinSubject({ id, raftAddress, diskId }: RunningMember, token: string): string {
  return JSON.stringify(["join", id, raftAddress, diskId, token]);
}

type AskOptions = {
  /** Raft addresses of members; one suffices. */
  readonly addresses: readonly string[];
  /** Null: the passphrase alone is to let it in. */
  readonly token: string | null;
  readonly member: RunningMember;
  readonly tls: TlsSource | null;
  readonly passphrase: TierPassphrase;
  readonly signal: AbortSignal;
};

/**
 * Asks a tier to let this coordinator in.
 * @throws ClusterduckError UNREACHABLE, or with the tier's reason and remedy.
 */
async function askToJoin(options: AskOptions): Promise<JoinResponse> {
  const { addresses, token, member, tls, passphrase, signal } = options;
  if (token !== null) assertFits(token, member, tls);
  const clients = new MemberClients(() => null, tls);
  const problems: string[] = [];
  let hint = "Use the Raft address of a running coordinator from duckctl coordinators list -o wide";
  try {
    for (const address of addresses) {
      try {
        const calls = clients.at(address);
        const subject = joinSubject(member, token ?? "");
        const call = { signal, timeoutMs: JOIN_TIMEOUT_MS };
        const { proof, assertConfirmed } = await passphrase.prove(
          calls,
          address,
          { id: member.id, subject },
          call,
        );
        const answer = await calls.join(
          {
            member: encodeMember(member),
            token: token ?? "",
            ...(proof === undefined ? {} : { proof }),
          },
          call,
        );
        assertConfirmed(answer.confirmation);
        return answer;
      } catch (thrown) {
        if (!(thrown instanceof ClusterduckError) || !MAY_BE_BETTER_ELSEWHERE.has(thrown.code)) throw thrown;
        // It runs, so naming another one is not what helps.
        const runs = isServerError(thrown);
        problems.push(runs ? `${address} responded: ${thrown.message}` : thrown.message);
        hint = thrown.hint ?? hint;
      }
    }
  } finally {
    clients.close();
  }
  throw new ClusterduckError("UNREACHABLE", `Cannot join: ${problems.join("; ")}`, { hint });
}

/** What a token itself says against this coordinator: no need to ask anybody. */
function assertFits(token: string, member: RunningMember, tls: TlsSource | null): void {
  const { coordinatorId, authority } = decodeJoinToken(token);
  if (coordinatorId === "") {
    throw new ClusterduckError("INVALID_ARGUMENT", "The join token is for agents, not for a coordinator", {
      hint: `Create a token for this coordinator: duckctl tokens create ${member.id}`,
    });
  }
  if (coordinatorId !== member.id) {
    throw new ClusterduckError(
      "CONFIG_INVALID",
      `The join token is for coordinator "${coordinatorId}", not for "${member.id}"`,
      { hint: `Set coordinator.id to "${coordinatorId}"` },
    );
  }
  if (authority === caFingerprintOf(tls)) return;
  throw new ClusterduckError(
    "CONFIG_INVALID",
    "This coordinator trusts a different certificate authority (CA) than the coordinators it is joining",
    {
      hint: "Issue this coordinator's certificate from their CA: duckctl tls issue member NAME --host HOST",
    },
  );
}
