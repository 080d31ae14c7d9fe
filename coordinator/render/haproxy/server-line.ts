import { createHash } from "node:crypto";

import { DEFAULT_SLOW_START_MS } from "../../../common/config/defaults.js";
import { serverDefaultOf } from "../../../common/config/proxies/lines/haproxy-directives.js";
import type { Directive } from "../../../common/config/proxies/lines/haproxy-directives.js";
import type { Protocol } from "../../../common/config/proxies/protocol.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { formatAddress, publicHost, resolvedAddressOf, type Address } from "../../../common/model/address.js";
import { booleanOf, commentOf, integerOf, warnInvalid, type Warn } from "../attribute-values.js";
import { userLinesOf, type NodeSlice } from "../balancer-view.js";
import { nodeKey } from "../../../common/model/node.js";
import { nodeTlsOf, type CheckedTls, type NodeTls } from "../node-tls.js";
import { SERVER_PARAMETERS, formatParameter } from "./attributes.js";
import { checkParameters } from "./check-parameters.js";
import { isExempt, type CheckedCopy } from "./checked-copy.js";
import { isValidProxyName } from "../text.js";

/** HAProxy's largest weight. Weight 0 drains a server. */
const WEIGHT_MAX = 256;
/** HAProxy rejects a line of more than 64 words. The fixed part takes up to 6, and each parameter up to 2. */
const PARAMETERS_MAX = 29;
/** HAProxy counts a comment as one more word. */
const WORDS_MAX = 64;

/** The default interval of the agent check. A node's `agent_inter` overrides it. */
const AGENT_INTERVAL = "1s";

/** HAProxy's defaults for its own check, which closes a server's sessions when it fails. */
const CHECK_DEFAULTS = { interMs: 2_000, fall: 3 };

/** The flags that a `no-` parameter turns off for one server. */
const NEGATABLE = /^(backup|check|check-ssl|agent-check|ssl|send-proxy(-v2(-ssl)?)?|tfo)$/;

/** The values of server parameters, by name. */
type ParameterValues = Map<string, string | number | boolean>;

export type ServerLineContext = {
  readonly cluster: string;
  readonly balancer: BalancerConfig;
  readonly protocol: Protocol;
  readonly checkedTls: CheckedTls | undefined;
  readonly hasLegacySettings: boolean;
  readonly hasLegacyAttributes?: true | undefined;
  readonly patienceMs?: number | undefined;
  /** The user's `default-server` lines. */
  readonly inherited: readonly Directive[];
  /** Set for a server in the checked copy of a backend. */
  readonly probe?: CheckedCopy["probe"] | undefined;
};

/**
 * Renders one `server` line. Weight and `disabled` have fixed positions, because appliers change them at run time.
 * @throws Error If the address is unusable, or there are too many parameters: dropping some could disable TLS.
 */
export function haproxyServerLine(
  node: NodeSlice,
  address: Address,
  context: ServerLineContext,
  warn: Warn,
): string {
  const problem = addressProblem(address, context.balancer);
  if (problem !== null) throw new Error(problem);
  const { attributes, place } = node;
  const target = targetOf(node, address);
  const parameters = parametersOf(node, { address, target }, context, warn);
  if (parameters.length > PARAMETERS_MAX)
    throw new Error(
      `its attributes produce ${parameters.length} server parameters, but HAProxy accepts at most ${PARAMETERS_MAX}`,
    );
  const weight = place === "draining" ? 0 : weightOf(node, warn);
  const parts = ["server", serverName(address), serverAddress(target)];
  if (weight !== null) parts.push(`weight ${weight}`);
  if (place === "out") parts.push("disabled");
  parts.push(...parameters);
  const comment = commentOf(attributes["comment"], warn);
  if (comment !== null && (context.hasLegacySettings || parts.join(" ").split(" ").length < WORDS_MAX))
    parts.push(`# ${comment}`);
  return parts.join(" ");
}

/** The name depends only on the address, so that it is stable when other servers are added or removed. */
export function serverName(address: Address): string {
  if (address.kind === "tcp") return `${address.host.replaceAll("%", "_")}:${address.port}`;
  const name = `unix${address.path.replaceAll("/", "_")}`;
  // `/a/b` and `/a_b` would share a name.
  const tag = createHash("sha256").update(address.path).digest("hex").slice(0, 6);
  return `${name}-${tag}`;
}

/** A node with `resolvers` keeps its host name, so that HAProxy resolves it. */
function targetOf(node: NodeSlice, address: Address): Address {
  return "resolvers" in node.attributes ? address : resolvedAddressOf(node, address);
}

