/**
 * An HTTP server that responds with its port number and can close its listening socket without exiting.
 * Usage (with an IPC channel): node web-service.mjs PORT. Accepts "refuse" and "listen", and confirms each when done.
 */
import { createServer } from "node:http";

const port = Number(process.argv[2]);
let server = null;

function listen() {
  server = createServer((_request, response) => response.end(String(port)));
  server.listen(port, "127.0.0.1", () => process.send("listening"));
}

function refuse() {
  server.close(() => process.send("refusing"));
  server.closeAllConnections();
}

process.on("message", (command) => (command === "refuse" ? refuse() : listen()));
process.on("disconnect", () => process.exit(0));
listen();
