import * as z from "zod";
import { parseAlgorithm } from "../proxies/algorithm.js";
import { parseBind } from "../proxies/bind.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import type { ProxyType } from "../proxies/proxy-rules.js";
import type { ProxyTargetConfig, ReloadConfig } from "./proxy-target.js";
import { PROXY_RULES } from "../proxies/proxy-rules.js";
import { certificateFilesOf, effectiveBindsOf } from "../proxies/route-table.js";
import { frontendBind, frontendSchema, toFrontend } from "./frontend.js";
import {
  TIMER,
  duration,
  durationOr,
  opaqueOptions,
  labels,
  line,
  lines,
  listen,
  name,
  oneOrMore,
  oneOrNamed,
  path,
} from "./values.js";
import { mapValues } from "../../map-values.js";
import type { FrontendConfig } from "./frontend.js";
import type { ListenConfig } from "./values.js";

export type BalancerConfig = {
  readonly type: ProxyType;
  readonly name: string;
  /** The clusters that it routes to, in order. */
  readonly clusters: readonly string[];
  /**
   * What clusterduck manages. `file`: the whole file. `include`: a file with only the backends, which the proxy loads
   * next to the user's file. `marker`: only the lines between `#<servers>` and `#</servers>`.
   */
  readonly mode: "file" | "include" | "marker";
  /**
   * `local`: a coordinator on the proxy's host writes the file. `agents`: every agent that declares the proxy does.
   * `ads`: there is no file; Envoy subscribes to a coordinator's aggregated discovery service (xDS).
   */
  readonly deliver: "local" | "agents" | "ads";
  /** With `deliver: agents`, only agents that have these labels write the file. */
  readonly agents?: Readonly<Record<string, string>>;
  /** The local proxy for `deliver: local`, otherwise null. Agents use their own `proxies` section. */
  readonly target: ProxyTargetConfig | null;
  /** Only with `mode: file`. The key is the cluster's name, unless the frontend sets `cluster` or `routes`. */
  readonly frontends: Readonly<Record<string, FrontendConfig>>;
  /** In HAProxy's `balance` syntax, for every proxy type. */
  readonly algorithm: string;
  /** How the proxy treats connections. Null to derive it from the cluster type. */
  readonly protocol: "http" | "tcp" | null;
  /**
   * Extra directives in the proxy's own syntax: process-wide, for HAProxy's `defaults` section or nginx's `http` block,
   * and for every backend. Used in file and include mode.
   */
  readonly globalOptions: readonly string[];
  readonly defaultsOptions: readonly string[];
  readonly backendOptions: readonly string[];
  /** The proxy also runs its own health checks. */
  readonly isCheckedByProxy: boolean;
  /** With type `template`, the Liquid template, or several templates by file name. Otherwise empty. */
  readonly template: string | Readonly<Record<string, string>>;
  /** Render the file even if none of its clusters has a node. */
  readonly mayBeEmpty: boolean;
  /** Time over which a recovered node's weight ramps up. 0 gives it full weight immediately. */
  readonly slowStartMs: number;
  /** If set, HAProxy runs agent checks against this port on each node's host. */
  readonly agentCheckPort?: number;
  /** If set, one proxy gets changed settings first, and the others once it has been healthy for this long. */
  readonly canaryMs?: number;
  /** Present if and only if `type` is `envoy`. */
  readonly envoy?: EnvoyConfig;
};

/** Envoy-only settings. The uppercase values are Envoy's own enum names. */
export type EnvoyConfig = {
  /** Address of the admin interface. Null if it is disabled. */
  readonly admin: ListenConfig | null;
  readonly connectTimeoutMs: number;
  /** Timeout of one Redis command in Envoy's Redis proxy. */
  readonly opTimeoutMs: number;
  /** How Envoy resolves the host names of nodes. */
  readonly dnsType: "STRICT_DNS" | "LOGICAL_DNS";
  /** Hash policy for sharding a Redis cluster's keys across its nodes. Null if keys are not sharded. */
  readonly lbPolicy: "MAGLEV" | "RING_HASH" | null;
};

const DEFAULTS = CONFIG_DEFAULTS.balancer;
const RELOAD_METHODS = "master: SOCKET, pid_file: FILE, command: COMMAND, or none";

const workerTimeout = duration(TIMER).optional();