function serverAddress(address: Address): string {
  if (address.kind === "unix") return `unix@${address.path}`;
  return formatAddress({ ...address, host: publicHost(address.host) });
}

function weightOf(node: NodeSlice, warn: Warn): number | null {
  const value = node.attributes["weight"];
  if (value === undefined) return null;
  const weight = integerOf(value);
  if (weight !== null && weight > WEIGHT_MAX) {
    warn(`attribute "weight" is ${weight}; using HAProxy's maximum of ${WEIGHT_MAX}`);
    return WEIGHT_MAX;
  }
  if (weight !== null && weight >= 0) return weight;
  return warnInvalid("weight", value, `an integer from 0 to ${WEIGHT_MAX}`, warn);
}

function parametersOf(
  node: NodeSlice,
  { address, target }: { readonly address: Address; readonly target: Address },
  context: ServerLineContext,
  warn: Warn,
): readonly string[] {
  const values: ParameterValues = new Map();
  for (const key in node.attributes) {
    const value = node.attributes[key];
    const name = key.includes("_") ? key.replaceAll("_", "-") : key;
    if (value !== undefined && SERVER_PARAMETERS.has(name)) values.set(name, value);
  }
  if (context.balancer.isCheckedByProxy) setDefault(values, "check", true);
  if (context.probe !== undefined && !isExempt(node)) {
    // HAProxy refuses `check` beside `track`, which is only a label here.
    values.delete("track");
    values.set("check", true);
    for (const [name, value] of Object.entries(checkParameters(context.probe, node, address, context)))
      if (serverDefaultOf(context.inherited, name) === undefined) setDefault(values, name, value);
  }
  if (!context.hasLegacySettings && values.has("ssl")) addTlsParameters(values, address, context);
  addDefaults(values, target, context);
  // HAProxy does not support IPv6 zones, but it can bind to an interface.
  const zone = target.kind === "tcp" ? target.host.split("%")[1] : undefined;
  const written = zone === undefined || values.has("source") ? [] : [`source 0.0.0.0 interface ${zone}`];
  if (values.size === 0) return written;

  const ordered = values.size === 1 ? values : [...values].sort(byParameterOrder);
  for (const [name, value] of ordered) {
    const parameter = formatParameter(name, value, !context.hasLegacyAttributes);
    if (parameter.kind === "written") written.push(parameter.text);
    if (
      parameter.kind === "absent" &&
      NEGATABLE.test(name) &&
      serverDefaultOf(context.inherited, name)?.[0] === name
    )
      written.push(`no-${name}`);
    if (parameter.kind === "refused") warnInvalid(name, value, parameter.expected, warn);
  }
  // HAProxy turns the trailing escape sequence into the newline that ends the request.
  if (context.balancer.agentCheckPort !== undefined && written.includes("agent-check"))
    written.push(`agent-send ${nodeKey({ cluster: context.cluster, addr: node.addr })}\\n`);
  return written;
}

function setDefault(values: ParameterValues, name: string, value: string | number | boolean): void {
  if (!values.has(name)) values.set(name, value);
}

const PARAMETER_ORDER: ReadonlyMap<string, number> = new Map(
  [...SERVER_PARAMETERS.keys()].map((name, at) => [name, at]),
);

