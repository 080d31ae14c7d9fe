import { hasFlag } from "../../../common/config/attribute-flags.js";
import { serverDefaultOf } from "../../../common/config/proxies/lines/haproxy-directives.js";
import type { Directive } from "../../../common/config/proxies/lines/haproxy-directives.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import type { Address } from "../../../common/model/address.js";
import type { NodeAttributes } from "../../../common/model/node.js";
import type { NodeSlice } from "../balancer-view.js";
import { nodeTlsOf } from "../node-tls.js";
import { checkPortOf } from "../proxy-check.js";
import type { CheckedCopy } from "./checked-copy.js";

/**
 * The server parameters that say how a check connects. Without `port`, HAProxy uses the TLS and the PROXY header of the
 * server's traffic. With it, HAProxy uses neither, even if it is the same port.
 */
export function checkParameters(
  probe: CheckedCopy["probe"],
  { attributes }: NodeSlice,
  address: Address,
  { protocol, inherited }: { readonly protocol: Protocol; readonly inherited: readonly Directive[] },
): NodeAttributes {
  const trafficPort = address.kind === "tcp" ? address.port : null;
  if (probe === "custom") return {};
  // Only a connection without a handshake is reset before the server sees it.
  if (probe === "connect") return trafficPort === null ? {} : { port: trafficPort };

  const { tls, isHttp2, proxyProtocol } = probe;
  const port = checkPortOf(probe, attributes);
  const isOtherPort = port !== null && trafficPort !== null && port !== trafficPort;
  const isTrafficTls =
    "ssl" in attributes ? hasFlag(attributes, "ssl") : serverDefaultOf(inherited, "ssl")?.[0] === "ssl";
  const followsTls = isTrafficTls && !isOtherPort && !("port" in attributes || "addr" in attributes);
  const serverName = tls?.serverName ?? nodeTlsOf({ ssl: true }, address, undefined)?.host;
  return {
    ...(isOtherPort && { port }),
    ...((proxyProtocol === "v1" || proxyProtocol === "v2") && { "check-send-proxy": true }),
    ...(tls !== null && !followsTls && { "check-ssl": true, ...(serverName && { "check-sni": serverName }) }),
    // The check sends no secret, and its CA file may not be on the proxy's host. `verify` would also apply to TLS traffic.
    ...(tls !== null && !isTrafficTls && { verify: "none" }),
    ...(tls !== null || followsTls
      ? { "check-alpn": isHttp2 ? "h2" : "http/1.1" }
      : (isHttp2 || protocol === "grpc") && { "check-proto": isHttp2 ? "h2" : "h1" }),
  };
}
