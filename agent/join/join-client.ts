/** The agent's side of joining: exchanges a join token for an accepted certificate. */
import { rename } from "node:fs/promises";
import { jitteredBackoffMs } from "../../common/async/backoff.js";
import type { Clock } from "../../common/async/clock.js";
import type { TlsConfig } from "../../common/config/schema/tls.js";
import { ClusterduckError, hasCode } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { decodeJoinToken } from "../../common/auth/join-token.js";
import { silentLogger } from "../../common/logging/logger.js";
import type { Random } from "../../common/async/random.js";
import type { Certificate } from "../../common/tls/certificate.js";
import { identityUri } from "../../common/tls/identity.js";
import {
  UNVERIFIED_BYTES_MAX,
  explainPinnedFailure,
  pinnedAuthority,
} from "../../common/tls/pinned-authority.js";
import { isPastHalfLife } from "../../common/tls/renewal.js";
import { readTlsOnce } from "../../common/tls/source.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { RenewAgentResponse } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import {
  makeOwnCertificate,
  readOwnCertificate,
  writeAuthorities,
  writeOwnCertificate,
} from "./own-certificate.js";
import type { OwnCertificate } from "./own-certificate.js";

export type AgentJoinOptions = {
  /** Coordinator addresses. One reachable coordinator is enough. */
  readonly addresses: readonly string[];
  readonly agentId: string;
  readonly files: TlsConfig;
  readonly clock: Clock;
  readonly random: Random;
};

const CALL_TIMEOUT_MS = 10_000;
/** Coordinators accept few unknown clients at a time, and a whole fleet may join within a minute. */
const RETRY_BACKOFF = { firstMs: 1_000, maxMs: 8_000, jitter: [0.5, 1.5] } as const;
const ATTEMPTS_MAX = 5;

/** The response of a coordinator that already accepts this agent's certificate, or null. Makes joining idempotent. */
export async function findMembership(options: AgentJoinOptions): Promise<RenewAgentResponse | null> {
  const { addresses, agentId, files, clock } = options;
  const expected = { role: "agent", name: agentId } as const;
  const tls = await readTlsOnce({ config: files, expected, clock, logger: silentLogger }).catch(() => null);
  if (tls === null) return null;
  for (const address of addresses) {
    const client = createGrpcClient(AgentJoinService, address, { tls });
    try {
      return await client.call.renewAgent({}, { timeoutMs: CALL_TIMEOUT_MS });
    } catch {
      // Try the next coordinator. If none accepts the certificate, the agent joins with a token.
    } finally {
      client.close();
    }
  }
  return null;
}

/**
 * Registers a new certificate and saves it with the CA certificates. Returns all coordinator addresses, or null if the
 * agent was already registered.
 * @throws ClusterduckError UNREACHABLE, UNAUTHENTICATED for another installation, or the coordinator's error.
 */
export async function requestAgentJoin(
  options: AgentJoinOptions,
  token: string,
): Promise<readonly string[] | null> {
  const { addresses, clock, random } = options;
  const { coordinatorId } = decodeJoinToken(token);
  if (coordinatorId !== "") {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `The join token is for coordinator "${coordinatorId}", not for an agent`,
      {
        hint: "Create a token for an agent: duckctl agents add",
      },
    );
  }
  for (let attempt = 1; ; attempt++) {
    const errors: unknown[] = [];
    for (const address of addresses) {
      try {
        return await joinAt(address, options, token);
      } catch (thrown) {
        // During a CA replacement, only some coordinators have a certificate from the pinned CA.
        if (!isRetryable(thrown) && !hasCode(thrown, "UNAUTHENTICATED")) throw thrown;
        errors.push(thrown);
      }
    }
    if (attempt === ATTEMPTS_MAX || !errors.some(isRetryable))
      throw errors.find((each) => !isRetryable(each)) ?? errors.at(-1);
    await clock.sleep(jitteredBackoffMs(RETRY_BACKOFF, attempt, random));
  }
}

function isRetryable(thrown: unknown): boolean {
  const { code } = thrown as { readonly code?: string };
  return code === "UNREACHABLE" || code === "TIMED_OUT" || code === "OVERLOADED" || code === "NOT_LEADER";
}

async function joinAt(
  address: string,
  options: AgentJoinOptions,
  token: string,
): Promise<readonly string[] | null> {
  const { agentId, files } = options;
  const { tier, trusted } = await fetchPinnedCa(address, decodeJoinToken(token).authority);
  const ca = trusted.x509.toString();
  // An agent that missed a CA replacement is still registered, and needs only the new CA.
  const membership = await findMembership({ ...options, addresses: [address], files: { ...files, ca } });
  if (membership !== null) {
    await writeAuthorities(files.ca, membership.authorities);
    return null;
  }
  const own = await ensurePendingCertificate(options, tier);
  const client = createGrpcClient(AgentJoinService, address, { authority: ca });
  try {
    const request = { token, agentId, certificate: own.cert };
    const joined = await client.call.joinAgent(request, { timeoutMs: CALL_TIMEOUT_MS });
    await writeAuthorities(files.ca, joined.authorities);
    await rename(pendingFile(files), files.cert);
    return joined.addresses;
  } catch (thrown) {
    throw explainPinnedFailure(thrown, address);
  } finally {
    client.close();
  }
}

/**
 * The first contact is unauthenticated, so it sends no secret. The peer must present the CA that the token pins, and
 * the next connection verifies the peer against that CA.
 */
async function fetchPinnedCa(
  address: string,
  caFingerprint: string,
): Promise<{ readonly tier: string; readonly trusted: Certificate }> {
  const client = createGrpcClient(AgentJoinService, address, {
    authority: null,
    messageBytesMax: UNVERIFIED_BYTES_MAX,
  });
  try {
    const { tier, authorities } = await client.call.getTier({}, { timeoutMs: CALL_TIMEOUT_MS });
    return { tier, trusted: pinnedAuthority(address, authorities, caFingerprint) };
  } finally {
    client.close();
  }
}

/** Saved before the request, so that a retry after a lost response uses the same certificate and keeps the name. */
export async function ensurePendingCertificate(
  options: Pick<AgentJoinOptions, "agentId" | "files" | "clock">,
  tier: string,
): Promise<OwnCertificate> {
  const { agentId, files, clock } = options;
  const file = pendingFile(files);
  const identity = { role: "agent", name: agentId, cluster: tier } as const;
  const saved = await readOwnCertificate(file).catch(() => null);
  const isUsable =
    saved?.certificate.uris[0] === identityUri(identity) &&
    !isPastHalfLife(saved.certificate, clock.wallMs());
  if (saved !== null && isUsable) return saved;
  const created = await makeOwnCertificate(identity, clock.wallMs());
  await writeOwnCertificate(file, created);
  return created;
}

export function pendingFile({ cert }: TlsConfig): string {
  return `${cert}.joining`;
}
