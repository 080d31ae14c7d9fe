/** The DNS server of a test's namespace. It responds to every query that the name does not exist. */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { hostname } from "node:os";
import packet from "dns-packet";

export const RESOLVER_ADDRESS = "127.53.53.53";

const NXDOMAIN = 3;
/** Single labels, and the domains that RFC 6761 and ICANN keep out of the public DNS, and reverse lookups. */
const NOT_PUBLIC = /^[^.]*$|\.(invalid|test|example|localhost|internal|arpa)$/i;

/** @param {(name: string) => void} onPublicName Called once for each name that could belong to a real host. */
export async function startResolver(onPublicName) {
  const seen = new Set([hostname()]);
  const socket = createSocket("udp4", (message, { port, address }) => {
    const { id, questions = [] } = packet.decode(message);
    for (const { name } of questions) {
      if (!NOT_PUBLIC.test(name) && !seen.has(name)) onPublicName(name);
      seen.add(name);
    }
    const flags = packet.RECURSION_DESIRED | packet.RECURSION_AVAILABLE | NXDOMAIN;
    socket.send(packet.encode({ type: "response", id, flags, questions }), port, address);
  });
  await once(socket.bind(53, RESOLVER_ADDRESS), "listening");
}
