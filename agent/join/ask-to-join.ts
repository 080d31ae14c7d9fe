import { rename } from "node:fs/promises";
import { jitteredBackoffMs } from "../../common/async/backoff.js";
import type { Clock } from "../../common/async/clock.js";
import type { TlsConfig } from "../../common/config/model.js";
import { ClusterduckError } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { decodeJoinToken } from "../../common/auth/join-token.js";
import { silentLogger } from "../../common/logging/logger.js";
import type { Random } from "../../common/async/random.js";
import type { Certificate } from "../../common/tls/certificate.js";
import { identityUri } from "../../common/tls/identity.js";
import { STRANGERS_BYTES_MAX, pinnedAuthority } from "../../common/tls/pinned-authority.js";
import { readTlsOnce } from "../../common/tls/source.js";
import type { TlsSource } from "../../common/tls/source.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import {
  makeOwnCertificate,
  readOwnCertificate,
  writeAuthorities,
  writeOwnCertificate,
} from "./own-certificate.js";
import type { OwnCertificate } from "./own-certificate.js";
import { isHalfOver } from "./stay-known.js";

export type AskOptions = {
  /** Of coordinators; one suffices. */
  readonly addresses: readonly string[];
  readonly agentId: string;
  /** Where its certificates lie. */
  readonly files: TlsConfig;
  readonly clock: Clock;
  readonly random: Random;
};

const CALL_TIMEOUT_MS = 10_000;
/** Coordinators accept few unknown clients at a time, and a whole fleet may join within a minute. */
const RETRY_BACKOFF = { firstMs: 1_000, maxMs: 8_000, jitter: [0.5, 1.5] } as const;
const ATTEMPTS_MAX = 5;

/** Whether the tier knows this agent already, so that to join once more changes nothing. */
export async function hasJoined({ addresses, agentId, files, clock }: AskOptions): Promise<boolean> {
  const expected = { role: "agent", name: agentId } as const;
  let tls: TlsSource;
  try {
    tls = await readTlsOnce({ config: files, expected, clock, logger: silentLogger });
  } catch {
    return false;
  }
  for (const address of addresses) {
    const client = createGrpcClient(AgentJoinService, address, { tls });
    try {
      await client.call.renewAgent({}, { timeoutMs: CALL_TIMEOUT_MS });
      return true;
    } catch {
      // Another one may know it. If none does, a token helps.
    } finally {
      client.close();
    }
  }
  return false;
}

/**
 * Has a tier know this agent by a certificate that it makes for that, and keeps both.
 * @returns Where all coordinators are.
 * @throws ClusterduckError UNREACHABLE, UNAUTHENTICATED for a coordinator of another tier, or with the tier's reason.
 */
export async function askToJoin(options: AskOptions, token: string): Promise<readonly string[]> {
  const { addresses, clock, random } = options;
  const { authority, coordinatorId } = decodeJoinToken(token);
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
    let problem: unknown = null;
    for (const address of addresses) {
      try {
        return await joinAt(address, { ...options, token, authority });
      } catch (thrown) {
        if (!mayHelpToWait(thrown)) throw thrown;
        problem = thrown;
      }
    }
    if (attempt === ATTEMPTS_MAX) throw problem;
    await clock.sleep(jitteredBackoffMs(RETRY_BACKOFF, attempt, random));
  }
}

function mayHelpToWait(thrown: unknown): boolean {
  const { code } = thrown as { readonly code?: string };
  return code === "UNREACHABLE" || code === "TIMED_OUT" || code === "OVERLOADED" || code === "NOT_LEADER";
}

/** @param authority Fingerprint of whom the token trusts. */
async function joinAt(
  address: string,
  {
    agentId,
    files,
    clock,
    token,
    authority,
  }: AskOptions & { readonly token: string; readonly authority: string },
): Promise<readonly string[]> {
  const { tier, trusted } = await meet(address, authority);
  const own = await pendingCertificate({ agentId, tier, files, clock });
  const client = createGrpcClient(AgentJoinService, address, { authority: trusted.x509.toString() });
  try {
    const request = { token, agentId, certificate: own.cert };
    const joined = await client.call.joinAgent(request, { timeoutMs: CALL_TIMEOUT_MS });
    await writeAuthorities(files.ca, joined.authorities);
    await rename(pendingFile(files), files.cert);
    return joined.addresses;
  } finally {
    client.close();
  }
}

/**
 * The first contact. What answers is not trusted and not told anything; it only has to name the authority that the token
 * means, and nobody else can show a certificate of that one afterwards.
 */
async function meet(
  address: string,
  authority: string,
): Promise<{ readonly tier: string; readonly trusted: Certificate }> {
  const client = createGrpcClient(AgentJoinService, address, {
    authority: null,
    messageBytesMax: STRANGERS_BYTES_MAX,
  });
  try {
    const { tier, authorities } = await client.call.getTier({}, { timeoutMs: CALL_TIMEOUT_MS });
    return { tier, trusted: pinnedAuthority(address, authorities, authority) };
  } finally {
    client.close();
  }
}

/**
 * Kept before anybody is asked: should the answer get lost, this host asks again with the same one, and has the name still.
 */
async function pendingCertificate({
  agentId,
  tier,
  files,
  clock,
}: Pick<AskOptions, "agentId" | "files" | "clock"> & { readonly tier: string }): Promise<OwnCertificate> {
  const file = pendingFile(files);
  const identity = { role: "agent", name: agentId, cluster: tier } as const;
  const kept = await readOwnCertificate(file);
  const isUsable =
    kept?.certificate.uris[0] === identityUri(identity) && !isHalfOver(kept.certificate, clock.wallMs());
  if (kept !== null && isUsable) return kept;
  const made = await makeOwnCertificate(identity, clock.wallMs());
  await writeOwnCertificate(file, made);
  return made;
}

function pendingFile({ cert }: TlsConfig): string {
  return `${cert}.joining`;
}
