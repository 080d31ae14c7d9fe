import { join } from "node:path";
import * as z from "zod";
import { CONFIG_DEFAULTS } from "../defaults.js";
import { sourceName } from "../source-name.js";
import { agentCommand, execCommand } from "./agent-commands.js";
import { byName, listOf, resolvedPath } from "./codec.js";
import type { ModelOf } from "./codec.js";
import { consulApi } from "./modules/consul-api.js";
import { daemonKeys, listenOrOff, peer } from "./daemons.js";
import { clientNetworks, isOwnListener, recursors } from "./modules/dns.js";
import { defaulted, nullable, optional, optionalOr, section } from "./keys.js";
import type { FieldsOf } from "./keys.js";
import { nodeObject, toNode } from "./node.js";
import type { NodeConfig } from "./node.js";
import type { Place } from "./place.js";
import { proxyTarget } from "./balancers/proxy-target.js";
import { sentinel } from "./modules/sentinel.js";
import { nodeSource } from "./sources.js";
import { resolveTls, tls } from "./tls.js";
import { labels, line, name, nonEmptyList } from "./values.js";

type AgentNode = NodeConfig & { readonly cluster: string; readonly secretValues?: readonly string[] };

const agentNode = nodeObject
  .safeExtend({ cluster: z.string().describe("The cluster to register the node in") })
  .transform(({ cluster, ...rest }): AgentNode => ({ ...toNode(rest), cluster }));

const coordinators = nonEmptyList(peer, "list at least one coordinator as host:port").transform((list) => [
  ...new Set(list),
]);

const datacenter = z.string().regex(/^[a-z0-9][a-z0-9_-]{0,62}$/, {
  error: "is not a valid datacenter name: use up to 63 lower-case letters, digits, _ and -, such as dc1",
});

export const agentKeys = {
  id: optional("id", name).describe("Unique ID of this agent. Default: the host name"),
  coordinators: defaulted("coordinators", coordinators, [...CONFIG_DEFAULTS.agent.coordinators]).describe(
    "gRPC addresses of all coordinators",
  ),
  tls: nullable("tls", tls).describe("mTLS certificates. Required if the coordinators use TLS"),
  /** Present exactly if `tls` is automatic. */
  joinTokenFile: optional("join_token_file", resolvedPath).describe(
    "File with a token from the coordinators' `agent_token_file`, to join automatically. Needs `tls: { ca: FILE }`",
  ),
  zone: defaulted("zone", line.min(1).max(100), "default").describe(
    "Failure domain, such as a rack or data center",
  ),
  labels: defaulted("labels", labels, {}).describe(
    "Labels for selecting this agent in triggers and load balancers",
  ),
  nodes: defaulted("nodes", z.array(agentNode), []).describe(
    "Local nodes to register. Nodes on this host's addresses count as local without being listed",
  ),
  sources: defaulted("sources", listOf(nodeSource), []).describe(
    "Where this agent finds more nodes: containers, or a watched file",
  ),
  proxies: defaulted("proxies", byName(proxyTarget), {}).describe(
    "Local proxies that this agent configures, by load balancer name",
  ),
  execChecks: defaulted("exec_checks", byName(execCommand), {}).describe(
    "Commands that `exec` checks may run on this host, by name",
  ),
  commands: defaulted("commands", byName(agentCommand), {}).describe(
    "Commands that triggers, pools and rolling restarts may run on this host, by name",
  ),
  extensions: defaulted("extensions", byName(resolvedPath), {}).describe(
    "Files or npm package directories that `module` checks may load on this host, by name",
  ),
  dns: optionalOr("dns", listenOrOff, CONFIG_DEFAULTS.agent.dns)
    .showDefault()
    .describe("Address for DNS service discovery"),
  http: optionalOr("http", listenOrOff, CONFIG_DEFAULTS.agent.http)
    .showDefault()
    .describe("Address for HTTP service discovery"),
  datacenter: defaulted("datacenter", datacenter, "dc1").describe(
    "The datacenter that Consul clients see, and that DNS names may contain",
  ),
  dnsConsulDomain: defaulted("dns_consul_domain", z.boolean(), false).describe(
    "Also answer DNS queries for names under `.consul`",
  ),
  recursors: defaulted("recursors", recursors, []).describe(
    "Up to 4 DNS servers (`IP` or `IP:PORT`) for names outside `.duck`",
  ),
  dnsTrustedClients: defaulted("dns_trusted_clients", clientNetworks, []).describe(
    "Networks besides loopback that may use `recursors` and get UDP responses of any size",
  ),
  consulApi: nullable("consul_api", consulApi).describe("Serve Consul's discovery API, usually on port 8500"),
  probes: nullable("probes", listenOrOff).describe("Serve `/livez` and `/readyz` for Kubernetes"),
  preStopSocket: nullable("pre_stop_socket", resolvedPath).describe(
    "Unix socket on which the stop hook of Redis sends `PRE-STOP`",
  ),
  agentCheck: nullable("agent_check", listenOrOff).describe("Serve HAProxy agent checks for the local nodes"),
  sentinel,
  stateDir: optional("state_dir", resolvedPath).describe(
    `Persistent directory for the agent's state. Default: \`${CONFIG_DEFAULTS.agent.stateDir}\`; regular users: as for \`data_dir\``,
  ),
  ...daemonKeys,
};

/** The `agent` section. It applies to one host and is not replicated. */
export const agent = section(agentKeys).map((fields, place) => {
  checkAgent(fields, place);
  const { hostName, stateDirs } = place.context;
  const { id = hostName, stateDir = place.resolve(stateDirs.agent) } = fields;
  return { ...fields, id, stateDir, tls: resolveTls(fields.tls, join(stateDir, "tls", "agent.pem"), place) };
});
export type AgentConfig = ModelOf<typeof agent>;

function checkAgent(fields: FieldsOf<typeof agentKeys>, place: Place): void {
  const { sources, recursors, dns, tls, joinTokenFile } = fields;
  const sourceNames = sources.map(sourceName);
  for (const [at, name] of sourceNames.entries())
    if (sourceNames.indexOf(name) < at) place.at("sources", at).report(`repeats source ${name}: remove it`);
  for (const [at, recursor] of recursors.entries())
    if (dns !== null && isOwnListener(recursor, dns))
      place
        .at("recursors", at)
        .report("is the agent's own DNS address: use the address of another DNS server");
  const hasOnlyCa = tls !== null && !("cert" in tls);
  if (hasOnlyCa && joinTokenFile === undefined)
    place.at("tls").report("has only ca: add cert and key, or set agent.join_token_file");
  if (!hasOnlyCa && joinTokenFile !== undefined)
    place
      .at("join_token_file")
      .report(
        "needs tls: { ca: FILE } without cert and key: the agent verifies the coordinators with that CA, and creates its own certificate",
      );
}
