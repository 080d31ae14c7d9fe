import * as z from "zod";
import { parseAlgorithm } from "../algorithm.js";
import { parseBind } from "../bind.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import type { EnvoyConfig, ModuleConfig, ProxyKind, ProxyTargetConfig, ReloadConfig } from "../model.js";
import { PROXY_RULES } from "../proxy-kinds.js";
import {
  TIMER,
  duration,
  durationOr,
  givenOptions,
  labels,
  line,
  lines,
  listen,
  name,
  oneOrMore,
  oneOrNamed,
  path,
} from "./values.js";

const DEFAULTS = CONFIG_DEFAULTS.balancer;
const RELOAD_WAYS = "master: /socket, pid_file: /file, command: text, or none";

const reload = z
  .union(
    [
      z.literal("none"),
      z.strictObject({ master: path.describe("HAProxy's master socket (haproxy -W -S /path)") }),
      z.strictObject({ pid_file: path.describe("Signal the master process named in this file to take it") }),
      z.strictObject({
        command: line.min(1).describe("Your own command; exit code 0 is success"),
        timeout: durationOr(DEFAULTS.reloadCommandTimeoutMs, TIMER),
      }),
    ],
    { error: `is not a way to reload: use ${RELOAD_WAYS}` },
  )
  .transform((value): ReloadConfig => {
    if (value === "none") return { kind: "none" };
    if ("master" in value) return { kind: "master", socket: value.master };
    if ("pid_file" in value) return { kind: "pidFile", path: value.pid_file };
    return { kind: "command", command: value.command, timeoutMs: value.timeout };
  });

const targetShape = {
  module: z
    .union([
      path.transform((value) => ({ path: value, options: {} })),
      z.strictObject({ path, options: givenOptions }),
    ])
    .optional()
    .describe(
      "With type template: a JavaScript module that writes the file instead; its path, or path and options",
    ),
  program: path.optional().describe("The proxy's program, to check a file before it is used"),
  extra_files: oneOrMore(path).prefault([]).describe("Further files that the proxy is started with"),
  quiet: durationOr(DEFAULTS.quietMs, { maxMs: TIMER.maxMs }).describe(
    "Wait this long for further changes; removals do not wait",
  ),
  quiet_max: durationOr(DEFAULTS.quietMaxMs, { maxMs: TIMER.maxMs }).describe("But never longer than this"),
  reload_every: durationOr(DEFAULTS.reloadEveryMs, { maxMs: TIMER.maxMs }).describe(
    "At most one reload in this time, except for a new Redis primary",
  ),
  stats_socket: path.optional().describe("Where the proxy can be asked what it runs: HAProxy's stats socket"),
  health: line
    .min(1)
    .optional()
    .describe(
      "Your own command whose exit code 0 says that the proxy serves; where it does not any more, changed settings are taken back",
    ),
};

const filePath = oneOrNamed(path).refine(
  (value) => typeof value === "string" || new Set(Object.values(value)).size === Object.keys(value).length,
  { message: "has one path twice: each file needs its own" },
);

const fileCheck = line
  .min(1)
  .describe(
    "With type template: a command that judges the new file, $FILE, or the folder of several, $FILES",
  );

const KINDS = Object.keys(PROXY_RULES) as [ProxyKind, ...ProxyKind[]];

/** An entry of an agent's `proxies`: what may be written on its host. */
export const proxyTarget = z
  .strictObject({
    type: z.enum(KINDS).default("haproxy"),
    path: filePath.describe(
      "The file that is ours (or holds our marked lines); with type template, also several by name",
    ),
    reload: reload.optional().describe(`How the proxy takes a new file: ${RELOAD_WAYS}`),
    ...targetShape,
    check: fileCheck.optional(),
  })
  .superRefine((value, context) => {
    reloadAgrees(value.type, value.reload, context);
    if (typeof value.path !== "string" && value.type !== "template")
      context.addIssue({ code: "custom", path: ["path"], message: FILES_PROBLEM });
    if (value.check !== undefined && value.type !== "template")
      context.addIssue({ code: "custom", path: ["check"], message: CHECK_PROBLEM });
    if (value.module !== undefined && value.type !== "template")
      context.addIssue({ code: "custom", path: ["module"], message: MODULE_PROBLEM });
    const lacked = value.stats_socket === undefined ? undefined : PROXY_RULES[value.type].lacks.stats_socket;
    if (lacked !== undefined) context.addIssue({ code: "custom", path: ["stats_socket"], message: lacked });
  })
  .transform((value) => ({ type: value.type, ...toTarget(value) }));

