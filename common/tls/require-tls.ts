import { ClusterduckError } from "../errors.js";
import { isLoopbackHost } from "../net/loopback.js";
import type { ListenConfig } from "../config/schema/values.js";

/** Requires TLS on every address except loopback. @throws ClusterduckError LISTEN_FAILED */
export function assertMayListen(listen: ListenConfig, hasTls: boolean): void {
  if (hasTls || isLoopbackHost(listen.host)) return;
  const { host, port } = listen;
  throw new ClusterduckError(
    "LISTEN_FAILED",
    `Cannot listen on ${host.includes(":") ? `[${host}]` : host}:${port}: without TLS, only loopback addresses are allowed`,
    `Set up mTLS with \`duck-coordinator init\` or \`duckctl tls init\`, or listen on 127.0.0.1:${port} or [::1]:${port}`,
  );
}
