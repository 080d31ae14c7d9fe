import { canonicalAddress } from "../../model/address.js";
import { formatDuration } from "../../text/duration.js";
import { isObject } from "../yaml/preprocess.js";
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

/**
 * Validates rules that span several keys. It also runs on data that the schema rejected, so that all problems are
 * reported together, and therefore skips malformed values.
 */
export function crossCheck(data: JsonObject, report: ReportProblem): void {
  const clusters = objectOf(data["clusters"]);
  for (const [name, cluster] of Object.entries(clusters)) {
    if (!isObject(cluster)) continue;
    const path = ["clusters", name];
    checkDuplicateNodes(listOf(cluster["nodes"]), [...path, "nodes"], report);
    checkDuplicateNames(listOf(cluster["health_checks"]), [...path, "health_checks"], report);
    checkDuplicateNames(listOf(cluster["triggers"]), [...path, "triggers"], report);
    checkReceivers(cluster, Object.keys(objectOf(data["notifications"])), path, report);
    checkRoleChecks(cluster, [...path, "health_checks"], report);
    if (plansFailover(cluster["failover"])) checkFailover(cluster, [...path, "failover"], report);
    if (cluster["failover_policy"] !== undefined && !capabilitiesOf(cluster)?.hasFailover)
      report([...path, "failover_policy"], "applies only to clusters of type redis: remove it");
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
    checkClusterExists(node["cluster"], clusters, ["agent", "nodes", index, "cluster"], report);
  for (const name of Object.keys(
    objectOf(objectOf(objectOf(data["coordinator"])["kubernetes"])["clusters"]),
  )) {
    const path = ["coordinator", "kubernetes", "clusters", name];
    checkClusterExists(name, clusters, path, report);
    if (capabilitiesOf(clusters[name])?.hasFailover === false)
      report(path, "applies only to clusters of type redis: remove it");
  }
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

function checkRoleChecks(cluster: JsonObject, path: KeyPath, report: ReportProblem): void {
  for (const [count, index] of roleCheckIndexes(cluster).entries()) {
    if (capabilitiesOf(cluster)?.hasRoles)
      report([...path, index, "roles"], "does not apply to Redis, whose info check reports roles: remove it");
    else if (count > 0)
      report([...path, index, "roles"], "is already set in another check of this cluster: keep only one");
  }
}

function checkReceivers(
  cluster: JsonObject,
  receivers: readonly string[],
  path: KeyPath,
  report: ReportProblem,
): void {
  const selected = cluster["notifications"];
  for (const [index, name] of [selected].flat().entries()) {
    if (typeof name !== "string" || receivers.includes(name)) continue;
    report(
      [...path, "notifications", ...(Array.isArray(selected) ? [index] : [])],
      `unknown receiver "${name}": define it in the top-level notifications section, or use false for none`,
      { value: name, allowed: receivers.slice(0, 20), suggestion: closestMatch(name, receivers) },
    );
  }
  // A receiver runs as a trigger of the same name.
  for (const [index, trigger] of listOf(cluster["triggers"]).entries()) {
    const { name } = objectOf(trigger);
    if (typeof name !== "string" || !receivers.includes(name)) continue;
    report(
      [...path, "triggers", index, "name"],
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

function checkDuplicateNodes(nodes: readonly JsonValue[], path: KeyPath, report: ReportProblem): void {
  const seen = new Map<string, number>();
  for (const [index, node] of nodes.entries()) {
    const rawAddress = isObject(node) ? node["addr"] : node;
    if (typeof rawAddress !== "string") continue;
    const address = canonicalOrNull(rawAddress);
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

function checkDuplicateNames(entries: readonly JsonValue[], path: KeyPath, report: ReportProblem): void {
  const seen = new Set<string>();
  for (const [index, entry] of entries.entries()) {
    const { name } = objectOf(entry);
    if (typeof name !== "string") continue;
    if (seen.has(name))
      report([...path, index, "name"], `duplicate name "${name}": an earlier entry already uses it`, {
        value: name,
      });
    seen.add(name);
  }
}

function checkBalancers(data: JsonObject, report: ReportProblem): void {
  const clusters = objectOf(data["clusters"]);
  const firstPathByName = new Map<string, KeyPath>();
  for (const { name, namePath, balancer, path, parentCluster } of findBalancers(data)) {
    const first = name === null ? undefined : firstPathByName.get(name);
    if (name !== null && first !== undefined) {
      report(namePath, `duplicate load balancer name "${name}": it is already used at ${formatPath(first)}`, {
        value: name,
        isAboutKey: true,
      });
    } else if (name !== null) firstPathByName.set(name, path);
    if (!isObject(balancer)) continue;
    const served = typeof balancer["clusters"] === "string" ? [balancer["clusters"]] : balancer["clusters"];
    const names = served === undefined && parentCluster !== null ? [parentCluster] : listOf(served);
    const frontends = Object.entries(objectOf(balancer["frontends"]));
    const routed = frontends.filter(([, value]) => objectOf(value)["routes"] !== undefined);
    const routedClusters = routed.flatMap(([frontend, value]) =>
      checkRoutedFrontend(frontend, objectOf(value), { balancer, clusters, path }, report),
    );
    const all = [...new Set([...names, ...routedClusters])];
    if (names.length === 0 && routed.length === 0 && parentCluster === null) {
      report([...path, "clusters"], "is missing: list the clusters that this load balancer routes to", {
        allowed: Object.keys(clusters).slice(0, 20),
      });
    }
    for (const [index, cluster] of names.entries()) {
      checkClusterExists(
        cluster,
        clusters,
        [...path, "clusters", ...(Array.isArray(served) ? [index] : [])],
        report,
      );
      if (names.indexOf(cluster) < index)
        report([...path, "clusters", index], "is listed twice", { value: cluster });
    }
    for (const [frontend, value] of frontends) {
      const { cluster: given, role, routes } = objectOf(value);
      if (routes !== undefined) continue;
      const cluster = typeof given === "string" ? given : frontend;
      const location = [...path, "frontends", frontend];
      if (!all.includes(cluster)) {
        const candidates = all.filter((served) => typeof served === "string");
        const hasClusterKey = cluster !== frontend;
        report(
          hasClusterKey ? [...location, "cluster"] : location,
          `"${cluster}" is not one of this load balancer's clusters`,
          {
            allowed: candidates,
            suggestion: closestMatch(cluster, candidates),
            isAboutKey: !hasClusterKey,
          },
        );
      } else if (role !== undefined && !declaresRoles(clusters[cluster])) {
        report(
          [...location, "role"],
          "applies only to clusters of type redis, or with a health check that has roles: add one, or remove it",
        );
      } else if (cluster !== frontend && all.includes(frontend)) {
        report(location, `has the name of one cluster but routes to "${cluster}": rename the frontend`, {
          isAboutKey: true,
        });
      }
    }
    if (balancer["bind"] !== undefined && names.length > 1) {
      report(
        [...path, "bind"],
        "is ambiguous with more than one cluster: use frontends, with a bind for each cluster",
        { isAboutKey: true },
      );
    }
    if (balancer["bind"] !== undefined && balancer["frontends"] !== undefined) {
      report([...path, "bind"], "cannot be combined with frontends: remove one of them", {
        isAboutKey: true,
      });
    }
  }
}

/** @returns The clusters that the frontend routes to. */
function checkRoutedFrontend(
  name: string,
  frontend: JsonObject,
  {
    balancer,
    clusters,
    path,
  }: { readonly balancer: JsonObject; readonly clusters: JsonObject; readonly path: KeyPath },
  report: ReportProblem,
): readonly string[] {
  const location = [...path, "frontends", name];
  const nameProblem = nameSchema.safeParse(name).error?.issues[0]?.message;
  if (nameProblem !== undefined) report(location, nameProblem, { value: name, isAboutKey: true });
  if (balancer["protocol"] === "tcp")
    report(
      [...location, "routes"],
      "cannot be combined with protocol: tcp, because routes are for HTTP: remove protocol",
      { isAboutKey: true },
    );
  const references: readonly (readonly [JsonValue | undefined, KeyPath])[] = [
    ...listOf(frontend["routes"]).map(
      (route, index) => [objectOf(route)["cluster"], ["routes", index]] as const,
    ),
    [frontend["cluster"], []],
  ];
  return references.flatMap(([cluster, owner]) => {
    if (typeof cluster !== "string") return [];
    const place = [...location, ...owner, "cluster"];
    checkClusterExists(cluster, clusters, place, report);
    const type = parseClusterType(objectOf(clusters[cluster])["type"]);
    const protocol = balancer["protocol"] === "http" ? "http" : null;
    if (type !== null && protocolOf({ protocol }, type) !== "http")
      report(
        place,
        `"${cluster}" has type ${type}, but routes need a cluster of type http: give it a frontend of its own`,
        { value: cluster },
      );
    return [cluster];
  });
}

type BalancerDefinition = {
  readonly name: string | null;
  readonly namePath: KeyPath;
  readonly balancer: JsonValue;
  readonly path: KeyPath;
  /** The cluster under which the load balancer is defined. Null if it is defined at the top level. */
  readonly parentCluster: string | null;
};

function* findBalancers(data: JsonObject): Iterable<BalancerDefinition> {
  for (const [name, balancer] of Object.entries(objectOf(data["balancers"]))) {
    const path = ["balancers", name];
    yield { name, namePath: path, balancer, path, parentCluster: null };
  }
  for (const [cluster, value] of Object.entries(objectOf(data["clusters"]))) {
    const { balancers } = objectOf(value);
    for (const [key, balancer] of Object.entries(objectOf(balancers))) {
      const path = ["clusters", cluster, "balancers", key];
      yield { name: key, namePath: path, balancer, path, parentCluster: cluster };
    }
    for (const [index, balancer] of listOf(balancers).entries()) {
      const path = ["clusters", cluster, "balancers", index];
      const name = isObject(balancer) && typeof balancer["name"] === "string" ? balancer["name"] : null;
      yield { name, namePath: [...path, "name"], balancer, path, parentCluster: cluster };
    }
  }
}

function checkClusterExists(
  name: JsonValue | undefined,
  clusters: JsonObject,
  path: KeyPath,
  report: ReportProblem,
): void {
  if (typeof name !== "string" || Object.hasOwn(clusters, name)) return;
  const names = Object.keys(clusters);
  report(path, `unknown cluster "${name}"`, {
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
    if (type === "raft") checkRaftTiming(transport, ["transports", index], report);
    if (transport["passphrase"] !== undefined && transport["passphrase_file"] !== undefined)
      report(
        ["transports", index, "passphrase_file"],
        "cannot be combined with passphrase: remove one of them",
        { isAboutKey: true },
      );
    if (seen.has(type))
      report(["transports", index], `duplicate transport of type ${type}: only one is allowed`);
    seen.add(type);
  }
  if (seen.has("http") && objectOf(data["coordinator"])["http"] !== undefined) {
    report(["coordinator", "http"], "cannot be combined with a transport of type http: remove one of them", {
      isAboutKey: true,
    });
  }
}

const HEARTBEATS_PER_ELECTION = 5;

/** With fewer heartbeats per election timeout, a single late heartbeat could cause a leader election. */
function checkRaftTiming(transport: JsonObject, path: KeyPath, report: ReportProblem): void {
  const read = (key: string, defaultMs: number): number | null => {
    if (transport[key] === undefined) return defaultMs;
    const { data } = duration().safeParse(transport[key]);
    return data ?? null;
  };
  const heartbeatMs = read("heartbeat_interval", CONFIG_DEFAULTS.raft.heartbeatMs);
  const electionMs = read("election_timeout", CONFIG_DEFAULTS.raft.electionMs);
  if (heartbeatMs === null || electionMs === null) return;
  const electionMinMs = heartbeatMs * HEARTBEATS_PER_ELECTION;
  if (electionMs >= electionMinMs) return;
  const key = transport["election_timeout"] === undefined ? "heartbeat_interval" : "election_timeout";
  report(
    [...path, key],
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
  const listenAddresses: readonly (readonly [JsonValue | undefined, KeyPath])[] = [
    [coordinator["listen"], ["coordinator", "listen"]],
    [coordinator["http"], ["coordinator", "http"]],
    ...transports.flatMap((transport, index) =>
      ["address", "listen"].map((key) => [transport[key], ["transports", index, key]] as const),
    ),
  ];
  for (const [value, path] of listenAddresses) {
    if (value === undefined) continue;
    const { data: location } = listen.safeParse(value);
    if (location === undefined || isLoopbackHost(location.host)) continue;
    report(
      path,
      `a non-loopback address requires TLS: create certificates with \`duckctl tls init\` and set coordinator.tls, or use 127.0.0.1:${location.port}`,
      { value },
    );
  }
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

function canonicalOrNull(address: string): string | null {
  // The schema reports invalid addresses.
  return tryOr(() => canonicalAddress(address), null);
}

function objectOf(value: JsonValue | undefined): JsonObject {
  return isObject(value) ? value : {};
}

function listOf(value: JsonValue | undefined): readonly JsonValue[] {
  return Array.isArray(value) ? (value as readonly JsonValue[]) : [];
}
