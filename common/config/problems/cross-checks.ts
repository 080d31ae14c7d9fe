import { canonicalAddress } from "../../model/address.js";
import { formatDuration } from "../../text/duration.js";
import { isObject, objectOf } from "../yaml/preprocess.js";
import { CLUSTER_TYPES, isRoleCheck, plansFailover } from "../cluster-types.js";
import type { ClusterCapabilities } from "../cluster-types.js";
import { CONFIG_DEFAULTS } from "../defaults.js";
import type { JsonObject, JsonValue, KeyPath } from "../json.js";
import { formatPath } from "./problem.js";
import { isLoopbackHost } from "../../net/loopback.js";
import { parseClusterType } from "../schema/cluster.js";
import { protocolOf } from "../proxies/protocol.js";
import { duration, listen, name as nameSchema, secureListen } from "../schema/values.js";
import { closestMatch } from "./suggest.js";
import type { ReportProblem } from "./yaml-problems.js";
import { tryOr } from "../../errors.js";
import { mapValues } from "../../map-values.js";
import { counted } from "../../text/plural.js";

const ABOUT_KEY = { isAboutKey: true };

/**
 * Validates rules that span several keys. It also runs on data that the schema rejected, so that all problems are
 * reported together, and therefore skips malformed values.
 */
export function crossCheck(data: JsonObject, report: ReportProblem): void {
  const clusters = objectOf(data["clusters"]);
  for (const [name, cluster] of Object.entries(clusters)) {
    if (!isObject(cluster)) continue;
    const inCluster = within(report, "clusters", name);
    checkDuplicateNodes(listOf(cluster["nodes"]), ["clusters", name, "nodes"], report);
    checkDuplicateNames(listOf(cluster["health_checks"]), within(inCluster, "health_checks"));
    checkDuplicateNames(listOf(cluster["triggers"]), within(inCluster, "triggers"));
    checkReceivers(cluster, Object.keys(objectOf(data["notifications"])), inCluster);
    checkRoleChecks(cluster, within(inCluster, "health_checks"));
    if (plansFailover(cluster["failover"])) checkFailover(cluster, ["failover"], inCluster);
    if (cluster["failover_policy"] !== undefined && !capabilitiesOf(cluster)?.hasFailover)
      inCluster(["failover_policy"], "applies only to clusters of type redis: remove it");
    else checkWaitReplicas(cluster, agentNodesOf(data, name), within(inCluster, "failover_policy"));
  }
  checkBalancers(data, report);
  checkTransports(data, report);
  checkTlsRequired(data, report);
  checkOwnCertificate(objectOf(data["coordinator"]), report);
  const agentNodes = listOf(objectOf(data["agent"])["nodes"]);
  checkDuplicateNodes(agentNodes, ["agent", "nodes"], report);
  // An agent's configuration file does not have to define the clusters.
  if (Object.keys(clusters).length === 0) return;
  for (const [index, node] of agentNodes.map(objectOf).entries())
    checkClusterExists(node["cluster"], clusters, within(report, "agent", "nodes", index, "cluster"));
  const kubernetes = objectOf(objectOf(data["coordinator"])["kubernetes"]);
  for (const name of Object.keys(objectOf(kubernetes["clusters"]))) {
    const path = ["coordinator", "kubernetes", "clusters", name];
    checkClusterExists(name, clusters, within(report, ...path));
    if (capabilitiesOf(clusters[name])?.hasFailover === false)
      report(path, "applies only to clusters of type redis: remove it");
  }
}

/** A reporter for paths that are relative to `base`. */
function within(report: ReportProblem, ...base: KeyPath): ReportProblem {
  return (path, message, details) => report([...base, ...path], message, details);
}

/** The capabilities of an unvalidated cluster. Null if it has no valid type. */
function capabilitiesOf(cluster: JsonValue | undefined): ClusterCapabilities | null {
  const type = parseClusterType(objectOf(cluster)["type"]);
  return type === null ? null : CLUSTER_TYPES[type];
}