const reload = z
  .union(
    [
      z.literal("none"),
      z.strictObject({
        master: path.describe("HAProxy master socket (haproxy -W -S /path)"),
        timeout: workerTimeout,
      }),
      z.strictObject({
        pid_file: path.describe("PID file of the master process, which receives the reload signal"),
        timeout: workerTimeout,
      }),
      z.strictObject({
        command: line.min(1).describe("Shell command that reloads the proxy. Exit code 0 means success"),
        timeout: durationOr(DEFAULTS.reloadCommandTimeoutMs, TIMER),
      }),
    ],
    { error: `is not a valid reload method: use ${RELOAD_METHODS}` },
  )
  .transform((value): ReloadConfig => {
    if (value === "none") return { kind: "none" };
    const limit = value.timeout === undefined ? {} : { timeoutMs: value.timeout };
    if ("master" in value) return { kind: "master", socket: value.master, ...limit };
    if ("pid_file" in value) return { kind: "pidFile", path: value.pid_file, ...limit };
    return { kind: "command", command: value.command, timeoutMs: value.timeout };
  });

const targetShape = {
  module: z
    .union([
      path.transform((value) => ({ path: value, options: {} })),
      z.strictObject({ path, options: opaqueOptions }),
    ])
    .optional()
    .describe(
      "With type template: a JavaScript module that renders the file. A path, or a mapping with path and options",
    ),
  program: path.optional().describe("The proxy executable, used to validate a file before it is installed"),
  extra_files: oneOrMore(path)
    .prefault([])
    .describe("Other configuration files that the proxy is started with"),
  quiet: durationOr(DEFAULTS.quietMs, { maxMs: TIMER.maxMs }).describe(
    "Wait this long to batch further changes. Removals are applied immediately",
  ),
  quiet_max: durationOr(DEFAULTS.quietMaxMs, { maxMs: TIMER.maxMs }).describe(
    "Maximum delay that quiet can add to a change",
  ),
  reload_every: durationOr(DEFAULTS.reloadEveryMs, { maxMs: TIMER.maxMs }).describe(
    "Minimum interval between reloads, except for a new Redis primary",
  ),
  stats_socket: path
    .optional()
    .describe("HAProxy stats socket, for runtime changes and for verifying the running configuration"),
  health: line
    .min(1)
    .optional()
    .describe(
      "Shell command that exits with 0 while the proxy works. If it starts failing after a settings change, the change is rolled back",
    ),
  health_timeout: duration(TIMER).optional().describe("Time limit of the health command. Default: 5s"),
  validate_timeout: duration(TIMER).optional().describe("Time limit for validating a new file. Default: 30s"),
};

const filePath = oneOrNamed(path).refine(
  (value) => typeof value === "string" || new Set(Object.values(value)).size === Object.keys(value).length,
  { message: "lists the same path twice: each file needs its own path" },
);

const fileCheck = line
  .min(1)
  .describe(
    "With type template: a command that validates the new file ($FILE) or the directory of new files ($FILES)",
  );

const PROXY_TYPES = Object.keys(PROXY_RULES) as [ProxyType, ...ProxyType[]];

/** An entry of `agent.proxies`: a local proxy that the agent may configure. */
export const proxyTarget = z
  .strictObject({
    type: z.enum(PROXY_TYPES).default("haproxy"),
    path: filePath.describe(
      "The file to write, or the file with the marker lines. With type template, also a mapping of names to paths",
    ),
    reload: reload.optional().describe(`How to reload the proxy: ${RELOAD_METHODS}`),
    ...targetShape,
    check: fileCheck.optional(),
  })
  .superRefine((value, context) => {
    checkReload(value.type, value.reload, context);
    if (typeof value.path !== "string" && value.type !== "template")
      context.addIssue({ code: "custom", path: ["path"], message: FILES_PROBLEM });
    if (value.check !== undefined && value.type !== "template")
      context.addIssue({ code: "custom", path: ["check"], message: CHECK_PROBLEM });
    if (value.module !== undefined && value.type !== "template")
      context.addIssue({ code: "custom", path: ["module"], message: MODULE_PROBLEM });
    const unsupported =
      value.stats_socket === undefined ? undefined : PROXY_RULES[value.type].unsupportedKeys.stats_socket;
    if (unsupported !== undefined)
      context.addIssue({ code: "custom", path: ["stats_socket"], message: unsupported });
  })
  .transform((value) => ({ type: value.type, ...toTarget(value) }));