/** HAProxy accepts any order. A fixed one makes equal attributes give equal bytes. */
function byParameterOrder([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return (PARAMETER_ORDER.get(a) ?? 0) - (PARAMETER_ORDER.get(b) ?? 0);
}

/** Adds the load balancer's defaults for parameters that the node does not set. */
function addDefaults(
  values: ParameterValues,
  address: Address,
  { balancer, protocol, patienceMs, inherited, probe }: ServerLineContext,
): void {
  const unlessInherited = (name: string, value: string): void => {
    if (serverDefaultOf(inherited, name) === undefined) setDefault(values, name, value);
  };
  if (patienceMs !== undefined && values.get("check") === true && !values.has("inter"))
    setDefault(
      values,
      "fall",
      Math.max(CHECK_DEFAULTS.fall, 1 + Math.ceil(patienceMs / CHECK_DEFAULTS.interMs)),
    );
  if (balancer.agentCheckPort !== undefined && values.get("agent-check") !== false) {
    setDefault(values, "agent-check", true);
    setDefault(values, "agent-port", balancer.agentCheckPort);
    unlessInherited("agent-inter", AGENT_INTERVAL);
    // HAProxy sends the agent check to the server's address. For a Unix socket, the agent is on the same host.
    if (address.kind === "unix") unlessInherited("agent-addr", "127.0.0.1");
  }
  // HAProxy applies slow start when a server returns at run time or by its own check, but not after a reload.
  const slowStart = `${Math.round(balancer.slowStartMs)}ms`;
  if (balancer.slowStartMs === DEFAULT_SLOW_START_MS) unlessInherited("slowstart", slowStart);
  else if (balancer.slowStartMs > 0) setDefault(values, "slowstart", slowStart);
  // Otherwise clients with persistent connections would stay on a dead or demoted server forever.
  // In a checked copy the applier closes them instead, because a wrong check must not.
  if (protocol === "tcp" && probe === undefined) setDefault(values, "on-marked-down", "shutdown-sessions");
  if (protocol === "grpc" && values.get("ssl") !== true) unlessInherited("proto", "h2");
  // HAProxy rejects the whole configuration if `ssl` has no verification settings, so add the secure default.
  if (values.get("ssl") === true && !values.has("verify") && !values.has("ca-file")) {
    unlessInherited("verify", "required");
    if (serverDefaultOf(inherited, "verify")?.[1] !== "none") unlessInherited("ca-file", "@system-ca");
  }
  // A name that does not resolve must not make HAProxy refuse all other servers.
  if (address.kind === "tcp" && !isIpLiteral(address.host)) unlessInherited("init-addr", "last,libc,none");
}

function isIpLiteral(host: string): boolean {
  return host.includes(":") || /^\d{1,3}(\.\d{1,3}){3}$/.test(host);
}

/** Why the address cannot be used in a server line, or null if it can. */
function addressProblem(address: Address, { mode, globalOptions }: BalancerConfig): string | null {
  if (address.kind === "tcp" && address.host.includes("%")) {
    // Binding to an interface needs privileges, so HAProxy refuses to start if it must also switch user.
    const keepsPrivileges = mode === "file" && !globalOptions.some((line) => /^\s*(user|uid)\s/.test(line));
    if (!keepsPrivileges)
      return 'an IPv6 zone requires mode: file without a "user" line, so that HAProxy keeps its privileges; use an address without %';
  }
  return isValidProxyName(serverName(address)) ? null : "its server name would be longer than 200 characters";
}

/** Completes the server parameters of a node with `ssl`. HAProxy sends neither the node's name nor ALPN by default. */
function addTlsParameters(values: ParameterValues, address: Address, context: ServerLineContext): void {
  const tls = nodeTlsOf(Object.fromEntries(values), address, context.checkedTls);
  if (tls === null) return;
  const { defaultsOptions, backendOptions } = context.balancer;
  const inherited = [...defaultsOptions, ...backendOptions]
    .filter((line) => /^\s*default-server\s/.test(line))
    .flatMap((line) => line.split(/\s+/));
  const isUnset = (...names: readonly string[]): boolean =>
    names.every((name) => !values.has(name) && !inherited.includes(name));

  // `addDefaults` adds verification only for the boolean `ssl: true`. Normalize `ssl: yes`, unless the user's lines may
  // set it.
  if (!userMayConfigureVerification(context.balancer)) values.set("ssl", true);
  if (context.protocol === "grpc" && isUnset("alpn", "proto")) values.set("alpn", "h2");
  if (booleanOf(values.get("sni") ?? true) === false) values.set("sni", false);

  const useDefaultName = isUnset("sni") && !inherited.includes("verifyhost") && isSniSafe(tls, context);
  const name = useDefaultName ? tls.name : tls.sni;
  if (name === null) return;
  values.set("sni", `str(${name})`);
  // HAProxy's own check ignores `sni`. With `port` or `addr` it connects to another listener.
  const isChecked = booleanOf(values.get("check") ?? false) === true;
  if (isChecked && isUnset("check-sni", "port", "addr")) values.set("check-sni", name);
}

function userMayConfigureVerification(balancer: BalancerConfig): boolean {
  return balancer.mode !== "file" || userLinesOf(balancer).some((line) => /\b(verify|ca-file)\s/.test(line));
}

/** Whether a default SNI is safe: HAProxy verifies the certificate against it, but accepts any name without one. */
function isSniSafe(tls: NodeTls, { balancer, checkedTls }: ServerLineContext): boolean {
  // The user's own file may set `sni` on a `default-server` line, so only a name that the checks use may override it.
  const isChecksName = checkedTls !== undefined && tls.name === (checkedTls.serverName ?? tls.host);
  if (balancer.mode !== "file" && !isChecksName) return false;
  if (!tls.isVerified) return true;
  return tls.verifyHost === null ? checkedTls?.isNameVerified === true : tls.name === tls.verifyHost;
}