const frontend = z.strictObject({
  bind: oneOrMore(
    z.union([line.min(1), z.int().min(1).max(65_535)], {
      error: "expected a port, or an address as HAProxy's bind takes it",
    }),
  )
    .transform((binds) => binds.map((bind) => (typeof bind === "number" ? `:${bind}` : bind)))
    .describe("Where the proxy listens, such as :80 or 127.0.0.1:8080"),
  options: lines.prefault([]).describe("Further lines of the frontend"),
  cluster: z
    .string()
    .optional()
    .describe("The cluster it leads to; default: the one that it is called after"),
  role: z
    .enum(["primary", "replica"])
    .optional()
    .describe("Redis: only nodes that have this role get its traffic, and follow changes of it"),
});

const ALGORITHM =
  /^(roundrobin|static-rr|leastconn|first|hash|source|uri|url_param|hdr|random|rdp-cookie|sticky)(\([^()\s]+\))?( [^\s].*)?$/;

const shape = {
  type: z.enum(KINDS).describe("The proxy; all else means the same for each"),
  clusters: oneOrMore(z.string()).optional().describe("Clusters it serves, in order"),
  mode: z
    .enum(["file", "include", "marker", "ads"])
    .optional()
    .describe(
      "file: the whole file is ours; include: a file beside yours; marker: the lines between #<servers> and #</servers>; ads: Envoy asks a coordinator. Default: include, for Envoy ads",
    ),
  deliver: z
    .enum(["local", "agents"])
    .optional()
    .describe(
      "Who writes it: this coordinator's host, or every agent that declares the proxy; default: local when path is given",
    ),
  agents: labels
    .refine((value) => Object.keys(value).length > 0, {
      message: "names no label: leave it out for every agent",
    })
    .optional()
    .describe("Only agents with these labels write it, of those that declare the proxy"),
  path: filePath.optional().describe("The file to write; with type template, also several by name"),
  reload: reload.optional().describe(`How the proxy takes a new file: ${RELOAD_WAYS}`),
  ...targetShape,
  bind: frontend.shape.bind.optional().describe("Frontend of the only cluster, short for frontends"),
  frontends: z
    .record(z.string(), frontend)
    .prefault({})
    .describe("With mode file or ads: where the proxy listens, by cluster"),
  algorithm: line
    .regex(
      ALGORITHM,
      "is not an algorithm of HAProxy's balance: use roundrobin, leastconn, source, random, uri, …",
    )
    .default(DEFAULTS.algorithm)
    .describe("In the words of HAProxy's balance, for every proxy"),
  protocol: z.enum(["http", "tcp"]).optional().describe("Default: what the cluster's type says"),
  global: lines.prefault([]).describe("Further lines of the whole process, in the proxy's own language"),
  defaults: lines.prefault([]).describe("Further lines of HAProxy's defaults, or nginx's http"),
  options: lines.prefault([]).describe("Further lines of every backend or upstream"),
  check: z
    .union([z.boolean(), fileCheck])
    .default(DEFAULTS.isCheckedByProxy)
    .describe(
      "Let the proxy check the servers as well; with type template, a command that judges the new file, $FILE",
    ),
  agent_check: z
    .int()
    .min(1)
    .max(65_535)
    .optional()
    .describe(
      "HAProxy: the port where it asks the agent on each node's host, for when no coordinator decides",
    ),
  template: oneOrNamed(z.string().min(1).max(1_000_000))
    .optional()
    .describe("With type template: the text of the file, in Liquid, or of several by name"),
  may_be_empty: z
    .boolean()
    .default(DEFAULTS.mayBeEmpty)
    .describe("Render it though none of its clusters has a node"),
  slow_start: durationOr(DEFAULTS.slowStartMs, { maxMs: TIMER.maxMs }).describe(
    "Time over which a returning node's weight grows back",
  ),
  canary: duration(TIMER)
    .optional()
    .describe(
      "One proxy takes changed settings first, the others once it has been well for this time; default: all at once",
    ),
  admin: listen.optional().describe("Envoy: where it answers people, such as 127.0.0.1:9901"),
  connect_timeout: duration(TIMER)
    .optional()
    .describe("Envoy: how long a connection to a node may take before another one is tried; default: 1s"),
  op_timeout: duration(TIMER)
    .optional()
    .describe("Envoy with lb_policy: how long a Redis command may take; default: 5s"),
  dns_type: z
    .enum(["STRICT_DNS", "LOGICAL_DNS"])
    .optional()
    .describe("Envoy: how names that no check has found are looked up; default: STRICT_DNS"),
  lb_policy: z
    .enum(["MAGLEV", "RING_HASH"])
    .optional()
    .describe("Envoy: spread a Redis cluster's keys over all of its nodes, each of which has a part of them"),
};

