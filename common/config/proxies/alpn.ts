/** Application protocol negotiation (ALPN) on a frontend. A bind is in HAProxy's syntax for every type of proxy. */
import { CLUSTER_TYPES } from "../cluster-types.js";
import type { ClusterType } from "../schema/cluster.js";
import { isTlsBind } from "./route-table.js";

/** Adds `alpn` to a TLS bind that needs HTTP/2. Strict gRPC clients disconnect unless the handshake selects h2. */
export function withAlpn(bind: string, type: ClusterType): string {
  if (/\s(no-)?alpn(\s|$)|\sproto\s+h1|^quic/.test(bind)) return bind;
  const isOnlyHttp2 = /\sproto\s+h2/.test(bind);
  if (!isOnlyHttp2 && CLUSTER_TYPES[type].protocol !== "grpc") return bind;
  return bind.replace(/\sssl(?=\s|$)/, `$& alpn ${isOnlyHttp2 ? "h2" : "h2,http/1.1"}`);
}

/** The protocols that a TLS bind offers, without names that would need quoting. */
export function alpnOf(bind: string, type: ClusterType): readonly string[] {
  const list = isTlsBind(bind) ? /\salpn\s+["']?([^\s"']+)/.exec(withAlpn(bind, type))?.[1] : undefined;
  return list?.split(",").filter((name) => /^[\w./+-]{1,255}$/.test(name)) ?? [];
}

/** The protocols that each TLS bind of a frontend offers. Null if the binds differ. */
export function sharedAlpnOf(binds: readonly string[], type: ClusterType): readonly string[] | null {
  const [first = [], ...others] = binds.filter(isTlsBind).map((bind) => alpnOf(bind, type));
  return others.every((each) => each.join() === first.join()) ? first : null;
}
