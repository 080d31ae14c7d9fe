import { readFile } from "node:fs/promises";
import { createServer } from "node:net";
import type { Server, Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";

import type { Clock } from "../../../common/async/clock.js";
import { repeatEvery } from "../../../common/async/repeat.js";
import type { SentinelConfig } from "../../../common/config/schema/modules/sentinel.js";
import { causedBy } from "../../../common/errors.js";

/** How often the certificate files are reloaded, so that a renewal needs no restart. */
const RELOAD_EVERY_MS = 60_000;
const HANDSHAKE_TIMEOUT_MS = 10_000;

/**
 * Creates a TCP server, or a TLS server that reloads its certificate periodically.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID
 */
export async function createListener(
  tls: SentinelConfig["tls"],
  clock: Pick<Clock, "after" | "monotonicMs">,
  onSocket: (socket: Socket) => void,
): Promise<{ readonly server: Server; readonly stop: () => void }> {
  if (tls === null) return { server: createServer(onSocket), stop: () => undefined };
  const certificate = await readCertificate(tls);
  let server: ReturnType<typeof createTlsServer>;
  try {
    server = createTlsServer({ ...certificate, handshakeTimeout: HANDSHAKE_TIMEOUT_MS }, onSocket);
  } catch (cause) {
    const hint = "Set cert to a PEM file with the full certificate chain, and key to its private key";
    throw causedBy(cause, "CONFIG_INVALID", "Cannot use sentinel.tls", hint);
  }
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  const stop = repeatEvery(clock, RELOAD_EVERY_MS, () => {
    // The certificate and key may not match while they are being replaced. The old pair then stays in use.
    readCertificate(tls)
      .then((next) => server.setSecureContext(next))
      .catch(() => undefined);
  });
  return { server, stop };
}

async function readCertificate({ cert, key }: NonNullable<SentinelConfig["tls"]>) {
  try {
    return { cert: await readFile(cert), key: await readFile(key), minVersion: "TLSv1.2" } as const;
  } catch (cause) {
    const hint = "Check that the file exists, and that the user that runs clusterduck can read it";
    throw causedBy(cause, "CONFIG_UNREADABLE", "Cannot use sentinel.tls", hint);
  }
}