/** A balancer, before its name and clusters are known. */
export const namedBalancer = z.strictObject(shape).superRefine(agrees).transform(toBalancer);
export const listedBalancer = z
  .strictObject({
    name: name.optional().describe("Unique in the whole file; default: CLUSTER-TYPE"),
    ...shape,
  })
  .superRefine(agrees)
  .transform(toBalancer);

type BalancerInput = z.output<z.ZodObject<typeof shape>> & { readonly name?: string | undefined };
export type BalancerEntry = ReturnType<typeof toBalancer>;

/** What the keys must say together. */
function agrees(value: BalancerInput, context: z.RefinementCtx): void {
  const problem = (key: string | readonly string[], message: string): void => {
    context.addIssue({ code: "custom", path: [key].flat(), message });
  };
  const rules = PROXY_RULES[value.type];
  const { title, modes, algorithms } = rules;
  const mode = value.mode ?? modes[0];
  if (!modes.includes(mode)) {
    problem("mode", `${mode} is nothing that ${title} can do: use ${modes.join(" or ")}`);
  }
  const algorithm = /^[^( ]*/.exec(value.algorithm)?.[0] ?? "";
  if (!algorithms.includes(algorithm)) {
    problem("algorithm", `${title} has no ${algorithm}: use ${algorithms.join(", ")}`);
  } else if (value.type !== "haproxy" && parseAlgorithm(value.algorithm) === null) {
    problem("algorithm", `${title} knows it in these forms only: source, uri, hdr(NAME), url_param NAME`);
  }
  if (typeof value.check === "string" && value.type !== "template") problem("check", CHECK_PROBLEM);
  if (value.type !== "template" && value.template !== undefined)
    problem("template", `belongs to type: template; ${title} has a renderer of its own`);
  if (value.type !== "template" && typeof value.path === "object") problem("path", FILES_PROBLEM);
  if (value.type !== "template" && value.module !== undefined) problem("module", MODULE_PROBLEM);
  if (value.type === "template") {
    const [places, texts] = [namesOf(value.path), namesOf(value.template)];
    const isWritten = value.module !== undefined;
    if (value.path !== undefined && value.template !== undefined && !isWritten && places !== texts)
      problem("path", `names ${places}, and "template" ${texts}: give both the same names`);
    if (value.template === undefined && !isWritten)
      problem("template", "is missing: the text of the file, in Liquid");
    for (const key of ["bind", "protocol"] as const)
      if (value[key] !== undefined) problem(key, "means nothing to a template: write it into the text");
    if (value.check === true) problem("check", "is a command here, such as jq . $FILE");
  }
  const lines = { global: value.global, defaults: value.defaults, options: value.options };
  for (const [key, each] of Object.entries(lines)) {
    for (const line of each) {
      const why = rules.lineProblem(line);
      if (why !== null) problem(key, `${JSON.stringify(line)} ${why}`);
    }
  }
  for (const key of value.type === "envoy" ? [] : ENVOY_KEYS)
    if (value[key] !== undefined) problem(key, `is a word of Envoy's, and this is ${title}`);
  const isAsked = {
    check: value.check === true,
    agent_check: value.agent_check !== undefined,
    slow_start: value.slow_start !== 0 && value.slow_start !== DEFAULTS.slowStartMs,
    stats_socket: value.stats_socket !== undefined,
  };
  for (const [key, message] of Object.entries(rules.lacks))
    if (isAsked[key as keyof typeof isAsked]) problem(key, message);
  if (value.type !== "haproxy") {
    bindsAgree(["bind"], value.bind ?? [], problem);
    for (const [cluster, { bind, options }] of Object.entries(value.frontends)) {
      bindsAgree(["frontends", cluster, "bind"], bind, problem);
      for (const line of options) {
        const why = rules.lineProblem(line);
        if (why !== null) problem(["frontends", cluster, "options"], `${JSON.stringify(line)} ${why}`);
      }
    }
  }
  if (mode === "ads") {
    for (const key of [...hostKeysOf(value), ...AGENT_KEYS.filter((each) => value[each] !== undefined)])
      problem(key, "belongs to a file; with mode: ads there is none");
    return;
  }
  const isLocal = (value.deliver ?? (value.path === undefined ? "agents" : "local")) === "local";
  if (isLocal && value.path === undefined)
    problem("path", "is missing: with deliver: local it names the file to write");
  if (value.reload !== undefined || (isLocal && value.path !== undefined))
    reloadAgrees(value.type, value.reload, context);
  if (isLocal && value.agents !== undefined)
    problem(
      "agents",
      "belongs to deliver: agents; with deliver: local this coordinator's host writes the file",
    );
  for (const key of isLocal ? [] : hostKeysOf(value))
    problem(key, "belongs to deliver: local; agents have it in their own proxies section");
  if (value.quiet_max < value.quiet) problem("quiet_max", "is shorter than quiet");
  if (mode !== "file" && (value.bind !== undefined || Object.keys(value.frontends).length > 0)) {
    problem(
      value.bind === undefined ? "frontends" : "bind",
      "needs mode: file; with the other modes frontends stand in your own file",
    );
  }
}

/** The words are HAProxy's, and not all of them mean something elsewhere. */
function bindsAgree(
  place: readonly string[],
  binds: readonly string[],
  problem: (place: readonly string[], message: string) => void,
): void {
  for (const bind of binds) {
    const reading = parseBind(bind);
    if (reading.kind === "refused") problem(place, `${JSON.stringify(bind)} ${reading.problem}`);
  }
}

function reloadAgrees(type: ProxyKind, reload: ReloadConfig | undefined, context: z.RefinementCtx): void {
  const { title, reloadSignal } = PROXY_RULES[type];
  const problem = (message: string): void =>
    void context.addIssue({ code: "custom", path: ["reload"], message });
  const kind = reloadOf(type, reload)?.kind;
  if (kind === undefined) problem(`is missing: say how ${title} takes a new file (${RELOAD_WAYS})`);
  else if (reloadSignal === null && kind !== "none")
    problem(`is nothing that ${title} needs, which reads its files by itself: leave it out`);
  else if (kind === "master" && type !== "haproxy")
    problem(`${title} has no master socket: use pid_file: /file, command: text, or none`);
}

/** Undefined: somebody has to say it. */
function reloadOf(type: ProxyKind, reload: ReloadConfig | undefined): ReloadConfig | undefined {
  return reload ?? (PROXY_RULES[type].reloadSignal === null ? { kind: "none" } : undefined);
}

/** Of several files, their names; in words, so that they can be compared and told. */
function namesOf(value: BalancerInput["path"]): string {
  return typeof value === "object" ? Object.keys(value).sort().join(", ") : "one file without a name";
}

const FILES_PROBLEM = "is one file here: several by name belong to type: template";
const MODULE_PROBLEM = "belongs to type: template: this proxy has a renderer of its own";
/** What a module gets. */
const MODULE_TEMPLATE = "{{ clusters | json }}";
const CHECK_PROBLEM = "is a command with type: template only: this proxy's own program judges its file";

/** Keys that only Envoy has a use for. */
const ENVOY_KEYS = ["admin", "connect_timeout", "op_timeout", "dns_type", "lb_policy"] as const;

/** Keys that say who writes a file. */
const AGENT_KEYS = ["deliver", "agents"] as const;

/** Keys that say something of one host, and what they are when nobody gave them. */
const HOST_KEYS = {
  path: undefined,
  module: undefined,
  reload: undefined,
  stats_socket: undefined,
  program: undefined,
  health: undefined,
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
  const byFile = value.deliver ?? (value.path === undefined ? "agents" : "local");
  const deliver = mode === "ads" ? mode : byFile;
  return {
    name: value.name,
    /** null: the cluster it stands in. */
    clusters: value.clusters ?? null,
    bind: value.bind ?? null,
    config: {
      type: value.type,
      mode: mode === "ads" ? "file" : mode,
      deliver,
      ...(value.agents === undefined ? {} : { agents: value.agents }),
      target:
        deliver === "local" && value.path !== undefined ? toTarget({ ...value, path: value.path }) : null,
      frontends: Object.fromEntries(
        Object.entries(value.frontends).map(([name, { bind, options, cluster, role }]) => [
          name,
          {
            bind,
            options,
            ...(cluster === undefined ? {} : { cluster }),
            ...(role === undefined ? {} : { role }),
          },
        ]),
      ),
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

type TargetInput = {
  readonly type: ProxyKind;
  readonly path: string | Readonly<Record<string, string>>;
  readonly program?: string | undefined;
  readonly check?: boolean | string | undefined;
  readonly module?: ModuleConfig | undefined;
  readonly health?: string | undefined;
  readonly extra_files: readonly string[];
  readonly reload?: ReloadConfig | undefined;
  readonly quiet: number;
  readonly quiet_max: number;
  readonly reload_every: number;
  readonly stats_socket?: string | undefined;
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
    extraFiles: value.extra_files,
    // Where it has to be given, it is.
    reload: reloadOf(value.type, value.reload) ?? { kind: "none" },
    quietMs: value.quiet,
    quietMaxMs: value.quiet_max,
    reloadEveryMs: value.reload_every,
    statsSocket: value.stats_socket ?? null,
  };
}
