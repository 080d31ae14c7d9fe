/** Warns about health checks that reach a node differently from its traffic, or that make a server block their host. */
import { parseAddress } from "../../model/address.js";
import { commaList } from "../../text/name-list.js";
import { hasFlag } from "../attribute-flags.js";
import type { CheckConfig } from "../checks/index.js";
import type { ReplicatedConfig } from "../model.js";
import { checksForNode, usesTrafficPort } from "../node-checks.js";
import { protocolOf } from "../proxies/protocol.js";
import { trafficProxyProtocolOf } from "../proxies/proxy-protocol.js";
import type { BalancerConfig } from "../schema/balancers/balancer.js";
import type { ClusterConfig } from "../schema/cluster.js";
import type { NodeConfig } from "../schema/node.js";
import { attributeOf } from "./attribute-warnings.js";

type Subject = {
  readonly config: ReplicatedConfig;
  readonly cluster: ClusterConfig;
  /** The load balancers that route to the cluster. */
  readonly balancers: readonly BalancerConfig[];
  readonly node: NodeConfig;
};

const MYSQL_PORT = 3306;
const BLOCKS_HOST = "MySQL and MariaDB block a host after max_connect_errors broken handshakes";

const CHECK_RULES = [
  missingTls,
  extraTls,
  serverName,
  httpVersion,
  checkPort,
  redisProxyHeader,
  mysqlDialogue,
];

export function checkWarnings(config: ReplicatedConfig): readonly string[] {
  return Object.values(config.clusters).flatMap((cluster) => {
    const balancers = Object.values(config.balancers).filter(({ clusters }) =>
      clusters.includes(cluster.name),
    );
    const addressesByWarning = new Map<string, string[]>();
    for (const node of cluster.nodes)
      for (const warning of warningsOf({ config, cluster, balancers, node })) {
        const addresses = addressesByWarning.get(warning) ?? [];
        addressesByWarning.set(warning, addresses);
        addresses.push(node.addr);
      }
    return [...addressesByWarning].map(
      ([warning, addresses]) => `cluster ${cluster.name}: ${commaList(addresses, 1)}: ${warning}`,
    );
  });
}

function warningsOf(subject: Subject): readonly string[] {
  const { cluster, node } = subject;
  const checks = checksForNode(cluster.checks, node.attributes).filter(
    (check) => check.type !== "exec" && check.type !== "module" && usesTrafficPort(check, node.addr),
  );
  return [
    ...checks.flatMap((check) =>
      CHECK_RULES.flatMap((rule) => rule(check, subject) ?? []).map((text) => `check "${check.id}" ${text}`),
    ),
    ...envoyChecksMysql(subject),
  ];
}

function missingTls(check: CheckConfig, { node, cluster }: Subject): string | null {
  if (!hasFlag(node.attributes, "ssl") || usesTls(check)) return null;
  // A check that only connects cannot fail for it, and another check may cover TLS.
  if (check.type === "tcp" && !sendsBytes(check) && cluster.checks.some(usesTls)) return null;
  return 'does not use TLS, but the traffic does (attribute "ssl"); set tls in the check';
}

function extraTls(check: CheckConfig, { node, cluster, balancers }: Subject): string | null {
  if (!usesTls(check) || hasFlag(node.attributes, "ssl")) return null;
  // In TCP mode the clients' own TLS passes through. The user's own file or directives may add TLS.
  const plain = balancers.find(
    (each) =>
      each.mode === "file" &&
      each.type !== "template" &&
      protocolOf(each, cluster.type) !== "tcp" &&
      !/ssl|https:|grpcs:|include/.test(
        [
          each.defaultsOptions,
          each.backendOptions,
          Object.values(each.frontends).map(({ options }) => options),
        ].join(),
      ),
  );
  return plain === undefined
    ? null
    : `uses TLS, but load balancer ${plain.name} does not; set the node attribute "ssl", or remove TLS from the check`;
}