const ALGORITHM =
  /^(roundrobin|static-rr|leastconn|first|hash|source|uri|url_param|hdr|random|rdp-cookie|sticky)(\([^()\s]+\))?( [^\s].*)?$/;

/** The YAML keys of a load balancer. */
const shape = {
  type: z.enum(PROXY_TYPES).describe("Load balancer type"),
  clusters: oneOrMore(z.string()).optional().describe("Clusters to route to, in order"),
  mode: z
    .enum(["file", "include", "marker", "ads"])
    .optional()
    .describe(
      "What clusterduck manages. file: the whole file; include: a separate file next to yours; marker: the lines between #<servers> and #</servers>; ads: no file, Envoy uses xDS. Default: include, or ads for Envoy",
    ),
  deliver: z
    .enum(["local", "agents"])
    .optional()
    .describe(
      "Where the file is written: on the coordinator's host (local), or by every agent that declares the proxy (agents). Default: local if path is set",
    ),
  agents: labels
    .refine((value) => Object.keys(value).length > 0, {
      message: "is empty: add a label, or remove the key to select all agents",
    })
    .optional()
    .describe("Label selector: only matching agents that declare the proxy write the file"),
  path: filePath
    .optional()
    .describe("The file to write. With type template, also a mapping of names to paths"),
  reload: reload.optional().describe(`How to reload the proxy: ${RELOAD_METHODS}`),
  ...targetShape,
  bind: frontendBind
    .optional()
    .describe("Listen address if there is only one cluster. Shorthand for frontends"),
  frontends: z
    .record(z.string(), frontendSchema)
    .prefault({})
    .describe("With mode file or ads: listen addresses, each with a cluster or with routes"),
  algorithm: line
    .regex(
      ALGORITHM,
      "is not an HAProxy balance algorithm: use roundrobin, leastconn, source, random, uri, …",
    )
    .default(DEFAULTS.algorithm)
    .describe("Load balancing algorithm, in HAProxy balance syntax for every type"),
  protocol: z
    .enum(["http", "tcp"])
    .optional()
    .describe("Proxy in HTTP or TCP mode. Default: derived from the cluster type"),
  global: lines.prefault([]).describe("Extra process-wide directives, in the proxy's own syntax"),
  defaults: lines
    .prefault([])
    .describe("Extra directives for HAProxy's defaults section or nginx's http block"),
  options: lines.prefault([]).describe("Extra directives for every backend or upstream"),
  check: z
    .union([z.boolean(), fileCheck])
    .default(DEFAULTS.isCheckedByProxy)
    .describe(
      "Enable the proxy's own health checks as well. With type template: a command that validates the new file ($FILE)",
    ),
  agent_check: z
    .int()
    .min(1)
    .max(65_535)
    .optional()
    .describe(
      "HAProxy: port of the agent check on each node's host, a fallback for when the coordinators are unavailable",
    ),
  template: oneOrNamed(z.string().min(1).max(1_000_000))
    .optional()
    .describe("With type template: the Liquid template, or a mapping of names to templates"),
  may_be_empty: z
    .boolean()
    .default(DEFAULTS.mayBeEmpty)
    .describe("Render the file even if none of its clusters has a node"),
  slow_start: durationOr(DEFAULTS.slowStartMs, { maxMs: TIMER.maxMs }).describe(
    "Time over which a recovered node's weight ramps up",
  ),
  canary: duration(TIMER)
    .optional()
    .describe(
      "Canary rollout: one proxy gets changed settings first, the others after it has been healthy for this long. Default: all proxies together",
    ),
  admin: listen.optional().describe("Envoy: address of the admin interface, such as 127.0.0.1:9901"),
  connect_timeout: duration(TIMER)
    .optional()
    .describe("Envoy: connection timeout, after which another node is tried. Default: 1s"),
  op_timeout: duration(TIMER)
    .optional()
    .describe("Envoy with lb_policy: timeout of a Redis command. Default: 5s"),
  dns_type: z
    .enum(["STRICT_DNS", "LOGICAL_DNS"])
    .optional()
    .describe(
      "Envoy: DNS discovery type for host names that no health check has resolved. Default: STRICT_DNS",
    ),
  lb_policy: z
    .enum(["MAGLEV", "RING_HASH"])
    .optional()
    .describe("Envoy: shard the keys of a Redis cluster across its nodes with this hash policy"),
};

