/**
 * HTTP servers that each record the time between consecutive requests.
 * Usage (with an IPC channel): node timed-service.mjs COUNT. Sends the ports once all are listening. Responds to any
 * message with the gaps since the last message, in milliseconds.
 */
import { once } from "node:events";
import { createServer } from "node:net";

const HTTP_OK = Buffer.from("HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
const gapsMs = [];

const ports = [];
for (let at = 0; at < Number(process.argv[2]); at++) {
  let lastMs = null;
  const server = createServer({ noDelay: true }, (socket) => {
    socket.on("error", () => socket.destroy());
    socket.on("data", () => {
      const nowMs = performance.now();
      if (lastMs !== null) gapsMs.push(nowMs - lastMs);
      lastMs = nowMs;
      socket.write(HTTP_OK);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  ports.push(server.address().port);
}
process.send(ports);
process.on("message", () => process.send(gapsMs.splice(0)));
process.on("disconnect", () => process.exit(0));