function serverName(check: CheckConfig, { node }: Subject): string | null {
  if (!hasFlag(node.attributes, "ssl") || !usesTls(check)) return null;
  const sni = /^(?:str\(([\w.-]+)\)|([\w-]+\.[a-z\d.-]*[a-z]))$/i.exec(
    String(attributeOf(node.attributes, "sni")),
  );
  const wanted = sni?.[1] ?? sni?.[2] ?? attributeOf(node.attributes, "verifyhost");
  const { tls, url } = check.options as {
    readonly tls?: { readonly server_name?: string };
    readonly url?: string;
  };
  const address = parseAddress(node.addr);
  const urlHost = url !== undefined && URL.canParse(url) ? new URL(url).hostname : undefined;
  const used = tls?.server_name ?? urlHost ?? (address.kind === "tcp" ? address.host : "");
  if (typeof wanted !== "string" || wanted.toLowerCase() === used.toLowerCase()) return null;
  return `does not use the traffic's TLS server name; set tls.server_name: ${wanted} in the check`;
}

function httpVersion({ type, options }: CheckConfig, { node, balancers }: Subject): string | null {
  if (type !== "http" || !balancers.some((each) => each.type === "haproxy")) return null;
  const proto = attributeOf(node.attributes, "proto");
  if (proto === "fcgi") return 'speaks HTTP, but the traffic is FastCGI (attribute "proto"); use type: tcp';
  const isHttp2 = proto === "h2" || attributeOf(node.attributes, "alpn") === "h2";
  const negotiates = options["http_version"] === "auto" && hasFlag(node.attributes, "ssl");
  if (!isHttp2 || options["http_version"] === "2" || negotiates) return null;
  return "uses HTTP/1.1, but the traffic uses HTTP/2; set http_version: 2 in the check";
}

function checkPort({ type, options }: CheckConfig, { node }: Subject): string | null {
  if (type !== "http" || node.attributes["port"] === undefined) return null;
  if ((options["port"] ?? options["port_attribute"]) !== undefined) return null;
  return `ignores the attribute "port", which applies to HAProxy's own check; set port_attribute: port in the check`;
}

function redisProxyHeader({ type, options }: CheckConfig, { config, cluster, node }: Subject): string | null {
  if ((type !== "basic" && type !== "info") || "proxy_protocol" in options) return null;
  const version = trafficProxyProtocolOf(config, cluster.name, node.attributes);
  return version === undefined
    ? null
    : `sends no PROXY protocol header, but the traffic does, and Redis itself rejects it; if a proxy in front of Redis expects it, set proxy_protocol: ${version} in the check`;
}

function mysqlDialogue(check: CheckConfig, { node }: Subject): string | null {
  if (!isMysqlPort(node) || (check.type === "tcp" && !sendsBytes(check) && !usesTls(check))) return null;
  return `sends its own bytes to MySQL's port. ${BLOCKS_HOST}; use type: tcp without send and tls`;
}

/** HAProxy's own check resets its connection before the server accepts it, which does not count. */
function envoyChecksMysql({ node, balancers }: Subject): readonly string[] {
  if (!isMysqlPort(node)) return [];
  return balancers
    .filter(({ type, isCheckedByProxy }) => type === "envoy" && isCheckedByProxy)
    .map(
      ({ name }) =>
        `Envoy's own check in load balancer ${name} only connects. ${BLOCKS_HOST}; remove "check", or set skip_name_resolve on the server`,
    );
}

function isMysqlPort({ addr }: NodeConfig): boolean {
  return addr.endsWith(`:${MYSQL_PORT}`);
}

function usesTls({ options: { url, tls = false } }: CheckConfig): boolean {
  return typeof url === "string" && !url.startsWith("/") ? /^(https|wss):/i.test(url) : tls !== false;
}

function sendsBytes({ options: { send, flow } }: CheckConfig): boolean {
  return (
    send !== undefined ||
    (Array.isArray(flow) && flow.some((step) => Object.hasOwn(Object(step) as object, "send")))
  );
}
