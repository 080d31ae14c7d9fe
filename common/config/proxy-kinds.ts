import type { ProxyKind } from "./model.js";

/** What `mode` may be in the file. `ads`: Envoy asks a coordinator, and there is no file. */
export type DeliveryMode = "file" | "include" | "marker" | "ads";

/** What is particular to a kind of proxy before anything is rendered. */
export type ProxyRules = {
  /** As its makers write it. */
  readonly title: string;
  /** Its program's name. */
  readonly program: string;
  /** The first is the default. */
  readonly modes: readonly [DeliveryMode, ...DeliveryMode[]];
  /** What the proxy is sent to make it read its file again; null: it cannot be told so. */
  readonly reloadSignal: "SIGUSR2" | "SIGHUP" | null;
  /** Algorithms of HAProxy's `balance`, without their arguments, that it has too. */
  readonly algorithms: readonly string[];
  /** Keys that say something which it cannot do, and what comes nearest. */
  readonly lacks: Readonly<Partial<Record<"check" | "agent_check" | "slow_start" | "stats_socket", string>>>;
  /** Node attributes that it cannot follow (`over`: from beyond this on), and what comes nearest. */
  readonly attributes: Readonly<Record<string, { readonly over?: number; readonly words: string }>>;
  /** Null: a line in its own language. In words: why it is none, and what comes nearest. */
  readonly lineProblem: (line: string) => string | null;
};

const HASHES = ["source", "uri", "url_param", "hdr"];

export const PROXY_RULES: Readonly<Record<ProxyKind, ProxyRules>> = {
  haproxy: {
    title: "HAProxy",
    program: "haproxy",
    modes: ["include", "file", "marker"],
    reloadSignal: "SIGUSR2",
    algorithms: [
      ...["roundrobin", "leastconn", "random", ...HASHES],
      ...["static-rr", "first", "hash", "rdp-cookie", "sticky"],
    ],
    lacks: {},
    attributes: { weight: { over: 256, words: "reduced to 256, the maximum in HAProxy" } },
    lineProblem: (line) =>
      /;\s*$/.test(line) ? `is nginx syntax: HAProxy directives do not end with ";"` : null,
  },
  nginx: {
    title: "nginx",
    program: "nginx",
    modes: ["include", "file", "marker"],
    reloadSignal: "SIGHUP",
    algorithms: ["roundrobin", "leastconn", "random", ...HASHES],
    lacks: {
      check: 'is not supported by nginx: use the node attributes "max_fails" and "fail_timeout" instead',
      agent_check:
        'is not supported by nginx: use the node attributes "max_fails" and "fail_timeout" instead',
      slow_start:
        "is not supported by nginx, which would need a reload for each weight step: use 0s, or remove it",
      stats_socket: "is not supported by nginx: remove it",
    },
    attributes: {
      maxconn: {
        words:
          'ignored, because nginx has no request queue; "max_conns" sets a limit, but excess requests get status 502',
      },
      route: { words: "ignored, because it requires nginx Plus" },
      slow_start: { words: "ignored, because it requires nginx Plus" },
      service: { words: "ignored, because it requires nginx 1.27.3 and a resolver" },
      resolve: { words: "ignored, because it requires nginx 1.27.3 and a resolver" },
      ssl: {
        words: `ignored, because nginx supports it only for HTTP and gRPC frontends with mode: file; use "proxy_pass https://…" or "proxy_ssl on;" in your own nginx directives`,
      },
    },
    lineProblem: (line) => {
      if (/[;{}]\s*(#.*)?$/.test(line) || /^\s*(#|$)/.test(line)) return null;
      return `is not an nginx directive, which must end with ";"${equivalentOf(line, "nginx")}`;
    },
  },
  envoy: {
    title: "Envoy",
    program: "envoy",
    modes: ["ads", "file"],
    reloadSignal: null,
    algorithms: ["roundrobin", "leastconn", "random", ...HASHES],
    lacks: {
      agent_check: "is not supported by Envoy: use check: true instead",
      stats_socket: 'is not supported by Envoy: use "admin" instead',
    },
    attributes: Object.fromEntries(
      ["cookie", "send-proxy", "send-proxy-v2", "minconn", "source"].map((name) => [
        name,
        { words: "ignored, because Envoy does not support it" },
      ]),
    ),
    lineProblem: (line) =>
      `cannot be used, because Envoy does not accept raw directives${equivalentOf(line, "envoy")}`,
  },
  template: {
    title: "the templated proxy",
    program: "",
    modes: ["file"],
    reloadSignal: "SIGHUP",
    algorithms: ["roundrobin"],
    lacks: {
      agent_check: "is not supported by type: template: remove it",
      slow_start: "is not supported by type: template: remove it",
      stats_socket: "is not supported by type: template: remove it",
    },
    attributes: {},
    lineProblem: () => 'cannot be used with type: template: write it in "template"',
  },
};

export function isProxyKind(word: string): word is ProxyKind {
  return Object.hasOwn(PROXY_RULES, word);
}

/** Lines of HAProxy's that people have, and what says the same elsewhere. */
const EQUIVALENTS: readonly (readonly [RegExp, Readonly<Record<"nginx" | "envoy", string>>])[] = [
  [/^option\s+httpchk\b/, both(`use the cluster's "health_checks" instead`)],
  [/^balance\b/, both('use "algorithm" instead')],
  [/^mode\b/, both('use "protocol" instead')],
  [/^bind\b/, both('use "bind" or "frontends" instead')],
  [/^server\b/, both(`use the cluster's "nodes" instead`)],
  [
    /^retries\b/,
    {
      nginx: 'use "proxy_next_upstream_tries N;" instead',
      envoy: "remove it: failed connections are retried on another node",
    },
  ],
  [
    /^timeout\s+connect\b/,
    { nginx: 'use "proxy_connect_timeout TIME;" instead', envoy: 'use "connect_timeout" instead' },
  ],
  [
    /^timeout\s+server\b/,
    { nginx: 'use "proxy_read_timeout TIME;" instead', envoy: "remove it: responses have no timeout" },
  ],
  [
    /^timeout\s+client\b/,
    { nginx: 'use "client_body_timeout TIME;" instead', envoy: "remove it: clients have no timeout" },
  ],
  [
    /^maxconn\b/,
    {
      nginx: 'use "worker_connections N;" in "events" instead',
      envoy: 'use the node attribute "maxconn" instead',
    },
  ],
  [
    /^nbthread\b/,
    { nginx: 'use "worker_processes N;" instead', envoy: 'start Envoy with "--concurrency N" instead' },
  ],
  [/^http-reuse\b/, both("remove it: connections to nodes are always reused")],
  [/^option\s+forwardfor\b/, both("remove it: X-Forwarded-For is always sent")],
];

function both(words: string): Readonly<Record<"nginx" | "envoy", string>> {
  return { nginx: words, envoy: words };
}

function equivalentOf(line: string, kind: "nginx" | "envoy"): string {
  const found = EQUIVALENTS.find(([pattern]) => pattern.test(line.trim()));
  return found === undefined ? "" : `; ${found[1][kind]}`;
}
