/** Finds the user's HAProxy lines that a generated line overrides, or that HAProxy ignores where they are. */
import { readFileSync, statSync } from "node:fs";

import { tryOr } from "../../../errors.js";
import { haproxyWords } from "../../../text/haproxy-quote.js";
import { CLUSTER_TYPES } from "../../cluster-types.js";
import { DEFAULT_ALGORITHM, DEFAULT_SLOW_START_MS } from "../../defaults.js";
import type { BalancerConfig } from "../../schema/balancers/balancer.js";
import {
  HAPROXY_SECTIONS,
  sectionDirectives,
  serverDefaultOf,
  settingOf,
  withoutConditionals,
} from "./haproxy-directives.js";
import type { Directive } from "./haproxy-directives.js";
import { BACKEND_ONLY, CHECK_ONLY, FRONTEND_ONLY, HTTP_ONLY, LOG_ONLY } from "./haproxy-keywords.js";
import { namesOf } from "./line-places.js";
import type { LinePlace, ServedCluster } from "./line-places.js";
import { hasDefaultCluster } from "../route-table.js";

type Line = LinePlace & {
  readonly balancer: BalancerConfig;
  readonly setting: string;
  readonly value: string;
  /** The user's directives in places of these kinds. */
  readonly directivesIn: (...kinds: readonly LinePlace["kind"][]) => readonly Directive[];
};

/** Each returns the end of a sentence about the line, or null. The first result counts. */
const RULES = [wrongSection, wrongMode, overridden, idleTimeout, missingPartner];

/** The arguments of other settings may hold a secret. */
const SHOWN_IN_FULL =
  /^(balance|default_backend|hash-type|http-reuse|log|maxconn|mode|retries|retry-on|timeout .*|option (forwardfor|redispatch))$/;

/** A directive in quotes, for a message. */
export function quoteHaproxyLine(words: Directive): string {
  const setting = settingOf(words);
  const isShown = SHOWN_IN_FULL.test(setting) || words.join(" ").replace(/^no /, "") === setting;
  return `"${isShown ? words.join(" ") : `${setting} …`}"`;
}

export function haproxyLineWarnings(
  balancer: BalancerConfig,
  places: readonly LinePlace[],
  clusters: readonly ServedCluster[],
): readonly string[] {
  const directivesOf = ({ lines, kind }: LinePlace): readonly Directive[] =>
    sectionDirectives(lines, kind === "global" || kind === "defaults" ? kind : "");
  const directivesIn: Line["directivesIn"] = (...kinds) =>
    places.filter(({ kind }) => kinds.includes(kind)).flatMap(directivesOf);
  const warnings = places
    .filter(({ kind }) => kind !== "global")
    .flatMap((place) => [
      ...openedSection(place),
      ...conditionalLines(place),
      ...(place.kind === "frontend" ? [] : serverParameters(balancer, place, directivesOf(place))),
      ...directivesOf(place).flatMap((words) => {
        const setting = settingOf(words);
        const value = words.slice(setting.split(" ").length).join(" ");
        const line = { ...place, balancer, setting, value, directivesIn };
        const problem = RULES.map((rule) => rule(line)).find((each) => each !== null);
        return problem === undefined ? [] : `${quoteHaproxyLine(words)} in ${place.name} ${problem}`;
      }),
    ]);
  return [
    ...warnings,
    ...replacedSocket(balancer, directivesIn("global")),
    ...ownFileWarnings(balancer, clusters, directivesIn("backend")),
  ];
}

/** The generated file gets no stats socket of its own if the user declares any. */
function replacedSocket({ target }: BalancerConfig, global: readonly Directive[]): readonly string[] {
  const wanted = target?.statsSocket ?? null;
  const paths = global.flatMap((words) => (settingOf(words) === "stats socket" ? (words[2] ?? []) : []));
  const mayMatch = (path: string): boolean =>
    path.includes("$") || wanted?.endsWith(path.replace(/^unix@/, "")) === true;
  if (wanted === null || paths.length === 0 || paths.some(mayMatch)) return [];
  return [
    `"stats socket ${paths[0]}" in global replaces the socket of stats_socket; use the same path in both, or add "stats socket ${wanted} level admin"`,
  ];
}

function openedSection({ kind, name, lines }: LinePlace): readonly string[] {
  const header = lines.map(haproxyWords).find(([keyword = ""]) => HAPROXY_SECTIONS.has(keyword));
  if (kind === "defaults" || header === undefined) return [];
  const lost = kind === "backend" ? "the servers" : "the generated routing lines";
  return [
    `"${header.slice(0, 2).join(" ")}" in ${name} starts a new section, which then gets ${lost}; move it to the end of defaults`,
  ];
}

/** The lines to which generated defaults yield, but only if they apply for certain. */
const YIELDED_TO =
  /^(balance|default_backend|option forwardfor|default-server .*\b(slowstart|verify|ca-file|init-addr|proto|agent-inter|agent-addr))\b/;

