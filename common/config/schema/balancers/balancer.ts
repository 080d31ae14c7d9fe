import * as z from "zod";
import { formatAddress } from "../../../model/address.js";
import { formatDuration } from "../../../text/duration.js";
import {
  CONFIG_DEFAULTS,
  DEFAULT_ALGORITHM,
  DEFAULT_SLOW_START_MS,
  hasDefaultSlowStart,
} from "../../defaults.js";
import { parseAlgorithm } from "../../proxies/algorithm.js";
import { parseBind } from "../../proxies/bind.js";
import { PROXY_RULES } from "../../proxies/proxy-rules.js";
import { certificateFilesOf, effectiveBindsOf } from "../../proxies/route-table.js";
import { byteSize } from "../byte-size.js";
import { byName, printedAs } from "../codec.js";
import type { ModelOf } from "../codec.js";
import { checkFrontend } from "./frontend-rules.js";
import { frontendBind, frontendKeys } from "./frontend.js";
import {
  defaulted,
  givenKeys,
  key,
  nullable,
  optional,
  optionalOr,
  printKeys,
  section,
  splitFields,
} from "../keys.js";
import type { FieldsOf, InputOf } from "../keys.js";
import type { Place, ReportKey } from "../place.js";
import {
  checkReload,
  checkTemplateKeys,
  fileCheck,
  filePath,
  proxyType,
  targetKeys,
  toTarget,
} from "./proxy-target.js";
import { delay, labels, line, lines, listen, name, oneOrMore, oneOrNamed, timer } from "../values.js";

const ALGORITHM =
  /^(roundrobin|static-rr|leastconn|first|hash|source|uri|url_param|hdr|random|rdp-cookie|sticky)(\([^()\s]+\))?( [^\s].*)?$/;
const algorithm = line.regex(
  ALGORITHM,
  "is not an HAProxy balance algorithm: use roundrobin, leastconn, source, random, uri, …",
);

const agentSelector = labels.refine((value) => Object.keys(value).length > 0, {
  message: "is empty: add a label, or remove the key to select all agents",
});
const frontends = byName(section(frontendKeys).check(checkFrontend), z.string());

const adminAddress = printedAs(listen, (at) => formatAddress({ kind: "tcp", ...at }));

const retryBuffer = byteSize({
  minBytes: 2 ** 10,
  maxBytes: 2 ** 30,
  advice: "use 1KiB to 1GiB, such as 64MiB",
});

/** The uppercase values are Envoy's own enum names. */
const envoyKeys = {
  admin: nullable("admin", adminAddress).describe(
    "Envoy: address of the admin interface, such as `127.0.0.1:9901`",
  ),
  connectTimeoutMs: optionalOr("connect_timeout", timer, 1_000)
    .showDefault()
    .describe("Envoy: try another node after this time. Raise it for distant nodes"),
  retryBufferBytes: optional("retry_buffer", retryBuffer)
    .showDefault(CONFIG_DEFAULTS.balancer.retryBufferBytes)
    .describe("Envoy: largest request body that is always kept for a retry"),
  opTimeoutMs: optionalOr("op_timeout", timer, 5_000)
    .showDefault()
    .describe("Envoy with `lb_policy`: timeout of a Redis command"),
  dnsType: optionalOr("dns_type", z.enum(["STRICT_DNS", "LOGICAL_DNS"]), "STRICT_DNS")
    .showDefault()
    .describe(
      "Envoy: discovery of host names that no check has resolved. `LOGICAL_DNS` applies to clusters of one node",
    ),
  lbPolicy: nullable("lb_policy", z.enum(["MAGLEV", "RING_HASH"])).describe(
    "Envoy: shard Redis keys across the nodes with this hash policy",
  ),
};
export type EnvoyConfig = FieldsOf<typeof envoyKeys>;

const hostKeys = {
  path: optional("path", filePath).describe(
    "The file to write; required with `deliver: local`. Type `template` also accepts paths by name",
  ),
  ...targetKeys,
};

/** Keys that select which process writes the file. */
const deliveryKeys = {
  deliver: optional("deliver", z.enum(["local", "agents"])).describe(
    "Who writes the file: the coordinator on its own host, or the agents that declare the proxy. Default: `local` with `path`, else `agents`",
  ),
  agents: optional("agents", agentSelector).describe(
    "With `deliver: agents`, only the agents with these labels write the file",
  ),
};

