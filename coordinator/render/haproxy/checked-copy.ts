/**
 * Lets HAProxy skip servers that fail for it. HAProxy has no panic threshold, so a wrong check would empty a backend. Its
 * checks therefore run in a copy of the backend, which gets the traffic only while some servers pass them and others do not.
 */
import {
  sectionDirectives,
  serverDefaultOf,
  settingOf,
} from "../../../common/config/proxies/lines/haproxy-directives.js";
import type { Directive } from "../../../common/config/proxies/lines/haproxy-directives.js";
import { CHECK_ONLY } from "../../../common/config/proxies/lines/haproxy-keywords.js";
import { recoveryIntervalMs } from "../../../common/config/proxies/lines/may-return.js";
import { protocolOf } from "../../../common/config/proxies/protocol.js";
import { routedClustersOf } from "../../../common/config/proxies/route-table.js";
import { checkedBackendOf } from "../../../common/model/checked-backend.js";
import { haproxyQuote, haproxyRawWords } from "../../../common/text/haproxy-quote.js";
import { booleanOf } from "../attribute-values.js";
import { frontendOf } from "../balancer-view.js";
import type { BalancerView, ClusterSlice, NodeSlice } from "../balancer-view.js";
import { CONFIRM_MS } from "../proxy-check.js";
import type { CheckRequest, ProxyCheck } from "../proxy-check.js";

export type CheckedCopy = {
  readonly name: string;
  /** The directives of the check. */
  readonly lines: readonly string[];
  /** What the check sends: a request, nothing, or what the user's lines say. */
  readonly probe: CheckRequest | "connect" | "custom";
  /** The copy gets the traffic while one of these holds. */
  readonly conditions: readonly string[];
  /** The applier may enable the nodes with `mayReturn` in the copy. */
  readonly takesBack: boolean;
};

/** In a larger cluster one server matters little, but each proxy would run thousands of checks per second. */
const NODES_MAX = 1_000;
/** How many servers of the original backend are in rotation. */
const IN_ROTATION = "txn.duck_servers";

/** Null if the backend gets no copy. */
export function checkedCopyOf(
  { balancer, clusters }: BalancerView,
  cluster: ClusterSlice,
): CheckedCopy | null {
  const { proxyCheck, nodes } = cluster;
  if (proxyCheck === undefined || nodes.length < 2 || nodes.length > NODES_MAX) return null;
  const name = checkedBackendOf(cluster.name);
  const hasFrontend =
    frontendOf(balancer, cluster.name) !== undefined || routedClustersOf(balancer).includes(cluster.name);
  if (!hasFrontend || clusters.some((each) => each.name === name)) return null;

  const own = [
    ...sectionDirectives(balancer.defaultsOptions, "defaults"),
    ...sectionDirectives(balancer.backendOptions),
  ];
  const settings = own.filter(definesProbe).map(settingOf);
  const probe = settings.every((each) => each === "http-check")
    ? (proxyCheck.request ?? "connect")
    : "custom";
  // A line for the load balancer's web servers must not send requests to its databases.
  const isMisdirected =
    settings.includes("option httpchk") &&
    proxyCheck.request === null &&
    protocolOf(balancer, cluster.type) === "tcp";
  if (isMisdirected || breaksOwnSettings(nodes, own)) return null;
  const [ownCheck] = serverDefaultOf(own, "check") ?? [];
  // With the user's `check`, the original backend runs the same probe, unless ours is a request.
  const isRedundant = (balancer.isCheckedByProxy || ownCheck === "check") && typeof probe === "string";
  if (ownCheck === "no-check" || isRedundant || nodes.every(isExempt)) return null;
  const takesBack = cluster.takesBack === true && settings.length === 0 && checksEveryServer(nodes, own);
  return {
    name,
    probe,
    takesBack,
    lines: [
      ...(typeof probe === "string" ? [] : requestLines(probe, nodes, own)),
      ...timingLines(proxyCheck, own),
    ],
    conditions: takesBack ? takeBackConditions(cluster) : conditionsOf(cluster, own),
  };
}

/** The frontend rules that send a backend's traffic to its copy. @param route The condition of a route, if any. */
export function copyRules(view: BalancerView, backend: string | null, route = ""): readonly string[] {
  const cluster = view.clusters.find(({ name }) => name === backend);
  const copy = cluster && checkedCopyOf(view, cluster);
  return copy?.conditions.map((each) => `use_backend ${copy.name} if ${route && `${route} `}${each}`) ?? [];
}

/** The user's backend lines for the copy. Clients keep their servers, because both backends use one stick table. */
export function optionsOfCopy(options: readonly string[], original: string): readonly string[] {
  return options.flatMap((line) => {
    const words = haproxyRawWords(line);
    if (words[0] === "id" || words[0] === "guid") return [];
    if (words[0] !== "stick" || words[3] === "table") return line;
    return words.toSpliced(3, 0, "table", original).join(" ");
  });
}

/** Whether a node's attributes rule out a check. A `track` that names no server is a label, such as `stable`. */
export function isExempt({ attributes: { check = true, track = "" } }: NodeSlice): boolean {
  return booleanOf(check) !== true || /[/:]/.test(String(track));
}