/** The positions of an unvalidated cluster's checks that report roles. */
function roleCheckIndexes(cluster: JsonValue | undefined): readonly number[] {
  return listOf(objectOf(cluster)["health_checks"]).flatMap((check, index) =>
    isRoleCheck({ options: objectOf(check) }) ? [index] : [],
  );
}

function declaresRoles(cluster: JsonValue | undefined): boolean {
  return capabilitiesOf(cluster)?.hasRoles === true || roleCheckIndexes(cluster).length > 0;
}

function checkRoleChecks(cluster: JsonObject, report: ReportProblem): void {
  for (const [count, index] of roleCheckIndexes(cluster).entries()) {
    if (capabilitiesOf(cluster)?.hasRoles)
      report([index, "roles"], "does not apply to Redis, whose info check reports roles: remove it");
    else if (count > 0)
      report([index, "roles"], "is already set in another check of this cluster: keep only one");
  }
}

function checkReceivers(cluster: JsonObject, receivers: readonly string[], report: ReportProblem): void {
  const selected = cluster["notifications"];
  for (const [index, name] of [selected].flat().entries()) {
    if (typeof name !== "string" || receivers.includes(name)) continue;
    report(
      ["notifications", ...(Array.isArray(selected) ? [index] : [])],
      `unknown receiver "${name}": define it in the top-level notifications section, or use false for none`,
      { value: name, allowed: receivers.slice(0, 20), suggestion: closestMatch(name, receivers) },
    );
  }
  // A receiver runs as a trigger of the same name.
  for (const [index, trigger] of listOf(cluster["triggers"]).entries()) {
    const { name } = objectOf(trigger);
    if (typeof name !== "string" || !receivers.includes(name)) continue;
    report(
      ["triggers", index, "name"],
      `duplicate name "${name}": a receiver in the top-level notifications section already uses it`,
      { value: name },
    );
  }
}

function checkFailover(cluster: JsonObject, path: KeyPath, report: ReportProblem): void {
  const mode = cluster["failover"] as string;
  const hasInfoCheck = listOf(cluster["health_checks"]).some((check) => objectOf(check)["type"] === "info");
  if (!capabilitiesOf(cluster)?.hasFailover)
    report(path, `${mode} applies only to clusters of type redis: remove it`);
  else if (!hasInfoCheck)
    report(path, `${mode} needs an info check to identify the primary: add { type: info } to health_checks`);
}

function agentNodesOf(data: JsonObject, cluster: string): readonly JsonValue[] {
  return listOf(objectOf(data["agent"])["nodes"]).filter((node) => objectOf(node)["cluster"] === cluster);
}

/** A cluster without `nodes` or `bootstrap_expect` has no size yet. `status` reports it if too few servers register. */
function checkWaitReplicas(
  cluster: JsonObject,
  agentNodes: readonly JsonValue[],
  report: ReportProblem,
): void {
  const policy = objectOf(cluster["failover_policy"]);
  const { wait_replicas: wanted = 0, wait_aof: hasWaitAof, bootstrap_expect: expected } = policy;
  if (hasWaitAof === true && wanted === 0)
    report(["wait_aof"], "needs wait_replicas: set that to the number of replicas in your clients' WAITAOF");
  const listed = listOf(cluster["nodes"]);
  const addrs = new Set([...listed, ...agentNodes].map((node) => (isObject(node) ? node["addr"] : node)));
  const servers = Math.max(listed.length === 0 ? 0 : addrs.size, typeof expected === "number" ? expected : 0);
  if (typeof wanted !== "number" || servers === 0 || wanted < servers) return;
  const lower = servers > 1 ? `use at most ${servers - 1}, or ` : "";
  report(
    ["wait_replicas"],
    `needs a primary and ${counted(wanted, "replica")}, but the cluster has ${counted(servers, "server")}: ${lower}add nodes. If agents register more nodes, set bootstrap_expect to the total`,
    { value: wanted },
  );
}