const balancerKeys = {
  type: key("type", proxyType).describe("The proxy to configure. `template` renders any other file"),
  clusters: optional("clusters", oneOrMore(z.string())).describe(
    "Clusters to route to, in order. Default: the enclosing cluster",
  ),
  mode: optional("mode", z.enum(["file", "include", "marker", "ads"])).describe(
    "What clusterduck manages: the whole `file`, an `include` file next to yours, the lines between `#<servers>` and `#</servers>` (`marker`), or Envoy over xDS (`ads`). Default: `include`; Envoy: `ads`",
  ),
  ...deliveryKeys,
  ...hostKeys,
  bind: optional("bind", frontendBind).describe("Shorthand for the frontend of a single cluster"),
  /** The key is the cluster's name, unless the frontend sets `cluster` or `routes`. */
  frontends: defaulted("frontends", frontends, {})
    .printedIfEmpty()
    .describe("With mode `file` or `ads`: listeners by name"),
  algorithm: defaulted("algorithm", algorithm, DEFAULT_ALGORITHM).describe(
    "How to choose a node: `roundrobin`, `leastconn`, `source`, `random`, `uri`, `hdr(NAME)` or `url_param NAME`. HAProxy accepts its other `balance` algorithms too",
  ),
  protocol: nullable("protocol", z.enum(["http", "tcp"])).describe(
    "Proxy in HTTP or TCP mode. Default: by cluster type",
  ),
  globalOptions: defaulted("global", lines, []).describe(
    "With `mode: file`: lines for HAProxy's `global` section or nginx's top level",
  ),
  defaultsOptions: defaulted("defaults", lines, []).describe(
    "With `mode: file`: lines for HAProxy's `defaults` section or nginx's `http` block",
  ),
  backendOptions: defaulted("options", lines, []).describe(
    "Lines for every backend or upstream, in the proxy's own syntax",
  ),
  check: optional("check", z.union([z.boolean(), fileCheck])).describe(
    "If unset, a proxy with mode `file` or `ads` skips servers that fail its own check, but never all. `true` lets it skip all, and `false` none. Type `template`: a command that validates `$FILE` or `$FILES`",
  ),
  agentCheckPort: optional("agent_check", z.int().min(1).max(65_535)).describe(
    "HAProxy: port of the agent check on each node's host, a fallback for when the coordinators are unavailable",
  ),
  template: optionalOr("template", oneOrNamed(z.string().min(1).max(1_000_000)), "").describe(
    "Type `template`: the Liquid template, or templates by name",
  ),
  mayBeEmpty: defaulted("may_be_empty", z.boolean(), false).describe(
    "Render the file even if none of its clusters has a node",
  ),
  /** The weight ramps from 10% to 100%. 0 gives it full weight immediately. */
  slowStartMs: optional("slow_start", delay).describe(
    `Ramp up a recovered node's weight over this time, so that its caches warm up. Default: none if the proxy skips failing servers, else \`${formatDuration(DEFAULT_SLOW_START_MS)}\``,
  ),
  canaryMs: optional("canary", timer).describe(
    "Give changed settings to one proxy first, and to the others after it has been healthy this long",
  ),
  ...envoyKeys,
};
const listedKeys = {
  name: optional("name", name).describe(
    "Unique name, for a load balancer in a list. Default: `CLUSTER-TYPE`",
  ),
  ...balancerKeys,
};

/** A load balancer in a mapping, where its key is its name. */
export const namedBalancer = section(balancerKeys).check(checkBalancer).map(toBalancer);
export const listedBalancer = section(listedKeys).check(checkBalancer).map(toBalancer);

type BalancerInput = InputOf<typeof balancerKeys>;
export type BalancerEntry = ModelOf<typeof namedBalancer>;
/** `normalise` assigns the name, completes the clusters, and turns `bind` into a frontend. */
export type BalancerConfig = Omit<BalancerEntry, "name" | "clusters" | "bind" | "place"> & {
  readonly name: string;
  readonly clusters: readonly string[];
};

export function withNames(entries: Readonly<Record<string, BalancerEntry>>): readonly BalancerEntry[] {
  return Object.entries(entries).map(([name, entry]) => ({ ...entry, name }));
}

