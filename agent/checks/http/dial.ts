import { connect as connectPlain } from "node:net";
import type { Socket } from "node:net";
import { checkServerIdentity, connect as connectTls } from "node:tls";
import type { TlsOption } from "../../../common/config/checks/common-options.js";
import { connectOptionsOf, type Address } from "../../../common/model/address.js";
import { sendProxyHeader, tlsEndpointOf, type ProxyProtocol } from "../../../common/net/proxy-header.js";
import { sharedReads } from "../../../common/net/shared-reads.js";
import { certificateExpiryMs, loadClientTls } from "../../../common/tls/client-options.js";
import { closedError } from "../socket-errors.js";
import { sniOf } from "./target.js";
import type { HttpTarget } from "./target.js";

export type DialOptions = {
  readonly address: Address;
  /** Provides the name for SNI and certificate verification. */
  readonly target: HttpTarget;
  readonly tls: TlsOption | undefined;
  readonly proxyProtocol?: ProxyProtocol | false | undefined;
  /** Protocols offered by ALPN, in order of preference. */
  readonly alpn: readonly string[];
  /** Called when the TLS handshake starts. An overloaded server gets this far, unlike one that is unreachable. */
  readonly onHandshake?: () => void;
};

export type DialResult = {
  readonly socket: Socket;
  /** Expiry of the server's certificate in Unix milliseconds. Null without TLS. */
  readonly certificateEndMs: number | null;
};

/**
 * Connects to the node, with TLS if the target uses it. TLS files are read for each connection and sessions are never
 * resumed, so that a replaced certificate is noticed. For `onBytes`, see `ConnectionOptions.dial`.
 * @throws the socket's error, the signal's reason, or ClusterduckError CONFIG_UNREADABLE.
 */
export async function dial(
  options: DialOptions,
  signal: AbortSignal,
  onBytes: ((bytes: Buffer) => void) | null = null,
): Promise<DialResult> {
  const { address, target, proxyProtocol } = options;
  const endpoint = connectOptionsOf(address);
  if (!target.isTls) {
    const socket = connectPlain(onBytes === null ? endpoint : { onread: sharedReads(onBytes), ...endpoint });
    sendProxyHeader(socket, proxyProtocol).setNoDelay(true);
    await waitForConnect(socket, "connect", signal);
    return { socket, certificateEndMs: null };
  }
  const material = await loadClientTls(options.tls ?? true, address);
  signal.throwIfAborted();
  const socket = connectTls({
    ...tlsEndpointOf(address, proxyProtocol),
    ...material,
    // Overrides the name in `material`, which is that of the address. An empty string disables SNI.
    servername: sniOf(target) ?? "",
    checkServerIdentity: (_host, certificate) => checkServerIdentity(target.certificateName, certificate),
    ALPNProtocols: [...options.alpn],
  });
  socket.setNoDelay(true).once("connect", () => options.onHandshake?.());
  if (onBytes !== null) socket.on("data", onBytes);
  await waitForConnect(socket, "secureConnect", signal);
  return { socket, certificateEndMs: certificateExpiryMs(socket.getPeerCertificate()) };
}

function waitForConnect(
  socket: Socket,
  event: "connect" | "secureConnect",
  signal: AbortSignal,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const settle = (error: unknown) => {
      signal.removeEventListener("abort", onAbort);
      socket.off(event, onReady).off("error", settle).off("close", onClose);
      if (error === null) return resolve();
      // A late error on the abandoned socket must not crash the process.
      socket.on("error", () => undefined).destroy();
      reject(error instanceof Error ? error : new Error("aborted", { cause: error }));
    };
    const onReady = () => settle(null);
    const onAbort = () => settle(signal.reason);
    const onClose = () => settle(closedError("the connection was closed before it was established"));
    signal.addEventListener("abort", onAbort);
    socket.on(event, onReady).on("error", settle).on("close", onClose);
  });
}