/** A copy would admit a second `maxconn` to each server, and HAProxy cannot both check and track one. */
function breaksOwnSettings(nodes: readonly NodeSlice[], own: readonly Directive[]): boolean {
  const servers = own.flatMap(([keyword, name]) => (keyword === "server" ? [name] : []));
  return (
    ["maxconn", "track"].some((parameter) => serverDefaultOf(own, parameter) !== undefined) ||
    nodes.some(({ attributes }) => "maxconn" in attributes || servers.includes(String(attributes["track"])))
  );
}

function definesProbe(words: Directive): boolean {
  const setting = settingOf(words);
  return CHECK_ONLY.test(setting) && !["timeout check", "option log-health-checks"].includes(setting);
}

function conditionsOf({ name, nodes }: ClusterSlice, own: readonly Directive[]): readonly string[] {
  const passing = `nbsrv(${checkedBackendOf(name)})`;
  // Servers without a check always count as passing, and a wrong check must not send them all the traffic.
  const unchecked = nodes.filter(isExempt).length + own.filter(([word]) => word?.startsWith("server")).length;
  const hasBackup = nodes.some(({ attributes }) => booleanOf(attributes["backup"] ?? false));
  return [
    `{ ${passing} gt ${unchecked} } { nbsrv(${name}),set-var(${IN_ROTATION}) -m found } { ${passing},sub(${IN_ROTATION}) lt 0 }`,
    // The counts are equal when a backup stands in for the only other server.
    ...(hasBackup && unchecked === 0 ? [`{ ${passing} eq 1 }`] : []),
  ];
}

/** False if the user adds servers, or sends a check elsewhere. */
function checksEveryServer(nodes: readonly NodeSlice[], own: readonly Directive[]): boolean {
  const isSet = (name: string): boolean =>
    serverDefaultOf(own, name) !== undefined || nodes.some(({ attributes }) => name in attributes);
  return !(
    ["port", "addr"].some(isSet) ||
    nodes.some(isExempt) ||
    own.some(([word]) => word?.startsWith("server"))
  );
}

/** The counts are equal when one server has recovered and another fails, so this copy serves while any is out of rotation. */
function takeBackConditions({ name, nodes }: ClusterSlice): readonly string[] {
  const copy = checkedBackendOf(name);
  return [copy, name].map((backend) => `{ nbsrv(${backend}) lt ${nodes.length} } { nbsrv(${copy}) gt 0 }`);
}

function timingLines(
  { intervalMs, timeoutMs, fall }: ProxyCheck,
  own: readonly Directive[],
): readonly string[] {
  const isUnset = (parameter: string): boolean => serverDefaultOf(own, parameter) === undefined;
  const parameters = Object.entries({
    ...(isUnset("inter") && {
      inter: `${intervalMs}ms`,
      fastinter: `${CONFIRM_MS}ms`,
      downinter: `${recoveryIntervalMs(intervalMs)}ms`,
    }),
    fall,
    rise: 1,
  }).filter(([parameter]) => isUnset(parameter));
  return [
    ...(own.some((words) => settingOf(words) === "timeout check") ? [] : [`timeout check ${timeoutMs}ms`]),
    ...(parameters.length === 0 ? [] : [`default-server ${parameters.flat().join(" ")}`]),
  ];
}

function requestLines(
  request: CheckRequest,
  nodes: readonly NodeSlice[],
  own: readonly Directive[],
): readonly string[] {
  const { method, path, host, headers, statuses } = request;
  // Header values are log formats, in which `%` starts an expression.
  const literal = (value: string): string => haproxyQuote(value.replaceAll("%", "%%"));
  const send = [
    `http-check send meth ${method} uri ${haproxyQuote(path)} ver HTTP/1.1`,
    `hdr host ${host === null ? nodeHost(request, nodes) : literal(host)}`,
    ...Object.entries(headers).map(([name, value]) => `hdr ${name} ${literal(value)}`),
  ];
  const expected = statuses.map(([low, high]) => (low === high ? low : `${low}-${high}`));
  const has = (...verbs: readonly string[]): boolean =>
    own.some(([keyword, verb = ""]) => keyword === "http-check" && verbs.includes(verb));
  // The user's rules come first, so only `option httpchk` can still name the request for their `expect`.
  if (has("expect", "send")) return [`option httpchk ${method} ${haproxyQuote(path)}`];
  return ["option httpchk", send.join(" "), `http-check expect status ${expected.join()}`];
}

/** An expression that turns a server's name into the Host header of our own check. */
function nodeHost({ tls }: CheckRequest, nodes: readonly NodeSlice[]): string {
  const defaultPort = tls === null ? ":80" : ":443";
  const rewrites = [
    [/^unix:/, 'regsub("^unix_.*",localhost)'],
    [/^\[/, 'regsub("^(.*:.*):","[\\1]:")'],
    [new RegExp(`${defaultPort}$`), `regsub(${defaultPort}$,)`],
  ] as const;
  const needed = rewrites.filter(([pattern]) => nodes.some(({ addr }) => pattern.test(addr)));
  return `'%[${["srv_name", ...needed.map(([, converter]) => converter)].join()}]'`;
}