function checkDuplicateNodes(nodes: readonly JsonValue[], path: KeyPath, report: ReportProblem): void {
  const seen = new Map<string, number>();
  for (const [index, node] of nodes.entries()) {
    const rawAddress = isObject(node) ? node["addr"] : node;
    if (typeof rawAddress !== "string") continue;
    // The schema reports invalid addresses.
    const address = tryOr(() => canonicalAddress(rawAddress), null);
    if (address === null) continue;
    const cluster = isObject(node) && typeof node["cluster"] === "string" ? node["cluster"] : "";
    const first = seen.get(`${cluster}/${address}`);
    if (first === undefined) seen.set(`${cluster}/${address}`, index);
    else {
      report(
        [...path, index, ...(isObject(node) ? ["addr"] : [])],
        `duplicate node ${address}: it is already listed at ${formatPath([...path, first])}`,
        { value: rawAddress },
      );
    }
  }
}

function checkDuplicateNames(entries: readonly JsonValue[], report: ReportProblem): void {
  const seen = new Set<string>();
  for (const [index, entry] of entries.entries()) {
    const { name } = objectOf(entry);
    if (typeof name !== "string") continue;
    if (seen.has(name))
      report([index, "name"], `duplicate name "${name}": an earlier entry already uses it`, { value: name });
    seen.add(name);
  }
}

function checkBalancers(data: JsonObject, report: ReportProblem): void {
  const clusters = objectOf(data["clusters"]);
  const firstPathByName = new Map<string, KeyPath>();
  const checkName = (name: string, path: KeyPath, namePath = path): void => {
    const first = firstPathByName.get(name);
    firstPathByName.set(name, first ?? path);
    if (first === undefined) return;
    const message = `duplicate load balancer name "${name}": it is already used at ${formatPath(first)}`;
    report(namePath, message, { value: name, isAboutKey: true });
  };
  for (const [name, balancer] of Object.entries(objectOf(data["balancers"]))) {
    checkName(name, ["balancers", name]);
    checkBalancer(balancer, null, clusters, within(report, "balancers", name));
  }
  for (const [owner, cluster] of Object.entries(clusters)) {
    const { balancers } = objectOf(cluster);
    for (const [key, balancer] of [...Object.entries(objectOf(balancers)), ...listOf(balancers).entries()]) {
      const path = ["clusters", owner, "balancers", key];
      const { name } = objectOf(balancer);
      if (typeof key === "string") checkName(key, path);
      else if (typeof name === "string") checkName(name, path, [...path, "name"]);
      checkBalancer(balancer, owner, clusters, within(report, ...path));
    }
  }
}

