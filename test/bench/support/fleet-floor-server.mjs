/** The server of fleet-floor.ts: mutual TLS and HTTP/2, with streams that echo their input. */
import { createSecureServer } from "node:http2";

process.once("disconnect", () => process.exit());
process.once("message", (/** @type {import("node:tls").SecureContextOptions} */ tls) => {
  const server = createSecureServer({ ...tls, requestCert: true });
  server.on("stream", (stream) => {
    stream.on("error", () => undefined).respond();
    stream.pipe(stream);
  });
  server.listen(0, "127.0.0.1", () => process.send?.(server.address()));
});
