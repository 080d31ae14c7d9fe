import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

/** The range is below the ephemeral ports that the system uses for outgoing connections (Linux: 32768 and up). */
const LOWEST = 20_000;
const HIGHEST = 31_999;

/** Reserves one TCP port on 127.0.0.1: see `freePorts`. */
export async function freePort(): Promise<number> {
  const [port = 0] = await freePorts(1);
  return port;
}

/**
 * Reserves free TCP ports on 127.0.0.1 and returns them in ascending order. Until this process exits, no caller in any
 * test process gets them again and no outgoing connection uses them, so a program may bind them late or repeatedly.
 */
export async function freePorts(count: number): Promise<readonly number[]> {
  const ports: number[] = [];
  while (ports.length < count) {
    const port = LOWEST + Math.floor(Math.random() * (HIGHEST - LOWEST + 1));
    if ((await reserve(port)) && (await canListen(port))) ports.push(port);
  }
  return ports.sort((left, right) => left - right);
}

/** Like `freePort`, but also reserves the next port. */
export async function freePortPair(): Promise<number> {
  for (;;) {
    const port = await freePort();
    if ((await reserve(port + 1)) && (await canListen(port + 1))) return port;
  }
}

/**
 * Binds the UDP port of the same number as a lock on the TCP port. The system grants it to only one process, and
 * releases it however that process exits.
 */
async function reserve(port: number): Promise<boolean> {
  const socket = createSocket("udp4");
  socket.bind({ port, address: "127.0.0.1", exclusive: true });
  try {
    await once(socket, "listening");
  } catch {
    socket.close();
    return false;
  }
  socket.unref();
  return true;
}

/**
 * Finds a port that is free for both TCP and UDP, for a DNS server. It is below the range of `freePorts` and is not
 * reserved.
 */
export async function freeDnsPort(): Promise<number> {
  for (;;) {
    const port = LOWEST / 2 + Math.floor(Math.random() * (LOWEST / 2));
    const socket = createSocket("udp4");
    const isFree = new Promise<boolean>((resolve) => {
      socket.once("error", () => resolve(false));
      socket.bind({ port, address: "127.0.0.1", exclusive: true }, () => resolve(true));
    });
    const isFound = (await isFree) && (await canListen(port));
    socket.close();
    if (isFound) return port;
  }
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
