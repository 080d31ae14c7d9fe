import type { Clock } from "../../common/async/clock.js";
import type { Random } from "../../common/async/random.js";
import type { Logger } from "../../common/logging/logger.js";
import { isSignedBy, parseCertificates, validityAt } from "../../common/tls/certificate.js";
import type { TlsSource } from "../../common/tls/source.js";
import type { CoordinatorTls } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { TrustedAuthorities } from "../join/trusted-authorities.js";

export type FollowTlsOptions = {
  readonly tls: TlsSource;
  readonly trusted: TrustedAuthorities;
  /** Replaces the stream to one coordinator without interruption. */
  readonly reconnect: (address: string) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
};

type FollowedStream = {
  readonly address: string;
  readonly serverFingerprint: () => string;
  readonly ended: AbortSignal;
};

/**
 * Returns the handler for a coordinator's certificates. It adopts the CAs, and replaces a stream that was opened with
 * an older certificate, which would be closed when that expires or its CA is removed.
 */
export function followTls(
  options: FollowTlsOptions,
  stream: FollowedStream,
): (message: CoordinatorTls) => void {
  const { tls, trusted, reconnect, clock, random, logger } = options;
  const { address, ended } = stream;
  const onError = (error: unknown): void =>
    logger.warn("tls.renewal_failed", { coordinator: address, error });
  ended.addEventListener("abort", () => trusted.forget(stream));
  const handle = async ({ authorities, certificate, reconnectWithinMs }: CoordinatorTls): Promise<void> => {
    await trusted.adopt(authorities, stream).catch(onError);
    const [next, ...intermediates] = parseCertificates(certificate, `the certificate of ${address}`);
    if (next.fingerprint === stream.serverFingerprint()) return;
    await clock.sleep(reconnectWithinMs * random(), ended);
    // A working stream is never given up for one that would be refused.
    const isUsable =
      validityAt(next, tls.wallMs()) === "valid" && isSignedBy(next, tls.material.authorities, intermediates);
    if (isUsable && !ended.aborted) reconnect(address);
  };
  return (message) => void handle(message).catch(onError);
}
