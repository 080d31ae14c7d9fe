import { randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import type { Socket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

/** The range is below the ephemeral ports that the system uses for outgoing connections (Linux: 32768 and up). */
const LOWEST = 20_000;
const HIGHEST = 31_999;
/** Lower ports include the defaults of clusterduck and the ports in the documentation. */
const LOWEST_DNS = 10_000;

/** Reserves one TCP port on 127.0.0.1: see `freePorts`. */
export async function freePort(): Promise<number> {
  return freePortRange(1);
}

/**
 * Reserves free TCP ports on 127.0.0.1 and returns them in ascending order. Until this process exits, no caller in any
 * test process gets them again and no outgoing connection uses them, so a program may bind them late or repeatedly.
 */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  while (ports.length < count) ports.push(await freePort());
  return ports.sort((left, right) => left - right);
}

/** Like `freePorts`, but the ports are consecutive. Returns the lowest. */
export async function freePortRange(count: number): Promise<number> {
  for (;;) {
    const first = randomInt(LOWEST, HIGHEST - count + 2);
    const locks: Socket[] = [];
    for (let port = first; port < first + count; port++) {
      const lock = await bindUdp(port);
      if (lock === null) break;
      locks.push(lock);
      if (!(await canListen(port))) break;
      if (locks.length === count) return first;
    }
    for (const lock of locks) lock.close();
  }
}

/**
 * Like `freePort`, but the port is free for both TCP and UDP, for a DNS server. The server needs the UDP port itself,
 * so the port is below the usual range, and its lock is a reserved port at a fixed distance.
 */
export async function freeDnsPort(): Promise<number> {
  for (;;) {
    const port = (await freePort()) - (HIGHEST - LOWEST + 1);
    if (port < LOWEST_DNS) continue;
    const probe = await bindUdp(port);
    if (probe === null) continue;
    await new Promise<void>((resolve) => probe.close(resolve));
    if (await canListen(port)) return port;
  }
}

/**
 * Returns null if the port is in use. A bound UDP port is the lock on the TCP port of the same number: the system grants
 * it to only one process, and releases it however that process exits.
 */
async function bindUdp(port: number): Promise<Socket | null> {
  const socket = createSocket("udp4");
  socket.bind({ port, address: "127.0.0.1", exclusive: true });
  try {
    await once(socket, "listening");
  } catch {
    socket.close();
    return null;
  }
  return socket.unref();
}

export async function canListen(port: number): Promise<boolean> {
  const server = createServer();
  const isListening = new Promise<boolean>((resolve) => {
    server.once("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => resolve(true));
  });
  if (!(await isListening)) return false;
  await new Promise<void>((resolve) => server.close(() => resolve()));
  return true;
}
