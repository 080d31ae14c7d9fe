import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Random } from "../../common/async/random.js";
import { isOwnMade } from "../../common/tls/certificate.js";
import type { Certificate } from "../../common/tls/certificate.js";
import type { TlsSource } from "../../common/tls/source.js";
import { AgentJoinService } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { makeOwnCertificate, writeAuthorities, writeOwnCertificate } from "./own-certificate.js";

export type StayKnownOptions = {
  readonly tls: TlsSource;
  readonly coordinators: () => readonly string[];
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly signal: AbortSignal;
};

/** On average. Thousands of agents that have joined together must not ask together. Milliseconds. */
const ASK_EVERY_MS = 3_600_000;
const TRY_AGAIN_MS = 600_000;
const CALL_TIMEOUT_MS = 10_000;

/**
 * Keeps an agent that has joined known to its tier: half-way to the end of its certificate it makes the next one, and now and
 * then it asks whom to trust, so that an authority can be replaced without a visit to every host. Never rejects. Does nothing
 * for a certificate that an authority has signed.
 */
export async function stayKnown(options: StayKnownOptions): Promise<void> {
  const { tls, clock, random, logger, signal } = options;
  if (!isOwnMade(tls.material.own) || tls.config.cert !== tls.config.key) return;
  let waitMs = isHalfOver(tls.material.own, tls.wallMs()) ? 0 : 2 * ASK_EVERY_MS * random();
  while (!signal.aborted) {
    await clock.sleep(waitMs, signal);
    if (signal.aborted) return;
    try {
      await renew(options);
      waitMs = 2 * ASK_EVERY_MS * random();
    } catch (error) {
      if (signal.aborted) return;
      logger.warn("tls.renewal_failed", { error });
      waitMs = TRY_AGAIN_MS * (1 + random());
    }
  }
}

export function isHalfOver({ notBeforeMs, notAfterMs }: Certificate, wallMs: number): boolean {
  return wallMs > (notBeforeMs + notAfterMs) / 2;
}

/** @throws ClusterduckError when no coordinator has answered, or one refuses. */
async function renew({ tls, coordinators, signal }: StayKnownOptions): Promise<void> {
  const { own, identity } = tls.material;
  const next = isHalfOver(own, tls.wallMs()) ? await makeOwnCertificate(identity, tls.wallMs()) : null;
  let authorities = "";
  let problem: unknown = new ClusterduckError("UNREACHABLE", "No coordinator address is known");
  // Each is asked, so that none refuses the new certificate because it has not heard of it yet.
  for (const address of coordinators()) {
    const client = createGrpcClient(AgentJoinService, address, { tls });
    try {
      const request = { certificate: next?.cert ?? "" };
      ({ authorities } = await client.call.renewAgent(request, { signal, timeoutMs: CALL_TIMEOUT_MS }));
      if (next === null) break;
    } catch (thrown) {
      problem = thrown;
    } finally {
      client.close();
    }
  }
  if (authorities === "") throw problem;
  await writeAuthorities(tls.config.ca, authorities);
  if (next !== null) await writeOwnCertificate(tls.config.cert, next);
  await tls.reload();
}
