import { createHash } from "node:crypto";

import { formatAddress, publicHost } from "../../../common/model/address.js";
import type { Address } from "../../../common/model/address.js";
import type { BalancerConfig } from "../../../common/config/model.js";
import type { Protocol } from "../../../common/config/protocol.js";
import { reachOf } from "../balancer-view.js";
import type { NodeSlice } from "../balancer-view.js";
import { nodeKey } from "../../../common/model/node.js";
import { integerOf } from "../attribute-values.js";
import { SERVER_PARAMETERS, writeParameter } from "./attributes.js";
import type { CheckedTls } from "../node-tls.js";
import { hasControlCharacter, isName } from "../text.js";
import { addTlsParameters } from "./tls.js";

/** HAProxy's largest weight; 0 means: finish what you have, take nothing new. */
const WEIGHT_MAX = 256;
/** HAProxy refuses its whole file for a line of more than 64 words: name, address, weight and state, and two each for these. */
const PARAMETERS_MAX = 29;
/** HAProxy counts a comment as one more word. */
const WORDS_MAX = 64;

/** How often HAProxy asks a node's agent, unless the node's `agent_inter` says otherwise. */
const AGENT_INTERVAL = "1s";

export type ServerLineContext = {
  readonly cluster: string;
  readonly balancer: BalancerConfig;
  readonly protocol: Protocol;
  readonly checkedTls: CheckedTls | undefined;
  readonly hasLegacySettings: boolean;
};

/**
 * One `server` line. Weight and `disabled` come in fixed places, because they are what an applier can
 * change in the running proxy; all else is structure.
 * @throws Error for more parameters than a line may have: to leave out some could be to leave out TLS.
 */
export function serverLine(
  node: NodeSlice,
  address: Address,
  context: ServerLineContext,
  warn: (problem: string) => void,
): string {
  const { attributes, place } = node;
  const reach = placeOf(node, address);
  const parameters = parametersOf(node, { address, reach }, context, warn);
  if (parameters.length > PARAMETERS_MAX)
    throw new Error(
      `its attributes produce ${parameters.length} server parameters, but HAProxy accepts at most ${PARAMETERS_MAX}`,
    );
  const weight = place === "draining" ? 0 : weightOf(node, warn);
  const parts = ["server", serverName(address), serverAddress(reach)];
  if (weight !== null) parts.push(`weight ${weight}`);
  if (place === "out") parts.push("disabled");
  parts.push(...parameters);
  const comment = attributes["comment"];
  if (typeof comment === "string" && comment !== "") {
    if (hasControlCharacter(comment)) warn(`attribute "comment" is ignored: it contains a control character`);
    else if (context.hasLegacySettings || parts.join(" ").split(" ").length < WORDS_MAX)
      parts.push(`# ${comment}`);
  }
  return parts.join(" ");
}

/** A name that depends on the address alone, so that a server keeps its identity when others come and go. */
export function serverName(address: Address): string {
  if (address.kind === "tcp") return `${address.host.replaceAll("%", "_")}:${address.port}`;
  const name = `unix${address.path.replaceAll("/", "_")}`;
  // `/a/b` and `/a_b` would share a name.
  const tag = createHash("sha256").update(address.path).digest("hex").slice(0, 6);
  return `${name}-${tag}`;
}

/** Where it stands. Whoever names resolvers of HAProxy's own has it find out for itself. */
function placeOf(node: NodeSlice, address: Address): Address {
  return "resolvers" in node.attributes ? address : reachOf(node, address);
}

function serverAddress(address: Address): string {
  if (address.kind === "unix") return `unix@${address.path}`;
  return formatAddress({ ...address, host: publicHost(address.host) });
}

function weightOf(node: NodeSlice, warn: (problem: string) => void): number | null {
  const value = node.attributes["weight"];
  if (value === undefined) return null;
  const weight = integerOf(value);
  if (weight !== null && weight > WEIGHT_MAX) {
    warn(`attribute "weight" is ${weight}; using HAProxy's maximum of ${WEIGHT_MAX}`);
    return WEIGHT_MAX;
  }
  if (weight !== null && weight >= 0) return weight;
  warn(
    `attribute "weight" is ignored: got ${JSON.stringify(value)}, expected an integer from 0 to ${WEIGHT_MAX}`,
  );
  return null;
}

