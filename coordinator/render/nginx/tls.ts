/** TLS from nginx to the nodes. nginx configures it per `proxy_pass`, so one set of settings applies to a whole cluster. */
import { PROXY_RULES } from "../../../common/config/proxies/proxy-rules.js";
import { CERTIFICATE_PATH } from "../../../common/config/proxies/bind.js";
import { tryOr } from "../../../common/errors.js";
import { nginxQuote } from "../../../common/text/nginx-quote.js";
import { routedFrontendsOf } from "../../../common/config/proxies/route-table.js";
import { formatAddress, parseAddress, resolvedAddressOf } from "../../../common/model/address.js";
import type { Address } from "../../../common/model/address.js";
import { counted } from "../../../common/text/plural.js";
import type { Warn } from "../attribute-values.js";
import { frontendOf } from "../balancer-view.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../balancer-view.js";
import { nodeTlsOf } from "../node-tls.js";
import type { NodeTls } from "../node-tls.js";
import { mayContain } from "./lines.js";
import type { Upstream } from "./upstream.js";

export type UpstreamTls = {
  /** For the `server` block. */
  readonly directives: readonly string[];
  /** For the `http` block. */
  readonly map: readonly string[];
};

type TlsNode = { readonly addr: string; readonly target: Address; readonly tls: NodeTls | null };

/** The TLS directives for an upstream. Null if nginx connects in plain text, or if the user's lines configure TLS. */
export function upstreamTlsOf(
  view: BalancerView,
  { name, protocol }: Upstream,
  warnings: string[],
): UpstreamTls | null {
  const index = view.clusters.findIndex((cluster) => cluster.name === name);
  const cluster = view.clusters[index];
  if (cluster?.nodes.some(({ attributes }) => (attributes["ssl"] ?? false) !== false) !== true) return null;
  const warn = (problem: string): void => void warnings.push(`cluster "${name}": ${problem}`);
  const routed = routedFrontendsOf(view.balancer).find(({ routes }) =>
    routes.some((row) => row.cluster === name),
  );
  const options = (frontendOf(view.balancer, name) ?? routed)?.options;
  // In TCP mode, clients may speak TLS with the nodes themselves, and a second layer would break that.
  if (options === undefined || protocol === "tcp" || view.hasLegacySettings) {
    warn(`attribute "ssl" is ${PROXY_RULES.nginx.attributes["ssl"]?.warning}`);
    return null;
  }
  if (mayContain(options, /_pass\s+(https|grpcs):/)) {
    warn('attribute "ssl" is ignored, because the frontend has an "include" or its own TLS location');
    return null;
  }
  const prefix = protocol === "grpc" ? "grpc" : "proxy";
  return majorityTlsOf(cluster, prefix, `$duck_sni_${index}`, !view.hasLegacyAttributes, warn);
}

/** Uses the settings that most nodes have, and warns about the other nodes. In a tie, plain text wins. */
function majorityTlsOf(
  cluster: ClusterSlice,
  prefix: "proxy" | "grpc",
  variable: string,
  mayQuote: boolean,
  warn: Warn,
): UpstreamTls | null {
  const groups = new Map<string, TlsNode[]>([[keyOf(null), []]]);
  for (const node of cluster.nodes.flatMap((each) => tlsNodeOf(each, cluster, mayQuote, warn))) {
    const group = groups.get(keyOf(node.tls)) ?? [];
    groups.set(keyOf(node.tls), group);
    group.push(node);
  }
  const [nodes = [], ...others] = [...groups.values()].sort((a, b) => b.length - a.length);
  const warnAbout = (affected: readonly TlsNode[], problem: string): void => {
    if (affected.length > 0)
      warn(`${problem} (${counted(affected.length, "node")}, such as ${affected[0]?.addr})`);
  };
  warnAbout(
    others.flat(),
    'nginx needs the same "ssl", "verify", "ca_file" and "crt" for all nodes, so values that differ from the majority are ignored',
  );
  const tls = nodes[0]?.tls ?? null;
  if (tls === null) return null;
  if (tls.isVerified)
    warnAbout(
      nodes.filter((node) => nameOf(node) === null),
      'nginx cannot verify a certificate without a host name, so requests fail: set "verifyhost", or "verify: none"',
    );

  const map = nameMapOf(nodes, variable);
  const name = map.length > 0 ? variable : nodes.map(nameOf).find((each) => each !== null);
  const settings = [
    // Before 1.23.4, nginx does not offer TLS 1.3.
    "protocols TLSv1.2 TLSv1.3",
    ...(name === undefined ? [] : ["server_name on", `name ${name}`]),
    // nginx's default depth allows only one intermediate CA.
    ...(tls.isVerified
      ? ["verify on", "verify_depth 10", `trusted_certificate ${nginxQuote(tls.caFile)}`]
      : []),
    ...(tls.certificate === null
      ? []
      : [`certificate ${nginxQuote(tls.certificate)}`, `certificate_key ${nginxQuote(tls.certificate)}`]),
  ];
  return { directives: settings.map((setting) => `${prefix}_ssl_${setting};`), map };
}

function tlsNodeOf(
  node: NodeSlice,
  cluster: ClusterSlice,
  mayQuote: boolean,
  warn: Warn,
): readonly TlsNode[] {
  const address = tryOr<Address | null>(() => parseAddress(node.addr), null);
  // The upstream omits this node and reports it.
  if (address === null) return [];
  const tls = nodeTlsOf(node.attributes, address, cluster.checkedTls);
  const paths = [tls?.caFile, tls?.certificate];
  const isUsable = (path: string): boolean =>
    nginxQuote(path) === path || (mayQuote && CERTIFICATE_PATH.test(path));
  if (paths.every((path) => path == null || isUsable(path)) && tls?.certificate?.includes("$") !== true)
    return [{ addr: node.addr, target: resolvedAddressOf(node, address), tls }];
  warn(
    `TLS attributes of ${node.addr} are ignored: "ca_file" and "crt" must be absolute paths, and nginx reads a "$" in "crt" as a variable`,
  );
  return [];
}

function keyOf(tls: NodeTls | null): string {
  return tls === null ? "" : JSON.stringify([tls.isVerified && tls.caFile, tls.certificate]);
}

/** The node's TLS name. nginx uses one name for both SNI and verification. */
function nameOf({ tls }: TlsNode): string | null {
  return tls?.name ?? null;
}

/**
 * Selects the name by the server that nginx is connecting to, which is the last entry of `$upstream_addr`. `volatile`
 * makes a retry evaluate it again. Empty if all nodes have the same name.
 */
function nameMapOf(nodes: readonly TlsNode[], variable: string): readonly string[] {
  const named = nodes.filter((node) => nameOf(node) !== null);
  if (new Set(named.map(nameOf)).size < 2) return [];
  const entries = named.flatMap((node) => {
    const server = formatAddress(node.target).replaceAll(/[^\w:/-]/g, "\\$&");
    return `  "~(^| )${server}$" ${nameOf(node)};`;
  });
  // nginx looks up a name that the checks have not resolved, so its address matches no entry.
  const unresolved = named.find(({ target, tls }) => target.kind === "tcp" && target.host === tls?.host);
  const fallback = unresolved === undefined ? [] : [`  default ${nameOf(unresolved)};`];
  return [`map $upstream_addr ${variable} {`, "  volatile;", ...entries, ...fallback, "}"];
}
