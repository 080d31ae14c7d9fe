import { ClusterduckError } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import { isPastHalfLife } from "../../common/tls/renewal.js";
import type { TlsSource } from "../../common/tls/source.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { makeOwnCertificate, writeOwnCertificate } from "./own-certificate.js";
import { isJoinedTls } from "./trusted-authorities.js";
import type { TrustedAuthorities } from "./trusted-authorities.js";
import type { AgentDeps } from "../dependencies.js";

export type RenewalOptions = Pick<AgentDeps, "clock" | "random" | "logger" | "signal"> & {
  readonly tls: TlsSource;
  readonly trusted: TrustedAuthorities;
  readonly coordinators: () => readonly string[];
};

/** The mean of a random interval, so that agents that joined together do not renew together. */
const REFRESH_EVERY_MS = 3_600_000;
const RETRY_DELAY_MS = 600_000;
const CALL_TIMEOUT_MS = 10_000;

/**
 * Renews a joined agent's certificate after half of its lifetime. Also refreshes the trusted CAs periodically, because
 * older coordinators do not send them on the stream. Does nothing for a CA-signed certificate. Never rejects.
 */
export async function runCertificateRenewal(options: RenewalOptions): Promise<void> {
  const { tls, clock, random, logger, signal } = options;
  if (!isJoinedTls(tls)) return;
  let waitMs = isPastHalfLife(tls.material.own, tls.wallMs()) ? 0 : 2 * REFRESH_EVERY_MS * random();
  while (!signal.aborted) {
    await clock.sleep(waitMs, signal);
    if (signal.aborted) return;
    try {
      await renew(options);
      waitMs = 2 * REFRESH_EVERY_MS * random();
    } catch (error) {
      if (signal.aborted) return;
      logger.warn("tls.renewal_failed", { error });
      waitMs = RETRY_DELAY_MS * (1 + random());
    }
  }
}

/** Refreshes the CAs, and the certificate if it is due. @throws ClusterduckError if no coordinator accepts the call. */
async function renew({ tls, trusted, coordinators, signal }: RenewalOptions): Promise<void> {
  const { own, identity } = tls.material;
  const next = isPastHalfLife(own, tls.wallMs()) ? await makeOwnCertificate(identity, tls.wallMs()) : null;
  let authorities = "";
  let lastError: unknown = new ClusterduckError("UNREACHABLE", "No coordinator address is known");
  // A new certificate goes to every coordinator, so that none rejects it as unknown.
  for (const address of coordinators()) {
    const client = createGrpcClient(AgentJoinService, address, { tls });
    try {
      const request = { certificate: next?.cert ?? "" };
      ({ authorities } = await client.call.renewAgent(request, { signal, timeoutMs: CALL_TIMEOUT_MS }));
      if (next === null) break;
    } catch (thrown) {
      lastError = thrown;
    } finally {
      client.close();
    }
  }
  if (authorities === "") throw lastError;
  await trusted.adopt(authorities);
  if (next !== null) await writeOwnCertificate(tls.config.cert, next);
  await tls.reload();
}