/** @param owner The cluster under which the load balancer is defined. Null if it is defined at the top level. */
function checkBalancer(
  balancer: JsonValue,
  owner: string | null,
  clusters: JsonObject,
  report: ReportProblem,
): void {
  if (!isObject(balancer)) return;
  const served = typeof balancer["clusters"] === "string" ? [balancer["clusters"]] : balancer["clusters"];
  const names = served === undefined && owner !== null ? [owner] : listOf(served);
  const frontends = Object.entries(mapValues(objectOf(balancer["frontends"]), objectOf));
  const routed = frontends.filter(([, { routes }]) => routes !== undefined);
  const routedClusters = routed.flatMap(([name, frontend]) =>
    checkRoutedFrontend(name, frontend, balancer, clusters, within(report, "frontends", name)),
  );
  const all = [...new Set([...names, ...routedClusters])].filter((name) => typeof name === "string");
  if (names.length === 0 && routed.length === 0 && owner === null) {
    const allowed = Object.keys(clusters).slice(0, 20);
    report(["clusters"], "is missing: list the clusters that this load balancer routes to", { allowed });
  }
  for (const [index, cluster] of names.entries()) {
    const path = Array.isArray(served) ? ["clusters", index] : ["clusters"];
    checkClusterExists(cluster, clusters, within(report, ...path));
    if (names.indexOf(cluster) < index) report(path, "is listed twice", { value: cluster });
  }
  for (const [name, { cluster: given, role, routes }] of frontends) {
    if (routes !== undefined) continue;
    const cluster = typeof given === "string" ? given : name;
    const inFrontend = within(report, "frontends", name);
    if (!all.includes(cluster)) {
      inFrontend(
        cluster === name ? [] : ["cluster"],
        `"${cluster}" is not one of this load balancer's clusters`,
        { allowed: all, suggestion: closestMatch(cluster, all), isAboutKey: cluster === name },
      );
    } else if (role !== undefined && !declaresRoles(clusters[cluster])) {
      inFrontend(
        ["role"],
        "applies only to clusters of type redis, or with a health check that has roles: add one, or remove it",
      );
    } else if (cluster !== name && all.includes(name)) {
      inFrontend(
        [],
        `has the name of one cluster but routes to "${cluster}": rename the frontend`,
        ABOUT_KEY,
      );
    }
  }
  if (balancer["bind"] === undefined) return;
  const refuseBind = (message: string): void => report(["bind"], message, ABOUT_KEY);
  if (names.length > 1)
    refuseBind("is ambiguous with more than one cluster: use frontends, with a bind for each cluster");
  if (balancer["frontends"] !== undefined)
    refuseBind("cannot be combined with frontends: remove one of them");
}

/** @returns The clusters that the frontend routes to. */
function checkRoutedFrontend(
  name: string,
  frontend: JsonObject,
  { protocol }: JsonObject,
  clusters: JsonObject,
  report: ReportProblem,
): readonly string[] {
  const nameProblem = nameSchema.safeParse(name).error?.issues[0]?.message;
  if (nameProblem !== undefined) report([], nameProblem, { value: name, isAboutKey: true });
  if (protocol === "tcp")
    report(
      ["routes"],
      "cannot be combined with protocol: tcp, because routes are for HTTP: remove protocol",
      ABOUT_KEY,
    );
  const routes = listOf(frontend["routes"]).map(objectOf);
  return [...routes, frontend].flatMap(({ cluster }, index) => {
    if (typeof cluster !== "string") return [];
    const path = index < routes.length ? ["routes", index, "cluster"] : ["cluster"];
    checkClusterExists(cluster, clusters, within(report, ...path));
    const type = parseClusterType(objectOf(clusters[cluster])["type"]);
    if (type !== null && protocolOf({ protocol: protocol === "http" ? protocol : null }, type) !== "http")
      report(
        path,
        `"${cluster}" has type ${type}, but routes need a cluster of type http: give it a frontend of its own`,
        { value: cluster },
      );
    return [cluster];
  });
}

function checkClusterExists(name: JsonValue | undefined, clusters: JsonObject, report: ReportProblem): void {
  if (typeof name !== "string" || Object.hasOwn(clusters, name)) return;
  const names = Object.keys(clusters);
  report([], `unknown cluster "${name}"`, {
    value: name,
    allowed: names.slice(0, 20),
    suggestion: closestMatch(name, names),
  });
}

function checkTransports(data: JsonObject, report: ReportProblem): void {
  const seen = new Set<JsonValue>();
  for (const [index, transport] of listOf(data["transports"]).map(objectOf).entries()) {
    const { type } = transport;
    if (typeof type !== "string") continue;
    const inTransport = within(report, "transports", index);
    if (type === "raft") checkRaftTiming(transport, inTransport);
    if (transport["passphrase"] !== undefined && transport["passphrase_file"] !== undefined)
      inTransport(["passphrase_file"], "cannot be combined with passphrase: remove one of them", ABOUT_KEY);
    if (seen.has(type)) inTransport([], `duplicate transport of type ${type}: only one is allowed`);
    seen.add(type);
  }
  if (seen.has("http") && objectOf(data["coordinator"])["http"] !== undefined) {
    report(
      ["coordinator", "http"],
      "cannot be combined with a transport of type http: remove one of them",
      ABOUT_KEY,
    );
  }
}