/** The default template with a module, whose input is then the clusters as JSON. */
const MODULE_TEMPLATE = "{{ clusters | json }}";

function toBalancer({ check, ...fields }: FieldsOf<typeof listedKeys>, place: Place) {
  const [{ path, ...host }, others] = splitFields(hostKeys, fields);
  const [envoy, settings] = splitFields(envoyKeys, others);
  const { type, mode = PROXY_RULES[type].modes[0] } = settings;
  const command = typeof check === "string" ? check : "";
  return {
    ...settings,
    place,
    mode: mode === "ads" ? "file" : mode,
    /** `ads`: there is no file; Envoy subscribes to a coordinator's aggregated discovery service (xDS). */
    deliver: mode === "ads" ? mode : (settings.deliver ?? (path === undefined ? "agents" : "local")),
    /** The local proxy for `deliver: local`, otherwise null. Agents use their own `proxies` section. */
    target: path === undefined ? null : toTarget({ ...host, type, path, check: command }, place),
    isCheckedByProxy: check === true,
    /** A field of its own, because stored configurations have `isCheckedByProxy: false` for an unset key too. */
    ...(check === false && type !== "template" && { isProxyCheckOff: true }),
    slowStartMs: settings.slowStartMs ?? DEFAULT_SLOW_START_MS,
    ...(settings.slowStartMs === DEFAULT_SLOW_START_MS && { isSlowStartSet: true }),
    template: settings.template || (host.module === undefined ? "" : MODULE_TEMPLATE),
    ...(type === "envoy" && { envoy }),
  } as const;
}

const PRINTED_FIRST =
  "type clusters mode deliver agents path reload program module extra_files stats_socket health health_timeout validate_timeout";

export function printBalancer({ target, envoy, deliver, ...settings }: BalancerConfig) {
  const fields = {
    ...settings,
    ...target,
    ...envoy,
    ...(deliver === "ads" ? { mode: deliver } : { deliver }),
    slowStartMs: hasDefaultSlowStart(settings) ? undefined : settings.slowStartMs,
    path: target?.files ?? target?.path,
    check: target?.check || settings.isCheckedByProxy || (settings.isProxyCheckOff ? false : undefined),
  };
  return printKeys(balancerKeys, fields, PRINTED_FIRST);
}

/** HAProxy reads at most 64 words of a line, and each certificate takes two. */
const HAPROXY_CERTIFICATES_MAX = 25;

/** Validates the rules that involve several keys of a load balancer. */
function checkBalancer(value: BalancerInput, report: ReportKey): void {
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
  checkTemplateKeys(value, report);
  if (value.type !== "template" && value.template !== undefined)
    report("template", `applies only to type: template, not to ${title}: remove it`);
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
  for (const key of value.type === "envoy" ? [] : givenKeys(envoyKeys, value))
    report(key, `applies only to Envoy, not to ${title}: remove it`);
  const isSet = {
    check: value.check === true,
    agent_check: value.agent_check !== undefined,
    slow_start: ![0, DEFAULT_SLOW_START_MS].includes(value.slow_start ?? 0),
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
    for (const key of givenKeys({ ...hostKeys, ...deliveryKeys }, value))
      report(key, "cannot be used with mode: ads, which writes no file: remove it");
    return;
  }
  const isLocal = (value.deliver ?? (value.path === undefined ? "agents" : "local")) === "local";
  if (isLocal && value.path === undefined)
    report("path", "is missing: deliver: local needs the path of the file to write");
  if (value.reload !== undefined || (isLocal && value.path !== undefined))
    checkReload(value.type, value.reload, report);
  if (isLocal && value.agents !== undefined)
    report(
      "agents",
      "applies only to deliver: agents; with deliver: local, the coordinator writes the file on its own host",
    );
  for (const key of isLocal ? [] : givenKeys(hostKeys, value))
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
function checkBinds(keyPath: readonly string[], binds: readonly string[], report: ReportKey): void {
  for (const bind of binds) {
    const result = parseBind(bind);
    if (result.kind === "refused") report(keyPath, `${JSON.stringify(bind)} ${result.problem}`);
  }
}

/** The sorted file names as text, for comparison and for messages. */
function fileNamesOf(value: BalancerInput["path"]): string {
  return typeof value === "object" ? Object.keys(value).sort().join(", ") : "one unnamed file";
}