/** A load balancer in a mapping, where its key is its name. */
export const namedBalancer = z.strictObject(shape).superRefine(checkBalancer).transform(toBalancer);
export const listedBalancer = z
  .strictObject({
    name: name.optional().describe("Unique name in the file. Default: CLUSTER-TYPE"),
    ...shape,
  })
  .superRefine(checkBalancer)
  .transform(toBalancer);

type BalancerInput = z.output<z.ZodObject<typeof shape>> & { readonly name?: string | undefined };
export type BalancerEntry = ReturnType<typeof toBalancer>;

/** Validates the rules that involve several keys of a load balancer. */
function checkBalancer(value: BalancerInput, context: z.RefinementCtx): void {
  const report = (key: string | readonly string[], message: string): void => {
    context.addIssue({ code: "custom", path: [key].flat(), message });
  };
  const rules = PROXY_RULES[value.type];
  const { title, modes, algorithms } = rules;
  const mode = value.mode ?? modes[0];
  if (!modes.includes(mode)) {
    report("mode", `${title} does not support mode ${mode}: use ${modes.join(" or ")}`);
  }
  const algorithm = /^[^( ]*/.exec(value.algorithm)?.[0] ?? "";
  if (!algorithms.includes(algorithm)) {
    report("algorithm", `${title} does not support ${algorithm}: use ${algorithms.join(", ")}`);
  } else if (value.type !== "haproxy" && parseAlgorithm(value.algorithm) === null) {
    report(
      "algorithm",
      `${title} supports only these forms of hashing: source, uri, hdr(NAME), url_param NAME`,
    );
  }
  if (typeof value.check === "string" && value.type !== "template") report("check", CHECK_PROBLEM);
  if (value.type !== "template" && value.template !== undefined)
    report("template", `applies only to type: template, not to ${title}: remove it`);
  if (value.type !== "template" && typeof value.path === "object") report("path", FILES_PROBLEM);
  if (value.type !== "template" && value.module !== undefined) report("module", MODULE_PROBLEM);
  if (value.type === "template") {
    const [pathNames, templateNames] = [fileNamesOf(value.path), fileNamesOf(value.template)];
    const hasModule = value.module !== undefined;
    if (value.path !== undefined && value.template !== undefined && !hasModule && pathNames !== templateNames)
      report(
        "path",
        `defines ${pathNames}, but "template" defines ${templateNames}: use the same names in both`,
      );
    if (value.template === undefined && !hasModule)
      report("template", "is missing: set it to the Liquid template of the file");
    for (const key of ["bind", "protocol"] as const)
      if (value[key] !== undefined) report(key, 'is not supported by type: template: write it in "template"');
    if (value.check === true)
      report("check", "must be a validation command with type: template, such as jq . $FILE");
  }
  const checkDirectives = (key: string | readonly string[], directives: readonly string[]): void => {
    for (const directive of directives) {
      const reason = rules.directiveProblem(directive);
      if (reason !== null) report(key, `${JSON.stringify(directive)} ${reason}`);
    }
  };
  for (const key of ["global", "defaults", "options"] as const) checkDirectives(key, value[key]);
  for (const key of value.type === "envoy" ? [] : ENVOY_KEYS)
    if (value[key] !== undefined) report(key, `applies only to Envoy, not to ${title}: remove it`);
  const isSet = {
    check: value.check === true,
    agent_check: value.agent_check !== undefined,
    slow_start: value.slow_start !== 0 && value.slow_start !== DEFAULTS.slowStartMs,
    stats_socket: value.stats_socket !== undefined,
  };
  for (const [key, message] of Object.entries(rules.unsupportedKeys))
    if (isSet[key as keyof typeof isSet]) report(key, message);
  if (value.type !== "haproxy") {
    checkBinds(["bind"], value.bind ?? [], report);
    for (const [key, frontend] of Object.entries(value.frontends)) {
      checkBinds(["frontends", key, "bind"], effectiveBindsOf(frontend), report);
      checkDirectives(["frontends", key, "options"], frontend.options);
    }
  }
  const listeners =
    value.type === "nginx" ? [{ bind: value.bind ?? [] }, ...Object.values(value.frontends)] : [];
  for (const file of listeners.flatMap(certificateFilesOf).filter((each) => each.includes("$")))
    report(
      value.bind === undefined ? "frontends" : "bind",
      `has the certificate ${JSON.stringify(file)}, but nginx reads "$" as a variable: use a symbolic link without it`,
    );
  for (const [key, { certificates = [] }] of value.type === "haproxy" ? Object.entries(value.frontends) : [])
    if (certificates.length > HAPROXY_CERTIFICATES_MAX)
      report(
        ["frontends", key, "certificates"],
        `has ${certificates.length} entries, but an HAProxy bind line fits ${HAPROXY_CERTIFICATES_MAX}: use certificates with several names, or list a directory of certificates as one entry`,
      );
  if (mode === "ads") {
    for (const key of [...hostKeysOf(value), ...DELIVERY_KEYS.filter((each) => value[each] !== undefined)])
      report(key, "cannot be used with mode: ads, which writes no file: remove it");
    return;
  }
  const isLocal = (value.deliver ?? (value.path === undefined ? "agents" : "local")) === "local";
  if (isLocal && value.path === undefined)
    report("path", "is missing: deliver: local needs the path of the file to write");
  if (value.reload !== undefined || (isLocal && value.path !== undefined))
    checkReload(value.type, value.reload, context);
  if (isLocal && value.agents !== undefined)
    report(
      "agents",
      "applies only to deliver: agents; with deliver: local, the coordinator writes the file on its own host",
    );
  for (const key of isLocal ? [] : hostKeysOf(value))
    report(
      key,
      "applies only to deliver: local; with deliver: agents, set it under agent.proxies on each agent",
    );
  if (value.quiet_max < value.quiet) report("quiet_max", "must not be shorter than quiet");
  if (mode !== "file" && (value.bind !== undefined || Object.keys(value.frontends).length > 0)) {
    report(
      value.bind === undefined ? "frontends" : "bind",
      "requires mode: file; in the other modes, define frontends in your own proxy configuration",
    );
  }
}

/** Binds use HAProxy's syntax, of which other proxy types support only a subset. */
function checkBinds(
  keyPath: readonly string[],
  binds: readonly string[],
  report: (keyPath: readonly string[], message: string) => void,
): void {
  for (const bind of binds) {
    const result = parseBind(bind);
    if (result.kind === "refused") report(keyPath, `${JSON.stringify(bind)} ${result.problem}`);
  }
}

function checkReload(type: ProxyType, reload: ReloadConfig | undefined, context: z.RefinementCtx): void {
  const { title, reloadSignal } = PROXY_RULES[type];
  const report = (message: string): void =>
    void context.addIssue({ code: "custom", path: ["reload"], message });
  const kind = reloadOf(type, reload)?.kind;
  if (kind === undefined) report(`is missing: set a reload method for ${title} (${RELOAD_METHODS})`);
  else if (reloadSignal === null && kind !== "none")
    report(`is not needed, because ${title} watches its files: remove it`);
  else if (kind === "master" && type !== "haproxy")
    report(`${title} has no master socket: use pid_file: FILE, command: COMMAND, or none`);
}

/** The reload method, or `none` if the proxy watches its files. Undefined if a required method is missing. */
function reloadOf(type: ProxyType, reload: ReloadConfig | undefined): ReloadConfig | undefined {
  return reload ?? (PROXY_RULES[type].reloadSignal === null ? { kind: "none" } : undefined);
}

/** The sorted file names as text, for comparison and for messages. */
function fileNamesOf(value: BalancerInput["path"]): string {
  return typeof value === "object" ? Object.keys(value).sort().join(", ") : "one unnamed file";
}

const FILES_PROBLEM = "must be a single path: multiple files require type: template";
const MODULE_PROBLEM = "applies only to type: template: remove it";
/** The default template with a module, whose input is then the clusters as JSON. */
const MODULE_TEMPLATE = "{{ clusters | json }}";
const CHECK_PROBLEM = "must be true or false: a validation command applies only to type: template";

/** HAProxy reads at most 64 words of a line, and each certificate takes two. */
const HAPROXY_CERTIFICATES_MAX = 25;

const ENVOY_KEYS = ["admin", "connect_timeout", "op_timeout", "dns_type", "lb_policy"] as const;

/** Keys that select which process writes the file. */
const DELIVERY_KEYS = ["deliver", "agents"] as const;

/** Host-specific keys, with their values when they are not set. */
const HOST_KEYS = {
  path: undefined,
  module: undefined,
  reload: undefined,
  stats_socket: undefined,
  program: undefined,
  health: undefined,
  health_timeout: undefined,
  validate_timeout: undefined,
  quiet: DEFAULTS.quietMs,
  quiet_max: DEFAULTS.quietMaxMs,
  reload_every: DEFAULTS.reloadEveryMs,
} as const;

function hostKeysOf(value: BalancerInput): readonly string[] {
  const keys = Object.keys(HOST_KEYS) as (keyof typeof HOST_KEYS)[];
  const given: string[] = keys.filter((key) => value[key] !== HOST_KEYS[key]);
  return value.extra_files.length === 0 ? given : [...given, "extra_files"];
}

function toBalancer(value: BalancerInput) {
  const mode = value.mode ?? PROXY_RULES[value.type].modes[0];
  const fileDelivery = value.deliver ?? (value.path === undefined ? "agents" : "local");
  const deliver = mode === "ads" ? mode : fileDelivery;
  return {
    name: value.name,
    /** Null for the cluster under which the load balancer is defined. */
    clusters: value.clusters ?? null,
    bind: value.bind ?? null,
    config: {
      type: value.type,
      mode: mode === "ads" ? "file" : mode,
      deliver,
      ...(value.agents === undefined ? {} : { agents: value.agents }),
      target:
        deliver === "local" && value.path !== undefined ? toTarget({ ...value, path: value.path }) : null,
      frontends: mapValues(value.frontends, toFrontend),
      algorithm: value.algorithm,
      protocol: value.protocol ?? null,
      globalOptions: value.global,
      defaultsOptions: value.defaults,
      backendOptions: value.options,
      isCheckedByProxy: value.check === true,
      template: value.template ?? (value.module === undefined ? "" : MODULE_TEMPLATE),
      mayBeEmpty: value.may_be_empty,
      slowStartMs: value.slow_start,
      ...(value.agent_check === undefined ? {} : { agentCheckPort: value.agent_check }),
      ...(value.canary === undefined ? {} : { canaryMs: value.canary }),
      ...(value.type === "envoy" ? { envoy: toEnvoy(value) } : {}),
    },
  } as const;
}

function toEnvoy(value: BalancerInput): EnvoyConfig {
  return {
    admin: value.admin ?? null,
    connectTimeoutMs: value.connect_timeout ?? DEFAULTS.envoy.connectTimeoutMs,
    opTimeoutMs: value.op_timeout ?? DEFAULTS.envoy.opTimeoutMs,
    dnsType: value.dns_type ?? DEFAULTS.envoy.dnsType,
    lbPolicy: value.lb_policy ?? null,
  };
}

type TargetInput = z.output<z.ZodObject<typeof targetShape>> & {
  readonly type: ProxyType;
  readonly path: string | Readonly<Record<string, string>>;
  readonly check?: boolean | string | undefined;
  readonly reload?: ReloadConfig | undefined;
};

function toTarget(value: TargetInput): ProxyTargetConfig {
  const files = typeof value.path === "string" ? { path: value.path } : value.path;
  return {
    path: Object.values(files)[0] ?? "",
    ...(typeof value.path === "string" ? {} : { files }),
    program: value.program ?? PROXY_RULES[value.type].program,
    check: typeof value.check === "string" ? value.check : "",
    ...(value.module === undefined ? {} : { module: value.module }),
    health: value.health ?? "",
    ...(value.health_timeout === undefined ? {} : { healthTimeoutMs: value.health_timeout }),
    ...(value.validate_timeout === undefined ? {} : { validateTimeoutMs: value.validate_timeout }),
    extraFiles: value.extra_files,
    // Validation has already reported a missing reload method.
    reload: reloadOf(value.type, value.reload) ?? { kind: "none" },
    quietMs: value.quiet,
    quietMaxMs: value.quiet_max,
    reloadEveryMs: value.reload_every,
    statsSocket: value.stats_socket ?? null,
  };
}
