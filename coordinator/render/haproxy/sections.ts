import { CLUSTER_TYPES } from "../../../common/config/cluster-types.js";
import { DEFAULT_ALGORITHM } from "../../../common/config/defaults.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { isTlsBind } from "../../../common/config/proxies/route-table.js";
import { haproxyQuote } from "../../../common/text/haproxy-quote.js";
import { GENERATION_VARIABLE } from "../../../common/model/generation.js";
import type { ClusterSlice, BalancerView } from "../balancer-view.js";
import { copyRules } from "./checked-copy.js";
import { inheritedOf, unlessInherited } from "./inheritance.js";

/** The sections of an HAProxy file that do not depend on nodes, as lines without newlines. */

/**
 * After a reload, the old worker keeps serving its connections. Long-lived ones, such as a Redis client's, would leave
 * one worker behind per reload, so they are closed after this time.
 */
const HARD_STOP_AFTER = "30m";

export function globalSection(balancer: BalancerConfig): readonly string[] {
  const lines = ["global", MARKER_PLACEHOLDER];
  const hasGlobalLine = (pattern: RegExp): boolean =>
    balancer.globalOptions.some((line) => pattern.test(line));
  if (!hasGlobalLine(/^\s*hard-stop-after\s/)) lines.push(`  hard-stop-after ${HARD_STOP_AFTER}`);
  const socket = balancer.target?.statsSocket ?? null;
  const isDeclared = hasGlobalLine(/^\s*stats\s+socket\s/);
  // State changes need `level admin`. `expose-fd` lets a reload by signal take over the listeners.
  if (socket !== null && !isDeclared) {
    lines.push(`  stats socket ${haproxyQuote(socket)} mode 600 level admin expose-fd listeners`);
  }
  lines.push(...indented(balancer.globalOptions), "");
  return lines;
}

/**
 * Timeouts for HTTP requests; a tunnel (WebSocket) may be idle for an hour. A failed connection is retried immediately
 * on another server, which hides a dead node until it is out of rotation.
 */
export function defaultsSection(balancer: BalancerConfig): readonly string[] {
  return [
    "defaults",
    "  mode http",
    "  timeout connect 5s",
    "  timeout client 1m",
    "  timeout server 1m",
    "  timeout http-request 10s",
    "  timeout queue 10s",
    "  timeout tunnel 1h",
    "  retries 3",
    "  option redispatch 1",
    ...indented(balancer.defaultsOptions),
    "",
  ];
}

/** Long, because connection pools expect their idle Redis connections to stay open. */
const TCP_IDLE_TIMEOUT = "1h";

type Frontend = { readonly bind: readonly string[]; readonly options: readonly string[] };

/** @param cluster The default backend. Null if the user's lines name it. */
export function frontendSection(
  view: BalancerView,
  { name, cluster }: { readonly name: string; readonly cluster: string | null },
  isTcp: boolean,
  frontend: Frontend,
): readonly string[] {
  const defaults = isTcp
    ? [`timeout client ${TCP_IDLE_TIMEOUT}`]
    : // Otherwise a reload closes keep-alive connections that may have a request in flight.
      ["option idle-close-on-response", "option forwardfor"];
  return [
    `frontend ${name}`,
    `  mode ${isTcp ? "tcp" : "http"}`,
    ...indented(unlessInherited(inheritedOf(view), defaults)),
    ...frontend.bind.map((bind) => `  bind ${bind}`),
    ...indented([...frontend.options, ...copyRules(view, cluster)]),
    ...(cluster === null ? [] : [`  default_backend ${cluster}`]),
    "",
  ];
}

/**
 * An HTTP frontend's options, plus rules that set X-Forwarded-Proto and strip h2c upgrades, unless the user's lines do.
 */
export function withHeaderRules({ bind, options }: Frontend, balancer: BalancerConfig): readonly string[] {
  const { globalOptions, defaultsOptions, backendOptions } = balancer;
  const userText = [...globalOptions, ...defaultsOptions, ...backendOptions, ...options].join("\n");
  // An HAProxy built without TLS rejects `ssl_fc`, so use it only if the frontend has TLS.
  const hasTls = [...bind, ...options].some(isTlsBind);
  const scheme = hasTls ? "%[ssl_fc,iif(https,http)]" : "http";
  const rules: string[] = [];
  if (!/x-forwarded-proto/i.test(userText))
    rules.push(
      `http-request set-header X-Forwarded-Proto ${scheme} unless { req.hdr(X-Forwarded-Proto) -m found }`,
    );
  // Older HAProxy releases tunnel an h2c upgrade, and the requests in that tunnel bypass every rule.
  if (!/\bh2c\b/i.test(userText))
    rules.push("http-request del-header Upgrade if { req.hdr(Upgrade) -i h2c }");
  return withRulesFirst(options, rules);
}

/** Inserts `http-request` rules before those of the user. */
export function withRulesFirst(options: readonly string[], rules: readonly string[]): readonly string[] {
  // HAProxy warns about rules that are not written in the order in which it evaluates them.
  const firstRuleIndex = options.findIndex((line) =>
    /^\s*(http-request|redirect|use_backend|use-server)\s/.test(line),
  );
  return options.toSpliced(firstRuleIndex < 0 ? options.length : firstRuleIndex, 0, ...rules);
}

/**
 * Keeps a client's connection attempt alive through a failover. HAProxy waits for the connect timeout (at most 1 s)
 * between retries to one server, so a short timeout reaches the new primary sooner.
 */
function failoverRetries(patienceMs: number): readonly string[] {
  const timeoutMs = 300;
  return [`  timeout connect ${timeoutMs}ms`, `  retries ${10 + Math.ceil(patienceMs / timeoutMs)}`];
}

export function backendHeader(
  { name, type, patienceMs = 0 }: Pick<ClusterSlice, "name" | "type" | "patienceMs">,
  isTcp: boolean,
  view: BalancerView,
  rules: readonly string[],
): readonly string[] {
  const { balancer } = view;
  const inherited = inheritedOf(view);
  return [
    `backend ${name}`,
    `  mode ${isTcp ? "tcp" : "http"}`,
    ...indented(unlessInherited(inherited, isTcp ? [`timeout server ${TCP_IDLE_TIMEOUT}`] : [])),
    ...(CLUSTER_TYPES[type].hasFailover ? failoverRetries(patienceMs) : []),
    ...indented(
      unlessInherited(balancer.algorithm === DEFAULT_ALGORITHM ? inherited : [], [
        `balance ${balancer.algorithm}`,
      ]),
    ),
    ...indented(withRulesFirst(balancer.backendOptions, rules)),
  ];
}

/** Stands in for the generation marker, which is the hash of the rest of the file and is filled in last. */
const MARKER_PLACEHOLDER = `  setenv ${GENERATION_VARIABLE} -`;

/** The generation marker of an include file. HAProxy merges its `global` section with the main file's. */
export const MARKER_SECTION: readonly string[] = ["global", MARKER_PLACEHOLDER, ""];

function indented(lines: readonly string[]): readonly string[] {
  return lines.map((line) => `  ${line.trim()}`);
}

/** Lets gRPC streams and server-sent events be idle as long as WebSockets, unless the user's lines set the timeout. */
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
