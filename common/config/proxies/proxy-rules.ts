/** `template` covers any other program that reads a file. `proxy-rules.ts` lists what each type supports. */
export type ProxyType = "haproxy" | "nginx" | "envoy" | "template";

/** The values of `mode` in YAML. With `ads`, Envoy subscribes to a coordinator and there is no file. */
export type DeliveryMode = "file" | "include" | "marker" | "ads";

/** What a proxy type supports. Used to validate a load balancer's settings before rendering. */
export type ProxyRules = {
  /** The product name, for messages. */
  readonly title: string;
  /** The default executable. */
  readonly program: string;
  /** The supported modes. The first is the default. */
  readonly modes: readonly [DeliveryMode, ...DeliveryMode[]];
  /** The signal that makes the proxy reload its file. Null if it has none. */
  readonly reloadSignal: "SIGUSR2" | "SIGHUP" | null;
  /** The supported algorithms, by their names in HAProxy's `balance`, without arguments. */
  readonly algorithms: readonly string[];
  /** The error message for each load balancer key that it does not support. */
  readonly unsupportedKeys: Readonly<
    Partial<Record<"check" | "agent_check" | "slow_start" | "stats_socket", string>>
  >;
  /** The warning for each node attribute that it cannot apply. With `above`, only larger values get it. */
  readonly attributes: Readonly<Record<string, { readonly above?: number; readonly warning: string }>>;
  /** Returns why an extra directive is invalid for this proxy, or null if it is acceptable. */
  readonly directiveProblem: (line: string) => string | null;
};

const COMMON_ALGORITHMS = ["roundrobin", "leastconn", "random", "source", "uri", "url_param", "hdr"];

/** Node attributes that are a server parameter of one proxy, and too specific to be meant as a label. */
const HAPROXY_ATTRIBUTES = ["cookie", "send-proxy", "send-proxy-v2", "minconn", "maxqueue"];
const NGINX_ATTRIBUTES = ["max_conns", "max_fails", "fail_timeout"];

function unsupportedBy(title: string, names: readonly string[]): ProxyRules["attributes"] {
  return Object.fromEntries(
    names.map((name) => [name, { warning: `ignored, because ${title} does not support it` }]),
  );
}

export const PROXY_RULES: Readonly<Record<ProxyType, ProxyRules>> = {
  haproxy: {
    title: "HAProxy",
    program: "haproxy",
    modes: ["include", "file", "marker"],
    reloadSignal: "SIGUSR2",
    algorithms: [...COMMON_ALGORITHMS, "static-rr", "first", "hash", "rdp-cookie", "sticky"],
    unsupportedKeys: {},
    attributes: {
      ...unsupportedBy("HAProxy", NGINX_ATTRIBUTES),
      weight: { above: 256, warning: "reduced to 256, the maximum in HAProxy" },
    },
    directiveProblem: (line) =>
      /;\s*$/.test(line) ? `is nginx syntax: HAProxy directives do not end with ";"` : null,
  },
  nginx: {
    title: "nginx",
    program: "nginx",
    modes: ["include", "file", "marker"],
    reloadSignal: "SIGHUP",
    algorithms: COMMON_ALGORITHMS,
    unsupportedKeys: {
      check:
        'is not supported by nginx, except as false: mode: file checks the servers by default, and other modes need the node attribute "max_fails"',
      agent_check:
        'is not supported by nginx: use the node attributes "max_fails" and "fail_timeout" instead',
      slow_start:
        "is not supported by nginx, which would need a reload for each weight step: use 0s, or remove it",
      stats_socket: "is not supported by nginx: remove it",
    },
    attributes: {
      maxconn: {
        warning:
          'ignored, because nginx has no request queue; "max_conns" sets a limit, but excess requests get status 502',
      },
      ...unsupportedBy("nginx", HAPROXY_ATTRIBUTES),
      route: { warning: "ignored, because it requires nginx Plus" },
      slow_start: { warning: "ignored, because it requires nginx Plus" },
      service: { warning: "ignored, because it requires nginx 1.27.3 and a resolver" },
      resolve: { warning: "ignored, because it requires nginx 1.27.3 and a resolver" },
      ssl: {
        warning: `ignored, because nginx supports it only for HTTP and gRPC frontends with mode: file; use "proxy_pass https://…" or "proxy_ssl on;" in your own nginx directives`,
      },
    },
    directiveProblem: (line) => {
      if (/[;{}]\s*(#.*)?$/.test(line) || /^\s*(#|$)/.test(line)) return null;
      return `is not an nginx directive, which must end with ";"${equivalentOf(line, "nginx")}`;
    },
  },
  envoy: {
    title: "Envoy",
    program: "envoy",
    modes: ["ads", "file"],
    reloadSignal: null,
    algorithms: COMMON_ALGORITHMS,
    unsupportedKeys: {
      agent_check: "is not supported by Envoy: use check: true instead",
      stats_socket: 'is not supported by Envoy: use "admin" instead',
    },
    attributes: unsupportedBy("Envoy", [...HAPROXY_ATTRIBUTES, "source", ...NGINX_ATTRIBUTES]),
    directiveProblem: (line) =>
      `cannot be used, because Envoy does not accept raw directives${equivalentOf(line, "envoy")}`,
  },
  template: {
    title: "the templated proxy",
    program: "",
    modes: ["file"],
    reloadSignal: "SIGHUP",
    algorithms: ["roundrobin"],
    unsupportedKeys: {
      agent_check: "is not supported by type: template: remove it",
      slow_start: "is not supported by type: template: remove it",
      stats_socket: "is not supported by type: template: remove it",
    },
    attributes: {},
    directiveProblem: () => 'cannot be used with type: template: write it in "template"',
  },
};

export function isProxyType(name: string): name is ProxyType {
  return Object.hasOwn(PROXY_RULES, name);
}

/** Common HAProxy directives, with advice on their equivalents. Envoy has its own advice only where it differs. */
const EQUIVALENTS: readonly (readonly [directive: RegExp, advice: string, envoyAdvice?: string])[] = [
  [/^option\s+httpchk\b/, `use the cluster's "health_checks" instead`],
  [/^balance\b/, 'use "algorithm" instead'],
  [/^mode\b/, 'use "protocol" instead'],
  [/^bind\b/, 'use "bind" or "frontends" instead'],
  [/^server\b/, `use the cluster's "nodes" instead`],
  [
    /^retries\b/,
    'use "proxy_next_upstream_tries N;" instead',
    "remove it: failed connections are retried on another node",
  ],
  [/^timeout\s+connect\b/, 'use "proxy_connect_timeout TIME;" instead', 'use "connect_timeout" instead'],
  [/^timeout\s+server\b/, 'use "proxy_read_timeout TIME;" instead', "remove it: responses have no timeout"],
  [/^timeout\s+client\b/, 'use "client_body_timeout TIME;" instead', "remove it: clients have no timeout"],
  [
    /^maxconn\b/,
    'use "worker_connections N;" in "events" instead',
    'use the node attribute "maxconn" instead',
  ],
  [/^nbthread\b/, 'use "worker_processes N;" instead', 'start Envoy with "--concurrency N" instead'],
  [/^http-reuse\b/, "remove it: connections to nodes are always reused"],
  [/^option\s+forwardfor\b/, "remove it: X-Forwarded-For is always sent"],
];

function equivalentOf(line: string, kind: "nginx" | "envoy"): string {
  const [, advice, envoyAdvice = advice] = EQUIVALENTS.find(([pattern]) => pattern.test(line.trim())) ?? [];
  return advice === undefined ? "" : `; ${kind === "envoy" ? envoyAdvice : advice}`;
}
