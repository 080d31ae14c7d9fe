/**
 * Many subscribers that read and discard a coordinator's events. They represent other hosts, so they run at the lowest
 * priority. Usage (with an IPC channel): node page-readers.mjs HOST:PORT TOKEN COUNT. Sends the number of disconnected
 * subscribers once all have subscribed, and in reply to every message.
 */
import { once } from "node:events";
import { connect } from "node:net";
import { constants, setPriority } from "node:os";

setPriority(constants.priority.PRIORITY_LOW);
const [address, token, count] = process.argv.slice(2);
const { hostname, port } = new URL(`http://${address}`);
let lost = 0;
for (let at = 0; at < Number(count); at++) {
  const socket = connect(Number(port), hostname);
  await once(socket, "connect");
  socket.on("error", () => undefined);
  socket.once("close", () => lost++);
  socket.write(`GET /api/v1/events HTTP/1.1\r\nHost: ${address}\r\nAuthorization: Bearer ${token}\r\n\r\n`);
  socket.resume();
}
process.on("message", () => process.send(lost));
process.send(lost);
process.on("disconnect", () => process.exit(0));