const HEARTBEATS_PER_ELECTION = 5;

/** With fewer heartbeats per election timeout, a single late heartbeat could cause a leader election. */
function checkRaftTiming(transport: JsonObject, report: ReportProblem): void {
  const read = (key: string, defaultMs: number) =>
    duration().default(defaultMs).safeParse(transport[key]).data;
  const heartbeatMs = read("heartbeat_interval", CONFIG_DEFAULTS.raft.heartbeatMs);
  const electionMs = read("election_timeout", CONFIG_DEFAULTS.raft.electionMs);
  if (heartbeatMs === undefined || electionMs === undefined) return;
  const electionMinMs = heartbeatMs * HEARTBEATS_PER_ELECTION;
  if (electionMs >= electionMinMs) return;
  const key = transport["election_timeout"] === undefined ? "heartbeat_interval" : "election_timeout";
  report(
    [key],
    `election_timeout (${formatDuration(electionMs)}) must be at least ${HEARTBEATS_PER_ELECTION} times heartbeat_interval (${formatDuration(heartbeatMs)}): set it to ${formatDuration(electionMinMs)} or more`,
    { value: transport[key] ?? null },
  );
}

/** Any client that can connect can control a coordinator, so a non-loopback address requires mutual TLS. */
function checkTlsRequired(data: JsonObject, report: ReportProblem): void {
  const coordinator = objectOf(data["coordinator"]);
  const transports = listOf(data["transports"]).map(objectOf);
  const hasTls = [coordinator, ...transports].some(
    (section) => section["tls"] !== undefined || isTlsBeyondLoopback(section["address"]),
  );
  if (hasTls) return;
  const check = (value: JsonValue | undefined, path: KeyPath): void => {
    if (value === undefined) return;
    const { data: location } = listen.safeParse(value);
    if (location === undefined || isLoopbackHost(location.host)) return;
    report(
      path,
      `a non-loopback address requires TLS: create certificates with \`duckctl tls init\` and set coordinator.tls, or use 127.0.0.1:${location.port}`,
      { value },
    );
  };
  for (const key of ["listen", "http"]) check(coordinator[key], ["coordinator", key]);
  for (const [index, transport] of transports.entries())
    for (const key of ["address", "listen"]) check(transport[key], ["transports", index, key]);
}

function checkOwnCertificate(coordinator: JsonObject, report: ReportProblem): void {
  const keys = Object.keys(objectOf(coordinator["tls"]));
  const hasOnlyCa = keys.length > 0 && keys.every((key) => key === "ca" || key === "ca_file");
  if (hasOnlyCa && coordinator["ca_key"] === undefined)
    report(
      ["coordinator", "tls"],
      "has no certificate: add cert and key, or set coordinator.ca_key so that the coordinator issues its own",
    );
  if (!hasOnlyCa && [coordinator["tls_hosts"] ?? []].flat().length > 0)
    report(
      ["coordinator", "tls_hosts"],
      "applies only to a certificate that the coordinator issues: remove it, or set ca_key and tls.ca without cert and key",
    );
}

/** `tls://` (original clusterduck syntax) on a non-loopback address makes `normalise` use the default certificates. */
function isTlsBeyondLoopback(address: JsonValue | undefined): boolean {
  const { data: location } = secureListen.safeParse(address);
  return location?.isTls === true && !isLoopbackHost(location.host);
}

function listOf(value: JsonValue | undefined): readonly JsonValue[] {
  return Array.isArray(value) ? (value as readonly JsonValue[]) : [];
}
