import { createSocket } from "node:dgram";
import { once } from "node:events";
import { isIPv6 } from "node:net";
import { ClusterduckError } from "../errors.js";
import { parseAddress } from "../model/address.js";

/** This host's source address on the route to a coordinator. Connecting a UDP socket sends no packet. */
export async function sourceAddressFor(coordinator: string): Promise<string> {
  const address = parseAddress(coordinator);
  if (address.kind === "unix") return "127.0.0.1";
  const socket = createSocket(isIPv6(address.host) ? "udp6" : "udp4");
  try {
    socket.connect(address.port, address.host);
    await once(socket, "connect");
    return socket.address().address;
  } catch (cause) {
    throw new ClusterduckError(
      "UNREACHABLE",
      `Cannot determine this host's address: no route to the coordinator at ${coordinator}`,
      {
        cause,
        hint: "Set the server's address with --host ADDRESS",
      },
    );
  } finally {
    socket.close();
  }
}
