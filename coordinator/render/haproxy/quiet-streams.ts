/** Lets gRPC streams and server-sent events be idle as long as WebSockets, unless the user's lines set the timeout. */
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import type { BalancerView } from "../balancer-view.js";

const IDLE_TIMEOUT = "1h";

/** @param side "client" for the lines of a frontend, "server" for those of a backend. */
export function quietStreamLines(
  { balancer, hasLegacyProtocols }: BalancerView,
  side: "client" | "server",
  protocol: Protocol,
  options: readonly string[],
): readonly string[] {
  const timeout = new RegExp(`^\\s*timeout\\s+${side}\\s`);
  const isSet = [...balancer.defaultsOptions, ...options].some((line) => timeout.test(line));
  if (isSet || hasLegacyProtocols || balancer.mode !== "file") return [];
  if (protocol === "grpc") return [`timeout ${side} ${IDLE_TIMEOUT}`];
  const isHttp = protocol === "http" && !options.some((line) => /^\s*mode\s+tcp/.test(line));
  // HAProxy before 2.9 cannot change a timeout once it has seen the response's type.
  return isHttp && side === "server"
    ? [`http-request set-timeout server ${IDLE_TIMEOUT} if { req.fhdr(accept) -i -m sub text/event-stream }`]
    : [];
}
