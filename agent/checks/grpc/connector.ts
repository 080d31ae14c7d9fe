import type { ChannelCredentials } from "@grpc/grpc-js";
import { messageOf } from "../../../common/errors.js";
import { sendProxyHeader, type ProxyProtocol } from "../../../common/net/proxy-header.js";

/**
 * Makes a channel send a PROXY header, and puts the code of a failed TLS handshake into its message, which is all that
 * grpc-js reports. The credentials' connector is where grpc-js exposes a new socket, before TLS.
 */
export function adaptConnector(
  credentials: ChannelCredentials,
  header: ProxyProtocol | false | undefined,
): void {
  const create = credentials._createSecureConnector.bind(credentials);
  credentials._createSecureConnector = (...args) => {
    const connector = create(...args);
    const connect = connector.connect.bind(connector);
    connector.connect = (socket) =>
      connect(sendProxyHeader(socket, header)).catch((cause: unknown) => {
        throw cause instanceof Error && "code" in cause
          ? new Error(`TLS handshake failed with ${String(cause.code)}: ${messageOf(cause)}`, { cause })
          : cause;
      });
    return connector;
  };
}
