import type { BalancerConfig } from "../../../common/config/schema/balancer.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import type { Address } from "../../../common/model/address.js";
import { booleanOf } from "../attribute-values.js";
import { nodeTlsOf } from "../node-tls.js";
import type { CheckedTls, NodeTls } from "../node-tls.js";
import { userLinesOf } from "../user-lines.js";

type TlsContext = {
  readonly balancer: BalancerConfig;
  readonly protocol: Protocol;
  readonly checkedTls: CheckedTls | undefined;
};

/** Completes the server parameters of a node with `ssl`. HAProxy sends neither the node's name nor ALPN by default. */
export function addTlsParameters(
  values: Map<string, string | number | boolean>,
  address: Address,
  context: TlsContext,
): void {
  const tls = nodeTlsOf(Object.fromEntries(values), address, context.checkedTls);
  if (tls === null) return;
  const { defaultsOptions, backendOptions } = context.balancer;
  const inherited = [...defaultsOptions, ...backendOptions]
    .filter((line) => /^\s*default-server\s/.test(line))
    .flatMap((line) => line.split(/\s+/));
  const isUnset = (...names: readonly string[]): boolean =>
    names.every((name) => !values.has(name) && !inherited.includes(name));

  // `addDefaults` adds verification only for the boolean `ssl: true`. Normalize `ssl: yes`, unless the user's lines may
  // set it.
  if (!userMayConfigureVerification(context.balancer)) values.set("ssl", true);
  if (context.protocol === "grpc" && isUnset("alpn", "proto")) values.set("alpn", "h2");
  if (booleanOf(values.get("sni") ?? true) === false) values.set("sni", false);

  const useDefaultName = isUnset("sni") && !inherited.includes("verifyhost") && isSniSafe(tls, context);
  const name = useDefaultName ? tls.name : tls.sni;
  if (name === null) return;
  values.set("sni", `str(${name})`);
  // HAProxy's own check ignores `sni`. With `port` or `addr` it connects to another listener.
  const isChecked = booleanOf(values.get("check") ?? false) === true;
  if (isChecked && isUnset("check-sni", "port", "addr")) values.set("check-sni", name);
}

function userMayConfigureVerification(balancer: BalancerConfig): boolean {
  return balancer.mode !== "file" || userLinesOf(balancer).some((line) => /\b(verify|ca-file)\s/.test(line));
}

/** Whether a default SNI is safe: HAProxy verifies the certificate against it, but accepts any name without one. */
function isSniSafe(tls: NodeTls, { balancer, checkedTls }: TlsContext): boolean {
  // The user's own file may set `sni` on a `default-server` line, so only a name that the checks use may override it.
  const isChecksName = checkedTls !== undefined && tls.name === (checkedTls.serverName ?? tls.host);
  if (balancer.mode !== "file" && !isChecksName) return false;
  if (!tls.isVerified) return true;
  return tls.verifyHost === null ? checkedTls?.isNameVerified === true : tls.name === tls.verifyHost;
}
