import * as z from "zod";
import { formatAddress } from "../../../model/address.js";
import { DEFAULT_ALGORITHM, DEFAULT_SLOW_START_MS, hasDefaultSlowStart } from "../../defaults.js";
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
    "Envoy: address of the admin interface, such as 127.0.0.1:9901",
  ),
  /** Raise it for nodes with high latency. */
  connectTimeoutMs: optionalOr("connect_timeout", timer, 1_000).describe(
    "Envoy: connection timeout, after which another node is tried. Default: 1s",
  ),
  retryBufferBytes: optional("retry_buffer", retryBuffer).describe(
    "Envoy: largest request body that is kept in memory for a retry on another node. Default: 16MiB",
  ),
  opTimeoutMs: optionalOr("op_timeout", timer, 5_000).describe(
    "Envoy with lb_policy: timeout of a Redis command. Default: 5s",
  ),
  dnsType: optionalOr("dns_type", z.enum(["STRICT_DNS", "LOGICAL_DNS"]), "STRICT_DNS").describe(
    "Envoy: DNS discovery type for host names that no health check has resolved. Default: STRICT_DNS",
  ),
  lbPolicy: nullable("lb_policy", z.enum(["MAGLEV", "RING_HASH"])).describe(
    "Envoy: shard the keys of a Redis cluster across its nodes with this hash policy",
  ),
};
export type EnvoyConfig = FieldsOf<typeof envoyKeys>;

const hostKeys = {
  path: optional("path", filePath).describe(
    "The file to write. With type template, also a mapping of names to paths",
  ),
  ...targetKeys,
};

/** Keys that select which process writes the file. */
const deliveryKeys = {
  deliver: optional("deliver", z.enum(["local", "agents"])).describe(
    "Where the file is written: on the coordinator's host (local), or by every agent that declares the proxy (agents). Default: local if path is set",
  ),
  agents: optional("agents", agentSelector).describe(
    "Label selector: only matching agents that declare the proxy write the file",
  ),
};

const balancerKeys = {
  type: key("type", proxyType).describe("Load balancer type"),
  clusters: optional("clusters", oneOrMore(z.string())).describe("Clusters to route to, in order"),
  mode: optional("mode", z.enum(["file", "include", "marker", "ads"])).describe(
    "What clusterduck manages. file: the whole file; include: a separate file next to yours; marker: the lines between #<servers> and #</servers>; ads: no file, Envoy uses xDS. Default: include, or ads for Envoy",
  ),
  ...deliveryKeys,
  ...hostKeys,
  bind: optional("bind", frontendBind).describe(
    "Listen address if there is only one cluster. Shorthand for frontends",
  ),
  /** The key is the cluster's name, unless the frontend sets `cluster` or `routes`. */
  frontends: defaulted("frontends", frontends, {})
    .printedIfEmpty()
    .describe("With mode file or ads: listen addresses, each with a cluster or with routes"),
  algorithm: defaulted("algorithm", algorithm, DEFAULT_ALGORITHM).describe(
    "Load balancing algorithm, in HAProxy balance syntax for every type",
  ),
  protocol: nullable("protocol", z.enum(["http", "tcp"])).describe(
    "Proxy in HTTP or TCP mode. Default: derived from the cluster type",
  ),
  globalOptions: defaulted("global", lines, []).describe(
    "Extra process-wide directives, in the proxy's own syntax",
  ),
  defaultsOptions: defaulted("defaults", lines, []).describe(
    "Extra directives for HAProxy's defaults section or nginx's http block",
  ),
  backendOptions: defaulted("options", lines, []).describe("Extra directives for every backend or upstream"),
  check: optional("check", z.union([z.boolean(), fileCheck])).describe(
    "By default, a proxy with mode file or ads skips servers that fail its own check, but never all. true lets it skip all, and false none. With type template: a command that validates the new file ($FILE)",
  ),
  agentCheckPort: optional("agent_check", z.int().min(1).max(65_535)).describe(
    "HAProxy: port of the agent check on each node's host, a fallback for when the coordinators are unavailable",
  ),
  template: optionalOr("template", oneOrNamed(z.string().min(1).max(1_000_000)), "").describe(
    "With type template: the Liquid template, or a mapping of names to templates",
  ),
  mayBeEmpty: defaulted("may_be_empty", z.boolean(), false).describe(
    "Render the file even if none of its clusters has a node",
  ),
  /** The weight ramps from 10% to 100%, so that the node's caches can warm up. 0 gives it full weight immediately. */
  slowStartMs: optional("slow_start", delay).describe(
    "Time over which a recovered node's weight ramps up. Default: none if the proxy skips failing servers, otherwise 30s",
  ),
  canaryMs: optional("canary", timer).describe(
    "Canary rollout: one proxy gets changed settings first, the others after it has been healthy for this long. Default: all proxies together",
  ),
  ...envoyKeys,
};
const listedKeys = {
  name: optional("name", name).describe("Unique name in the file. Default: CLUSTER-TYPE"),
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