function parametersOf(
  node: NodeSlice,
  { address, reach }: { readonly address: Address; readonly reach: Address },
  context: ServerLineContext,
  warn: (problem: string) => void,
): readonly string[] {
  const values = new Map<string, string | number | boolean>();
  for (const key in node.attributes) {
    const value = node.attributes[key];
    const name = key.includes("_") ? key.replaceAll("_", "-") : key;
    if (value !== undefined && SERVER_PARAMETERS.has(name)) values.set(name, value);
  }
  if (context.balancer.isCheckedByProxy) propose(values, "check", true);
  if (!context.hasLegacySettings && values.has("ssl")) addTlsParameters(values, address, context);
  addDefaults(values, reach, context);
  // HAProxy knows no zones, but which interface to use.
  const zone = reach.kind === "tcp" ? reach.host.split("%")[1] : undefined;
  const written = zone === undefined || values.has("source") ? [] : [`source 0.0.0.0 interface ${zone}`];
  if (values.size === 0) return written;

  const ordered = values.size === 1 ? values : [...values].sort(byPlace);
  for (const [name, value] of ordered) {
    const parameter = writeParameter(name, value);
    if (parameter.kind === "written") written.push(parameter.text);
    if (parameter.kind === "refused") {
      warn(`attribute "${name}" is ignored: got ${JSON.stringify(value)}, expected ${parameter.expected}`);
    }
  }
  // The newline ends the question; HAProxy makes it of these two characters.
  if (context.balancer.agentCheckPort !== undefined && written.includes("agent-check"))
    written.push(`agent-send ${nodeKey({ cluster: context.cluster, addr: node.addr })}\\n`);
  return written;
}

function propose(
  values: Map<string, string | number | boolean>,
  name: string,
  value: string | number | boolean,
): void {
  if (!values.has(name)) values.set(name, value);
}

const PLACES: ReadonlyMap<string, number> = new Map(
  [...SERVER_PARAMETERS.keys()].map((name, at) => [name, at]),
);

/** HAProxy takes any order; ours is fixed, so that equal attributes give equal bytes. */
function byPlace([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return (PLACES.get(a) ?? 0) - (PLACES.get(b) ?? 0);
}

/** What the balancer's configuration adds where the node says nothing itself. */
function addDefaults(
  values: Map<string, string | number | boolean>,
  address: Address,
  { balancer, protocol }: ServerLineContext,
): void {
  if (balancer.agentCheckPort !== undefined && values.get("agent-check") !== false) {
    propose(values, "agent-check", true);
    propose(values, "agent-port", balancer.agentCheckPort);
    propose(values, "agent-inter", AGENT_INTERVAL);
    // HAProxy asks at the server's own address, and a unix socket's host is its own.
    if (address.kind === "unix") propose(values, "agent-addr", "127.0.0.1");
  }
  // HAProxy ramps the weight when a server returns at runtime or by its own check; never after a reload.
  if (balancer.slowStartMs > 0) propose(values, "slowstart", `${Math.round(balancer.slowStartMs)}ms`);
  // Clients of a connection-bound service would stay with a dead or demoted server for ever.
  if (protocol === "tcp") propose(values, "on-marked-down", "shutdown-sessions");
  if (protocol === "grpc" && values.get("ssl") !== true) propose(values, "proto", "h2");
  // HAProxy refuses the whole configuration when `ssl` has no word on verification; the safe word is this.
  if (values.get("ssl") === true && !values.has("verify") && !values.has("ca-file")) {
    values.set("verify", "required");
    values.set("ca-file", "@system-ca");
  }
  // A name that does not resolve must not make HAProxy refuse all other servers.
  if (address.kind === "tcp" && !isLiteral(address.host)) propose(values, "init-addr", "last,libc,none");
}

function isLiteral(host: string): boolean {
  return host.includes(":") || /^\d{1,3}(\.\d{1,3}){3}$/.test(host);
}

/** Why an address cannot stand on a server line; null when it can. */
export function addressProblem(address: Address, { mode, globalOptions }: BalancerConfig): string | null {
  if (address.kind === "tcp" && address.host.includes("%")) {
    // To choose an interface takes rights that HAProxy will not give up, and with a user to become it does not start.
    const keepsRights = mode === "file" && !globalOptions.some((line) => /^\s*(user|uid)\s/.test(line));
    if (!keepsRights)
      return 'an IPv6 zone requires mode: file without a "user" line, so that HAProxy keeps its privileges; use an address without %';
  }
  return isName(serverName(address)) ? null : "its server name would be longer than 200 characters";
}
