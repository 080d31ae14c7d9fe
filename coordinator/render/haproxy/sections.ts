import { CLUSTER_TYPES } from "../../../common/config/cluster-types.js";
import type { BalancerConfig } from "../../../common/config/model.js";
import { haproxyQuote } from "../../../common/text/haproxy-quote.js";
import { GENERATION_VARIABLE, markerOf } from "../../../common/model/generation.js";
import type { ClusterSlice } from "../balancer-view.js";

/** The sections of a whole file that do not depend on nodes. Lines are without their newline. */

/**
 * After a reload the old worker stays for the connections that it has. One that is never idle, such as a Redis client's, would
 * keep one worker for each reload; this long after it they are closed, and their clients connect anew.
 */
const OLD_WORKER_ENDS = "30m";

export function globalSection(balancer: BalancerConfig): readonly string[] {
  const lines = ["global", MARKER_PLACEHOLDER];
  const has = (word: RegExp): boolean => balancer.globalOptions.some((line) => word.test(line));
  if (!has(/^\s*hard-stop-after\s/)) lines.push(`  hard-stop-after ${OLD_WORKER_ENDS}`);
  const socket = balancer.target?.statsSocket ?? null;
  const isDeclared = has(/^\s*stats\s+socket\s/);
  // Admin level: state changes go through it. expose-fd: a reload by signal takes the listeners over.
  if (socket !== null && !isDeclared) {
    lines.push(`  stats socket ${haproxyQuote(socket)} mode 600 level admin expose-fd listeners`);
  }
  lines.push(...indented(balancer.globalOptions), "");
  return lines;
}

/**
 * Timeouts that fit requests; a tunnel (WebSocket) may be silent for an hour. A failed connection attempt
 * is repeated at once on another server, which hides a death until it is decided.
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

/** An idle Redis connection is in use: its pool's owner expects it to be there. */
const TCP_IDLE = "1h";

type Frontend = { readonly bind: readonly string[]; readonly options: readonly string[] };

export function frontendSection(
  { name, cluster }: { readonly name: string; readonly cluster: string },
  isTcp: boolean,
  frontend: Frontend,
): readonly string[] {
  return [
    `frontend ${name}`,
    ...(isTcp
      ? ["  mode tcp", `  timeout client ${TCP_IDLE}`]
      : // Without it a reload closes keep-alive connections on which a request may be on its way.
        ["  mode http", "  option idle-close-on-response", "  option forwardfor"]),
    ...frontend.bind.map((bind) => `  bind ${bind}`),
    ...indented(frontend.options),
    `  default_backend ${cluster}`,
    "",
  ];
}

/** An HTTP frontend's options, plus our rules for the headers that the user's lines do not deal with. */
export function withHeaderRules({ bind, options }: Frontend, balancer: BalancerConfig): readonly string[] {
  const { globalOptions, defaultsOptions, backendOptions } = balancer;
  const userText = [...globalOptions, ...defaultsOptions, ...backendOptions, ...options].join("\n");
  // An HAProxy that is built without TLS does not know `ssl_fc`.
  const hasTls = [...bind, ...options].some((line) => /\sssl(\s|$)/.test(line));
  const scheme = hasTls ? "%[ssl_fc,iif(https,http)]" : "http";
  const rules: string[] = [];
  if (!/x-forwarded-proto/i.test(userText))
    rules.push(
      `http-request set-header X-Forwarded-Proto ${scheme} unless { req.hdr(X-Forwarded-Proto) -m found }`,
    );
  // Older releases tunnel an h2c upgrade, and the requests in that tunnel bypass every rule.
  if (!/\bh2c\b/i.test(userText))
    rules.push("http-request del-header Upgrade if { req.hdr(Upgrade) -i h2c }");
  // HAProxy warns about rules that are not written in the order in which it evaluates them.
  const later = options.findIndex((line) => /^\s*(http-request|redirect|use_backend)\s/.test(line));
  return options.toSpliced(later < 0 ? options.length : later, 0, ...rules);
}

/**
 * A client whose Redis has just died connects anew, and has nowhere else to go until another one leads. HAProxy waits between
 * two attempts at one server for as long as an attempt may take, up to a second: the new primary is there sooner.
 */
const REDIS_ATTEMPTS = ["  timeout connect 300ms", "  retries 10"];

export function backendHead(
  { name, type }: Pick<ClusterSlice, "name" | "type">,
  isTcp: boolean,
  balancer: BalancerConfig,
): readonly string[] {
  return [
    `backend ${name}`,
    ...(isTcp ? ["  mode tcp", `  timeout server ${TCP_IDLE}`] : ["  mode http"]),
    ...(CLUSTER_TYPES[type].hasFailover ? REDIS_ATTEMPTS : []),
    `  balance ${balancer.algorithm}`,
    ...indented(balancer.backendOptions),
  ];
}

/** Stands where the marker goes, because the marker is the hash of all else. */
const MARKER_PLACEHOLDER = `  setenv ${GENERATION_VARIABLE} -`;

/** An include file may have a `global` of its own: HAProxy joins them. */
export const MARKER_SECTION: readonly string[] = ["global", MARKER_PLACEHOLDER, ""];

export function fillMarker(text: string, generation: string): string {
  return text.replace(MARKER_PLACEHOLDER, `  setenv ${GENERATION_VARIABLE} ${markerOf(generation)}`);
}

function indented(lines: readonly string[]): readonly string[] {
  return lines.map((line) => `  ${line.trim()}`);
}
