/**
 * The least time in which Node.js connects a fleet: bare servers start, and each client makes one mutual TLS handshake
 * and then exchanges heartbeats on one HTTP/2 stream. There is no state, no gRPC and no failed attempt.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:http2";
import type { ClientHttp2Session } from "node:http2";
import type { AddressInfo } from "node:net";
import type { SecureContext, SecureContextOptions } from "node:tls";

import { HANDSHAKES_MAX } from "./fleet-agent.js";

type FloorOptions = {
  readonly servers: number;
  readonly serverTls: SecureContextOptions;
  readonly clients: readonly SecureContext[];
  readonly heartbeatMs: number;
};

export async function connectBareFleetMs({
  servers,
  serverTls,
  clients,
  heartbeatMs,
}: FloorOptions): Promise<number> {
  const beganMs = performance.now();
  const children = Array.from({ length: servers }, () =>
    fork(new URL("fleet-floor-server.mjs", import.meta.url), { execArgv: [] }),
  );
  const sessions: ClientHttp2Session[] = [];
  const waiting = clients.values();
  const connectInTurn = async (port: number): Promise<void> => {
    for (const secureContext of waiting) {
      // Like the emulated agents, the clients do not verify the server.
      const session = connect(`https://127.0.0.1:${port}`, { secureContext, rejectUnauthorized: false });
      sessions.push(session.on("error", () => undefined));
      const stream = session.request({ ":method": "POST" }).on("error", () => undefined);
      stream.write("hello");
      await once(stream, "data");
      const timer = setInterval(() => stream.write("heartbeat"), heartbeatMs);
      stream.once("close", () => clearInterval(timer));
    }
  };
  try {
    await Promise.all(
      children.map(async (child) => {
        child.send(serverTls);
        const [{ port }] = (await once(child, "message")) as [AddressInfo];
        await Promise.all(Array.from({ length: HANDSHAKES_MAX / servers }, () => connectInTurn(port)));
      }),
    );
    return performance.now() - beganMs;
  } finally {
    for (const session of sessions) session.destroy();
    await Promise.all(children.filter((child) => child.kill("SIGKILL")).map((child) => once(child, "exit")));
  }
}
