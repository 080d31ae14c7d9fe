import { once } from "node:events";
import { connect } from "node:tls";
import type { TLSSocket } from "node:tls";
import type { Address } from "../../../common/model/address.js";
import { tlsEndpointOf, type ProxyProtocol } from "../../../common/net/proxy-header.js";
import { certificateExpiryMs } from "../../../common/tls/client-options.js";
import type { ClientTlsOptions } from "../../../common/tls/client-options.js";

/**
 * Reads a certificate's expiry in a handshake of its own. grpc-js hides a certificate that only `skip_verify` accepts.
 * Resolves to Unix milliseconds, or to null if the handshake fails.
 */
export async function peekCertificate(
  address: Address,
  tls: ClientTlsOptions,
  proxyProtocol: ProxyProtocol | false | undefined,
  signal: AbortSignal,
): Promise<number | null> {
  let socket: TLSSocket | undefined;
  try {
    socket = connect({ ...tlsEndpointOf(address, proxyProtocol), ...tls, ALPNProtocols: ["h2"] });
    socket.on("error", () => undefined);
    await once(socket, "secureConnect", { signal });
    return certificateExpiryMs(socket.getPeerCertificate());
  } catch {
    return null;
  } finally {
    socket?.destroy();
  }
}