function conditionalLines({ kind, name, lines }: LinePlace): readonly string[] {
  const certain = withoutConditionals(lines);
  return lines.flatMap((line, at) => {
    const words = haproxyWords(line);
    const isInherited = kind === "defaults" || (kind === "backend" && words[0] !== "balance");
    return certain[at] === "" && isInherited && YIELDED_TO.test(words.join(" "))
      ? `${quoteHaproxyLine(words)} in ${name} may have no effect, because generated lines override those in an ".if" block; move it out of the block`
      : [];
  });
}

function wrongSection({ kind, setting }: Line): string | null {
  if (kind === "backend" && FRONTEND_ONLY.test(setting)) {
    const perNode = setting === "maxconn" ? ', or use the node attribute "maxconn"' : "";
    return `has no effect, because HAProxy ignores it in a backend; move it to a frontend's options${perNode}`;
  }
  return kind === "frontend" && (BACKEND_ONLY.test(setting) || CHECK_ONLY.test(setting))
    ? "has no effect, because HAProxy ignores it in a frontend; move it to the load balancer's options"
    : null;
}

function wrongMode({ kind, setting, clusters, directivesIn }: Line): string | null {
  const isTcp = clusters.length > 0 && clusters.every(({ protocol }) => protocol === "tcp");
  const setsMode = directivesIn("frontend", "backend").some(([keyword]) => keyword === "mode");
  if (!isTcp || setsMode || !HTTP_ONLY.test(setting)) return null;
  const advice = /log$/.test(setting)
    ? 'use "option tcplog"'
    : "remove it, or set protocol: http if the nodes speak HTTP";
  return `has no effect on ${namesOf(clusters)}, because it needs HTTP and the ${kind === "frontend" ? kind : "backend"} is in TCP mode; ${advice}`;
}

/** The generated lines that do not yield to the user's. */
function overridden(line: Line): string | null {
  const { kind, setting, value, balancer, clusters, frontends } = line;
  const { algorithm } = balancer;
  if (setting === "balance" && algorithm !== DEFAULT_ALGORITHM && value !== algorithm)
    return `${kind === "defaults" ? "has no effect, because of" : "overrides"} algorithm: ${algorithm}; remove one of them`;
  if (setting === "default_backend" && frontends.every(hasDefaultCluster))
    return 'has no effect, because the frontend\'s cluster is its default; set the frontend\'s "cluster", or put a "use_backend" line in its options';
  if (kind !== "defaults" || isSet(line, setting, "backend")) return null;
  const otherMode = clusters.filter(({ protocol }) => (protocol === "tcp" ? "tcp" : "http") !== value);
  if (setting === "mode" && otherMode.length > 0)
    return `has no effect on ${namesOf(otherMode)}, because the cluster's type decides the mode; remove it, or set "protocol"`;
  const failingOver = clusters.filter(({ type }) => CLUSTER_TYPES[type].hasFailover);
  if ((setting === "retries" || setting === "timeout connect") && failingOver.length > 0)
    return `has no effect on ${namesOf(failingOver)}, because Redis backends retry quickly and often, so that a new connection outlasts a failover; remove it, or move it to options to override that`;
  return null;
}

const HOUR_MS = 3_600_000;
const UNIT_MS: Readonly<Record<string, number>> = {
  us: 0.001,
  s: 1_000,
  m: 60_000,
  h: HOUR_MS,
  d: 24 * HOUR_MS,
};

/** A timeout in HAProxy's format, in which 0 means none. */
function timeoutMs(text: string): number {
  return Number.parseInt(text) * (UNIT_MS[text.replace(/^\d+/, "")] ?? 1) || Infinity;
}

/** The generated `timeout tunnel` stays, or a timeout that is meant for HTTP would close idle Redis connections. */
function idleTimeout(line: Line): string | null {
  const { setting, value, balancer, clusters } = line;
  if (setting !== "timeout client" && setting !== "timeout server") return null;
  if (balancer.mode !== "file" || isSet(line, "timeout tunnel", "defaults", "backend")) return null;
  const tcp = clusters.filter(({ protocol }) => protocol === "tcp");
  const ms = timeoutMs(value);
  const hasWebSockets = ms > HOUR_MS && clusters.some(({ protocol }) => protocol === "http");
  if (ms === HOUR_MS || (tcp.length === 0 && !hasWebSockets)) return null;
  return `has no effect on ${tcp.length > 0 ? `open connections to ${namesOf(tcp)}` : "WebSockets"}, which may be idle for "timeout tunnel 1h"; add "timeout tunnel ${value}" to defaults, or "timeout tunnel 1h" to keep that`;
}

