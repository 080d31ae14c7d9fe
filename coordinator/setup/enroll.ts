/** The client side of enrollment: a new coordinator exchanges its join token for membership and the CA key. */
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError } from "../../common/errors.js";
import type { ErrorCode } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { isUnimplemented } from "../../common/grpc/status.js";
import {
  UNVERIFIED_BYTES_MAX,
  explainPinnedFailure,
  pinnedAuthority,
} from "../../common/tls/pinned-authority.js";
import { VERSION } from "../../common/version.js";
import { EnrollService } from "../../proto/gen/clusterduck/v1/enroll_pb.js";
import { joinedFile, joiningMemberOf } from "../members/joining/join-tier.js";
import type { TierFile } from "../members/tier-file.js";
import type { Issuer } from "./certificates.js";

/** A coordinator's address, and the certificate (PEM) of the pinned CA that must have issued its certificate. */
export type EnrollTarget = { readonly address: string; readonly caPem: string };

const FIRST_CONTACT_TIMEOUT_MS = 10_000;
const ENROLL_TIMEOUT_MS = 30_000;
/** Long enough for a leader election. */
const RETRY_AFTER_MS = [1_000, 2_000, 4_000] as const;
const TRANSIENT_CODES: ReadonlySet<ErrorCode> = new Set([
  "UNREACHABLE",
  "TIMED_OUT",
  "NOT_LEADER",
  "OVERLOADED",
  "OUTCOME_UNKNOWN",
  "STOPPING",
]);

/** Coordinators return these before they commit anything. CONFLICT and DISK_FULL can also come after the commit. */
const REFUSAL_CODES: ReadonlySet<ErrorCode> = new Set(["NOT_ADMITTED", "INVALID_ARGUMENT", "CONFIG_INVALID"]);

/** The coordinators have certainly not admitted this host. After any other error, the token may be used up. */
export class EnrollRefusal extends ClusterduckError {}

/**
 * Turns a definite refusal into an `EnrollRefusal`. Only the first attempt (0) qualifies, because an earlier attempt
 * may have been committed although its response was lost.
 */
export function classifyFailure(thrown: unknown, attempt: number): unknown {
  if (attempt > 0 || !(thrown instanceof ClusterduckError) || !REFUSAL_CODES.has(thrown.code)) return thrown;
  const { code, message, hint } = thrown;
  return new EnrollRefusal(code, message, { cause: thrown, hint });
}

function isTransient(thrown: unknown): boolean {
  return thrown instanceof ClusterduckError && TRANSIENT_CODES.has(thrown.code);
}

/** Finds the first coordinator that has the pinned CA. Sends no secret. Throws the first error if all fail. */
export async function findTarget(addresses: readonly string[], fingerprint: string): Promise<EnrollTarget> {
  const problems: unknown[] = [];
  for (const address of addresses) {
    const client = createGrpcClient(EnrollService, address, {
      authority: null,
      messageBytesMax: UNVERIFIED_BYTES_MAX,
    });
    try {
      const { authorities } = await client.call.getAuthorities({}, { timeoutMs: FIRST_CONTACT_TIMEOUT_MS });
      const caPem = pinnedAuthority(address, authorities, fingerprint).x509.toString();
      // During a CA replacement, a coordinator may trust the pinned CA but have a certificate from the other.
      const verified = createGrpcClient(EnrollService, address, { authority: caPem });
      await verified.call
        .getAuthorities({}, { timeoutMs: FIRST_CONTACT_TIMEOUT_MS })
        .finally(() => verified.close());
      return { address, caPem };
    } catch (thrown) {
      problems.push(addJoinHint(explainPinnedFailure(thrown, address), address));
    } finally {
      client.close();
    }
  }
  throw problems[0];
}

function addJoinHint(thrown: unknown, address: string): unknown {
  if (!(thrown instanceof ClusterduckError)) return thrown;
  if (thrown.cause instanceof ClusterduckError && isUnimplemented(thrown.cause)) {
    return new ClusterduckError(
      "INVALID_ARGUMENT",
      `Cannot join through ${address}: it is not the Raft port of a coordinator that has ca_key set`,
      {
        cause: thrown,
        hint: "Use the address that `duckctl coordinators add ID` prints. If the coordinators were set up manually, write this host's configuration first, and pass it with -c",
      },
    );
  }
  if (!isTransient(thrown) || thrown.hint !== undefined) return thrown;
  const hint = "Check the address, that the coordinator is running, and that no firewall blocks the port";
  return new ClusterduckError(thrown.code, thrown.message, { cause: thrown, hint });
}

export type EnrollRequest = {
  readonly token: string;
  /** This host's tier.json. It is already on disk, so that a repeated request has the same disk ID. */
  readonly file: TierFile;
  readonly raftAddress: string;
  readonly clock: Clock;
};

/** Uses up the token to join and get the CA key. @throws ClusterduckError with the coordinators' reason. */
export async function enroll(
  { address, caPem }: EnrollTarget,
  { token, file, raftAddress, clock }: EnrollRequest,
): Promise<{ readonly joined: TierFile; readonly issuer: Issuer }> {
  const member = joiningMemberOf(file, { address: raftAddress, version: VERSION });
  for (let attempt = 0; ; attempt++) {
    const client = createGrpcClient(EnrollService, address, { authority: caPem });
    try {
      const { joined, tier, authorities, authorityKey, now } = await client.call.enroll(
        { token, member },
        { timeoutMs: ENROLL_TIMEOUT_MS },
      );
      if (joined === undefined || now === undefined)
        throw new ClusterduckError("OUTCOME_UNKNOWN", `The response from ${address} is incomplete`);
      return {
        joined: joinedFile(file, joined),
        issuer: { tier, ca: { cert: authorities, key: authorityKey }, wallMs: timestampMs(now) },
      };
    } catch (thrown) {
      const waitMs = RETRY_AFTER_MS[attempt];
      if (waitMs === undefined || !isTransient(thrown)) throw classifyFailure(thrown, attempt);
      await clock.sleep(waitMs);
    } finally {
      client.close();
    }
  }
}
