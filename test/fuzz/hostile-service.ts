/** A faulty service for health checks to probe. Its responses are corrupted, fragmented or dropped. */
import { createServer, connect } from "node:net";
import type { Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { TLSSocket, createServer as createTlsServer } from "node:tls";
import type { TlsOptions } from "node:tls";
import type { TestContext } from "node:test";
import { listenForTest } from "../support/listening.js";
import type { Chance } from "./chance.js";
import { mangled } from "./mangle.js";

const FLOOD = Buffer.alloc(64 * 1024, "a1\n");
/** Enough chunks to exceed the read limit of every check. */
const FLOOD_PIECES = 40;

/**
 * Starts a corrupting proxy in front of the healthy server on `port`, and returns the proxy's port. With `tls`, the
 * proxy terminates TLS, so the corrupted bytes are inside a valid TLS session.
 */
export async function startHostileService(
  t: Pick<TestContext, "after">,
  port: number,
  chance: Chance,
  tls: TlsOptions | null = null,
): Promise<number> {
  const seen: Buffer[] = [];
  const serve = (client: Socket): void => {
    const server = connect(port, "127.0.0.1");
    const end = (): void => {
      client.destroy();
      server.destroy();
    };
    client.on("error", end).on("close", end).pipe(server);
    server.on("error", end).on("close", () => client.end());
    // Some connections pass the first responses unchanged, so that later protocol steps are fuzzed too.
    let intactResponses = chance.oneIn(2) ? chance.size(20) : 0;
    server.on("data", (response: Buffer) => {
      if (intactResponses-- > 0) return void client.write(response);
      if (seen.length < 50) seen.push(response);
      void sendCorrupted(client, response, chance, seen);
    });
  };
  const server = tls === null ? createServer(serve) : createTlsServer(tls, serve);
  server.on("tlsClientError", () => undefined);
  const { address } = await listenForTest(t, server);
  if (address.kind !== "tcp") throw new Error("it has no port");
  return address.port;
}

async function sendCorrupted(
  client: Socket,
  response: Buffer,
  chance: Chance,
  seen: readonly Buffer[],
): Promise<void> {
  // Node 20 never closes a socket that is reset after it has ended, and the process then hangs.
  if (client.destroyed || client.writableEnded) return;
  switch (chance.below(12)) {
    case 0:
      return void client.destroy();
    case 1:
      return void (client instanceof TLSSocket ? client.destroy() : client.resetAndDestroy());
    case 2:
      return;
    case 3:
      if (!chance.oneIn(10)) return void client.write(response);
      for (let at = 0; at < FLOOD_PIECES && !client.destroyed; at++) if (!client.write(FLOOD)) await delay(2);
      return;
    case 4:
      // Replay the response to another request.
      return void client.write(chance.pick(seen));
    case 5: {
      const corrupted = mangled(response, chance, seen);
      for (const byte of corrupted.subarray(0, 30)) {
        if (client.destroyed) return;
        client.write(Buffer.of(byte));
        await delay(1);
      }
      return void client.write(corrupted.subarray(30));
    }
    default:
      return void client.write(mangled(response, chance, seen));
  }
}