/** Lines that work only together with another one. With `mode: include`, that one may be in the user's own file. */
function missingPartner(line: Line): string | null {
  const { setting, value, balancer, clusters, directivesIn } = line;
  if (balancer.mode !== "file") return null;
  const inherited = directivesIn("defaults", "backend");
  const isChecked =
    balancer.isCheckedByProxy ||
    (!balancer.isProxyCheckOff && clusters.some(({ checks }) => checks.length > 0)) ||
    serverDefaultOf(inherited, "check")?.[0] === "check" ||
    clusters.some(({ nodes }) => nodes.some(({ attributes }) => "check" in attributes));
  if (CHECK_ONLY.test(setting) && !isChecked)
    return "has no effect, because HAProxy's own health checks are off; set check: true, or use the cluster's \"health_checks\"";
  const algorithm = inherited.findLast(([keyword]) => keyword === "balance")?.[1] ?? "";
  const isHashed = [balancer.algorithm, algorithm].some((each) =>
    /^(source|ur[il]|hdr|hash|rdp|log-hash)/.test(each),
  );
  if (setting === "hash-type" && !isHashed)
    return "has no effect, because the algorithm uses no hash; set one that does, such as algorithm: source";
  const nodes = clusters.flatMap((cluster) => cluster.nodes);
  const lacksValues = nodes.length > 0 && nodes.every(({ attributes }) => !("cookie" in attributes));
  if (setting === "cookie" && lacksValues && !/\bdynamic\b/.test(value))
    return 'has no effect, because no node has a cookie value; set the node attribute "cookie", or add "dynamic" and a "dynamic-cookie-key" line';
  if (LOG_ONLY.test(setting) && !isSet(line, "log", "defaults", "frontend"))
    return 'has no effect, because HAProxy has no log target; add one to defaults, such as "log /dev/log local0"';
  if (setting === "log" && value === "global" && !isSet(line, "log", "global"))
    return 'has no effect, because global has no log target; add one there, such as "log /dev/log local0"';
  return null;
}

function isSet({ directivesIn }: Line, setting: string, ...kinds: readonly LinePlace["kind"][]): boolean {
  return directivesIn(...kinds).some((words) => settingOf(words) === setting);
}

/** The `default-server` parameters that the generated server lines override. */
function serverParameters(
  { slowStartMs, isCheckedByProxy, agentCheckPort }: BalancerConfig,
  { name, clusters }: Pick<LinePlace, "name" | "clusters">,
  directives: readonly Directive[],
): readonly string[] {
  const byKey = (key: string): string => `has no effect, because ${key} is set; remove one of them`;
  const patient = clusters.filter(({ failover }) => failover === "auto");
  const hasAgent = agentCheckPort !== undefined;
  const rules: readonly (readonly [parameter: string, isOverridden: boolean, problem: string])[] = [
    ["slowstart", ![0, DEFAULT_SLOW_START_MS].includes(slowStartMs), byKey("slow_start")],
    ["no-check", isCheckedByProxy, byKey("check: true")],
    ["no-agent-check", hasAgent, byKey("agent_check")],
    ["agent-port", hasAgent, byKey("agent_check")],
    ["agent-send", hasAgent, byKey("agent_check")],
    [
      "fall",
      isCheckedByProxy && patient.length > 0,
      `has no effect on the primary of ${namesOf(patient)}, because HAProxy must tolerate a pause until the failover; change failover_policy.down_after, or use the node attribute "fall"`,
    ],
  ];
  return rules.flatMap(([parameter, isOverridden, problem]) => {
    const words = isOverridden ? serverDefaultOf(directives, parameter) : undefined;
    const shown = words?.slice(0, /^no-|send$/.test(parameter) ? 1 : 2).join(" ");
    return shown === undefined ? [] : `"default-server ${shown}" in ${name} ${problem}`;
  });
}

/** The renderer never sees the user's own files, so its defaults override theirs. Skips files that this host lacks. */
function ownFileWarnings(
  { mode, target, algorithm, slowStartMs }: BalancerConfig,
  clusters: readonly ServedCluster[],
  options: readonly Directive[],
): readonly string[] {
  if (target === null || mode === "file") return [];
  const hasTcp = clusters.some(({ protocol }) => protocol === "tcp");
  return [...target.extraFiles, ...(mode === "marker" ? [target.path] : [])].flatMap((file) => {
    const text = tryOr(() => (statSync(file).isFile() ? readFileSync(file, "utf8") : ""), "");
    // Without a section before them, the first lines would count as defaults.
    const defaults = sectionDirectives(["global", ...text.split("\n")], "defaults");
    const lost = defaults.filter((words) => {
      const setting = settingOf(words);
      if (mode === "marker" || options.some((each) => settingOf(each) === setting)) return false;
      if (setting === "balance") return algorithm === DEFAULT_ALGORITHM && words[1] !== algorithm;
      return setting === "timeout server" && hasTcp && timeoutMs(words[2] ?? "") > HOUR_MS;
    });
    const slowStart = serverDefaultOf(defaults, "slowstart")?.join(" ");
    return [
      ...lost.map(
        (words) =>
          `"${words.join(" ")}" in ${file} has no effect on the generated backends, which set their own; repeat it in options`,
      ),
      ...(slowStart !== undefined && slowStartMs === DEFAULT_SLOW_START_MS
        ? [
            `"default-server ${slowStart}" in ${file} has no effect on the generated servers; set slow_start: 0s to inherit it`,
          ]
        : []),
    ];
  });
}
