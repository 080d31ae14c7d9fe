import type { ChannelCredentials } from "@grpc/grpc-js";
import { sendProxyHeader, type ProxyProtocol } from "../../../common/net/proxy-header.js";

/** Makes a channel send a PROXY header. The credentials' connector is where grpc-js exposes a new socket, before TLS. */
export function addProxyHeader(credentials: ChannelCredentials, version: ProxyProtocol): void {
  const create = credentials._createSecureConnector.bind(credentials);
  credentials._createSecureConnector = (...args) => {
    const connector = create(...args);
    const connect = connector.connect.bind(connector);
    connector.connect = (socket) => connect(sendProxyHeader(socket, version));
    return connector;
  };
}
