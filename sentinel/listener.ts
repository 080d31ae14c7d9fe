import { readFile } from "node:fs/promises";
import { createServer } from "node:net";
import type { Server, Socket } from "node:net";
import { createServer as createTlsServer } from "node:tls";

import type { Clock } from "../common/async/clock.js";
import type { SentinelConfig } from "../common/config/model.js";
import { ClusterduckError, messageOf } from "../common/errors.js";

/** Whoever renews certificates every few weeks need tell nobody. Milliseconds. */
const LOOK_EVERY_MS = 60_000;
/** A caller that takes longer to shake hands, milliseconds, is gone or means no good. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/**
 * A server for plain connections, or for TLS from the first byte, as Redis has it. It follows the files of its certificate.
 * @throws ClusterduckError CONFIG_UNREADABLE, CONFIG_INVALID
 */
export async function createListener(
  tls: SentinelConfig["tls"],
  clock: Pick<Clock, "after">,
  onSocket: (socket: Socket) => void,
): Promise<{ readonly server: Server; readonly stop: () => void }> {
  if (tls === null) return { server: createServer(onSocket), stop: () => undefined };
  const certificate = await read(tls);
  let server: ReturnType<typeof createTlsServer>;
  try {
    server = createTlsServer({ ...certificate, handshakeTimeout: HANDSHAKE_TIMEOUT_MS }, onSocket);
  } catch (cause) {
    throw new ClusterduckError("CONFIG_INVALID", `Cannot use sentinel.tls: ${messageOf(cause)}`, {
      cause,
      hint: "Set cert to a PEM file with the full certificate chain, and key to its private key",
    });
  }
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  let cancel: () => void;
  const look = (): void => {
    cancel = clock.after(LOOK_EVERY_MS, () => {
      // Two files may not fit for a moment while they are replaced: those from before go on.
      read(tls)
        .then((next) => server.setSecureContext(next))
        .catch(() => undefined);
      look();
    });
  };
  look();
  return { server, stop: () => cancel() };
}

async function read({ cert, key }: NonNullable<SentinelConfig["tls"]>) {
  try {
    return { cert: await readFile(cert), key: await readFile(key), minVersion: "TLSv1.2" } as const;
  } catch (cause) {
    throw new ClusterduckError("CONFIG_UNREADABLE", `Cannot use sentinel.tls: ${messageOf(cause)}`, {
      cause,
      hint: "Check that the file exists, and that the user that runs clusterduck can read it",
    });
  }
}
