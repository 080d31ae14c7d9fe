import { isAbsolute, join, resolve } from "node:path";
import { CONFIG_DEFAULTS } from "./defaults.js";
import { expandHome } from "./files/home-path.js";
import { sourceName } from "./source-name.js";
import type { FileConfig } from "./model.js";
import type { ActionConfig } from "./schema/action.js";
import type { AgentConfig } from "./schema/agent.js";
import type { BalancerConfig } from "./schema/balancer.js";
import type { ClusterConfig } from "./schema/cluster.js";
import type { ConsulApiConfig } from "./schema/consul-api.js";
import type { CoordinatorConfig } from "./schema/coordinator.js";
import type { KubernetesConfig } from "./schema/kubernetes.js";
import type { ProxyTargetConfig, ReloadConfig } from "./schema/proxy-target.js";
import type { SentinelConfig } from "./schema/sentinel.js";
import type { EtcdConfig } from "./schema/store.js";
import type { DaemonTlsConfig, TlsConfig } from "./schema/tls.js";
import type { TriggerConfig } from "./schema/trigger.js";
import type { ListenConfig, SecretConfig } from "./schema/values.js";
import { isLoopbackHost } from "../net/loopback.js";
import { protocolOf } from "./proxies/protocol.js";
import { routedClustersOf } from "./proxies/route-table.js";
import type { KeyPath } from "./problems/problem.js";
import type { FileEntries } from "./schema.js";
import { isOwnListener } from "./schema/dns.js";
import type { BalancerEntry } from "./schema/balancer.js";
import type { ClusterEntry } from "./schema/cluster.js";
import type { ConsulApiEntry } from "./schema/consul-api.js";
import type { KubernetesEntry } from "./schema/kubernetes.js";
import type { SentinelEntry } from "./schema/sentinel.js";
import type { StoreEntry } from "./schema/store.js";
import { filesOfPattern, isPem } from "./schema/tls.js";
import type { TlsEntry } from "./schema/tls.js";
import type { ReportProblem } from "./problems/yaml-problems.js";
import { mapValues } from "../map-values.js";

export type LoadContext = {
  /** Base for relative paths. Null for a text sent through the API, whose replicated paths must be absolute. */
  readonly baseDirectory: string | null;
  /** The expansion of `~`. */
  readonly home: () => string;
  /** The default id of coordinator and agent. */
  readonly hostName: string;
  /** The default state directories. */
  readonly stateDirs: { readonly coordinator: string; readonly agent: string };
};

/** Converts the validated file to the model: assigns ids, collects all load balancers and resolves paths. */
export function normalise(file: FileEntries, context: LoadContext, report: ReportProblem): FileConfig {
  const paths = new PathResolver(context, report);
  return {
    replicated: {
      clusters: mapValues(file.clusters, (entry, name) => toCluster(name, entry, file.notifications, paths)),
      balancers: Object.fromEntries(
        toBalancers(file, paths, report).map((balancer) => [balancer.name, balancer]),
      ),
      ...(Object.keys(file.notifications).length === 0 ? {} : { notifications: file.notifications }),
    },
    coordinator: toCoordinator(file, context, paths),
    agent: toAgent(file, context, paths, report),
  };
}

type Receivers = FileEntries["notifications"];

function toCluster(
  name: string,
  entry: ClusterEntry,
  receivers: Receivers,
  paths: PathResolver,
): ClusterConfig {
  const { balancers: _, checks, triggers, ...rest } = entry;
  const checkIds = assignIds(checks.map((check) => ({ given: check.name, proposed: check.type })));
  const triggerIds = assignIds(
    triggers.map((trigger) => ({ given: trigger.name, proposed: trigger.on.join("+") })),
    Object.keys(receivers),
  );
  const ownTriggers = triggers.map(({ name: _name, ...trigger }, index): TriggerConfig => ({
    id: triggerIds[index] ?? "",
    ...trigger,
    actions: trigger.actions.map((action, position): ActionConfig => {
      if (action.type !== "shell" && action.type !== "module") return action;
      const keyPath = ["clusters", name, "triggers", index, "do", position];
      const cwd = action.cwd === null ? null : paths.replicated(action.cwd, [...keyPath, "cwd"]);
      if (action.type !== "module") return { ...action, cwd };
      return { ...action, cwd, path: paths.replicated(action.path, [...keyPath, "path"]) };
    }),
  }));
  return {
    name,
    ...rest,
    checks: checks.map(({ name: _name, ...check }, index) => ({
      id: checkIds[index] ?? check.type,
      ...check,
    })),
    triggers: [...ownTriggers, ...sharedTriggers(receivers, entry.notifications)],
  };
}

/**
 * One incident trigger per shared receiver. Clusters with equal incident triggers share an incident, so a failure in
 * several of them causes one notification. Sorted, so that reordering the file is not a change.
 */
function sharedTriggers(receivers: Receivers, selected: readonly string[] | undefined): TriggerConfig[] {
  return Object.entries(receivers)
    .filter(([id]) => selected?.includes(id) ?? true)
    .sort(([left], [right]) => (left < right ? -1 : 1))
    .map(([id, { escalateAfterMs, ...action }]) => ({
      id,
      on: ["incident"],
      throttleMs: 0,
      env: {},
      actions: [action],
      ...(escalateAfterMs === undefined ? {} : { escalateAfterMs }),
    }));
}

/** Keeps explicit names, and generates unique ids (`proposed`, `proposed-2`, …) for the other entries. */
function assignIds(
  entries: readonly { readonly given: string | undefined; readonly proposed: string }[],
  reserved: readonly string[] = [],
): string[] {
  const taken = new Set([...reserved, ...entries.flatMap((entry) => entry.given ?? [])]);
  const nextNumbers = new Map<string, number>();
  return entries.map(({ given, proposed }) => {
    if (given !== undefined) return given;
    let id = proposed;
    let number = nextNumbers.get(proposed) ?? 2;
    while (taken.has(id)) id = `${proposed}-${number++}`;
    nextNumbers.set(proposed, number);
    taken.add(id);
    return id;
  });
}

function toBalancers(file: FileEntries, paths: PathResolver, report: ReportProblem): BalancerConfig[] {
  type Definition = {
    readonly entry: BalancerEntry;
    readonly cluster: string | null;
    readonly path: KeyPath;
  };
  const definitions: Definition[] = Object.entries(file.balancers).map(([name, entry]) => ({
    entry: { ...entry, name },
    cluster: null,
    path: ["balancers", name],
  }));
  for (const [cluster, { balancers }] of Object.entries(file.clusters)) {
    for (const { key, ...entry } of balancers) {
      definitions.push({ entry, cluster, path: ["clusters", cluster, "balancers", key] });
    }
  }
  const names = assignIds(
    definitions.map(({ entry, cluster }) => ({
      given: entry.name,
      proposed: `${cluster ?? ""}-${entry.config.type}`,
    })),
  );
  return definitions.map(({ entry, cluster, path }, index) => {
    const listed = entry.clusters ?? (cluster === null ? [] : [cluster]);
    const served = [...new Set([...listed, ...routedClustersOf(entry.config)])];
    const [only] = served;
    const { target: rawTarget, frontends, ...config } = entry.config;
    const target = rawTarget === null ? null : toTarget(rawTarget, (value) => paths.replicated(value, path));
    if (target !== null) reportLongSockets(target, path, report);
    if (config.type === "nginx" && config.mode === "include") {
      const types = served.flatMap((name) => file.clusters[name]?.type ?? []);
      const isTcp = new Set(types.map((type) => protocolOf(config, type) === "tcp"));
      if (isTcp.size > 1)
        report(
          path,
          "mixes HTTP and TCP clusters, which nginx includes in different blocks: define one load balancer for each protocol",
        );
    }
    return {
      name: names[index] ?? "",
      ...config,
      clusters: served,
      target,
      frontends:
        entry.bind !== null && only !== undefined ? { [only]: { bind: entry.bind, options: [] } } : frontends,
    };
  });
}

function toTarget(target: ProxyTargetConfig, toAbsolute: (path: string) => string): ProxyTargetConfig {
  return {
    ...target,
    path: toAbsolute(target.path),
    ...(target.files === undefined ? {} : { files: mapValues(target.files, toAbsolute) }),
    ...(target.module === undefined
      ? {}
      : { module: { ...target.module, path: toAbsolute(target.module.path) } }),
    // A bare program name is looked up in PATH.
    program: target.program.includes("/") ? toAbsolute(target.program) : target.program,
    extraFiles: target.extraFiles.map(toAbsolute),
    reload: toReload(target.reload, toAbsolute),
    statsSocket: target.statsSocket === null ? null : toAbsolute(target.statsSocket),
  };
}

/** The kernel allows 107 bytes, but HAProxy first binds to a temporary name that is longer. */
const SOCKET_PATH_BYTES_MAX = 97;

function reportLongSockets(target: ProxyTargetConfig, keyPath: KeyPath, report: ReportProblem): void {
  const { statsSocket, reload } = target;
  const sockets = [
    { key: ["stats_socket"], path: statsSocket ?? "" },
    { key: ["reload", "master"], path: reload.kind === "master" ? reload.socket : "" },
  ];
  for (const { key, path } of sockets) {
    const bytes = Buffer.byteLength(path);
    if (bytes <= SOCKET_PATH_BYTES_MAX) continue;
    report(
      [...keyPath, ...key],
      `the path ${JSON.stringify(path)} has ${bytes} bytes, the limit for an HAProxy socket is ${SOCKET_PATH_BYTES_MAX}: use a shorter one, such as /run/haproxy/admin.sock`,
    );
  }
}

function toReload(reload: ReloadConfig, toAbsolute: (path: string) => string): ReloadConfig {
  if (reload.kind === "master") return { ...reload, socket: toAbsolute(reload.socket) };
  return reload.kind === "pidFile" ? { ...reload, path: toAbsolute(reload.path) } : reload;
}

function toCoordinator(file: FileEntries, context: LoadContext, paths: PathResolver): CoordinatorConfig {
  const { coordinator, transports } = file;
  const raft = transports.find((transport) => transport.type === "raft");
  const http = transports.find((transport) => transport.type === "http")?.listen ?? coordinator.http;
  const group = coordinator.control_group === undefined ? {} : { controlGroup: coordinator.control_group };
  return {
    id: coordinator.id ?? context.hostName,
    dataDir: paths.local(coordinator.data_dir ?? context.stateDirs.coordinator),
    grpc: { ...coordinator.listen, ...group },
    http: toListen(http, CONFIG_DEFAULTS.coordinator.http),
    sentinel: toSentinel(coordinator.sentinel, paths),
    httpTls: toServerTls(coordinator.http_tls, paths),
    advertise: coordinator.advertise ?? null,
    tls: toTls(coordinator.tls ?? tlsOfRaft(raft), paths, ""),
    tlsHosts: coordinator.tls_hosts,
    caKey: paths.localOrNull(coordinator.ca_key),
    ...(coordinator.agent_token_file === undefined
      ? {}
      : { agentTokenFile: paths.local(coordinator.agent_token_file) }),
    ...(coordinator.admin_token_file === undefined
      ? {}
      : { adminTokenFile: paths.local(coordinator.admin_token_file) }),
    ...(coordinator.metrics_token_file === undefined
      ? {}
      : { metricsTokenFile: paths.local(coordinator.metrics_token_file) }),
    raft: {
      // With etcd, coordinators still use this transport to exchange health votes.
      isEnabled: raft !== undefined || coordinator.store !== undefined,
      advertise: raft?.advertise ?? null,
      heartbeatMs: raft?.heartbeat_interval ?? CONFIG_DEFAULTS.raft.heartbeatMs,
      electionMs: raft?.election_timeout ?? CONFIG_DEFAULTS.raft.electionMs,
      address: { ...toAddress(raft), ...group },
      bootstrap: raft?.bootstrap ?? [],
      passphrase: toPassphrase(raft, paths),
      replaceDeadAfterMs: raft?.replace_dead_after ?? null,
    },
    logDir: paths.localOrNull(coordinator.log_dir),
    pidFile: paths.localOrNull(coordinator.pid_file),
    ...(coordinator.auto_reload !== undefined && { autoReload: coordinator.auto_reload }),
    snapshotEntries: coordinator.snapshot_entries,
    triggerStopTimeoutMs: coordinator.trigger_stop_timeout,
    agentHeartbeatMs: coordinator.agent_heartbeat ?? null,
    streamWorkers: coordinator.stream_workers ?? null,
    store: coordinator.store === undefined ? null : toEtcd(coordinator.store.etcd, paths),
    ...(coordinator.kubernetes === undefined
      ? {}
      : { kubernetes: toKubernetes(coordinator.kubernetes, paths) }),
  };
}

function toEtcd(etcd: StoreEntry["etcd"], paths: PathResolver): EtcdConfig {
  const { endpoints, tls, user, password_file: passwordFile, prefix } = etcd;
  const isTls = tls !== undefined || endpoints.some((endpoint) => endpoint.isTls);
  const { ca, cert, key } = tls ?? {};
  return {
    endpoints: endpoints.map(({ address }) => address),
    tls: isTls
      ? {
          ca: ca === undefined ? null : toPem(ca, paths),
          own:
            cert === undefined || key === undefined
              ? null
              : { cert: toPem(cert, paths), key: paths.local(key) },
        }
      : null,
    user:
      user === undefined || passwordFile === undefined
        ? null
        : { name: user, passwordFile: paths.local(passwordFile) },
    prefix,
    ...(etcd.compact === undefined ? {} : { compacts: etcd.compact }),
  };
}

function toListen(
  entry: ListenConfig | false | "off" | undefined,
  fallback: ListenConfig | null,
): ListenConfig | null {
  return entry === false || entry === "off" ? null : (entry ?? fallback);
}

function toKubernetes(entry: KubernetesEntry, paths: PathResolver): KubernetesConfig {
  return {
    namespace: entry.namespace ?? null,
    server: entry.server ?? null,
    caFile: paths.localOrNull(entry.ca_file),
    tokenFile: paths.localOrNull(entry.token_file),
    statefulSet: entry.stateful_set ?? null,
    clusters: Object.entries(entry.clusters).map(([cluster, objects]) => ({
      cluster,
      statefulSet: objects.stateful_set,
      primaryService: objects.primary_service ?? null,
      replicaService: objects.replica_service ?? null,
    })),
  };
}

function toSentinel(entry: SentinelEntry | undefined, paths: PathResolver): SentinelConfig | null {
  if (entry === undefined || entry === "off") return null;
  return {
    listen: entry.listen,
    username: entry.username ?? null,
    passwordFile: paths.localOrNull(entry.password_file),
    tls: toServerTls(entry.tls, paths),
  };
}

function toConsulApi(
  entry: ConsulApiEntry | undefined,
  paths: PathResolver,
  report: ReportProblem,
): ConsulApiConfig | null {
  if (entry === undefined || entry === "off") return null;
  const { listen, token = null, token_file: tokenFile } = entry;
  if (token !== null && tokenFile !== undefined)
    report(["agent", "consul_api", "token_file"], "cannot be combined with token: remove one of them");
  if (token === null && tokenFile === undefined && !isLoopbackHost(listen.host))
    report(
      ["agent", "consul_api"],
      `needs a token, because other hosts can reach ${listen.host}: use { listen: HOST:PORT, token_file: FILE }, or only a port to listen on loopback`,
    );
  return { listen, token, tokenFile: paths.localOrNull(tokenFile) };
}

/** The certificate of a listener that does not require client certificates. */
function toServerTls(
  files: Pick<TlsConfig, "cert" | "key"> | undefined,
  paths: PathResolver,
): Pick<TlsConfig, "cert" | "key"> | null {
  return files === undefined ? null : { cert: paths.local(files.cert), key: paths.local(files.key) };
}

type RaftEntry = Extract<FileEntries["transports"][number], { type: "raft" }>;

function toAddress(raft: RaftEntry | undefined): ListenConfig {
  const { host, port } = raft?.address ?? CONFIG_DEFAULTS.raft.address;
  return { host, port };
}

/** As in the original clusterduck, `tls://` without `tls` selects the default files, except on loopback. */
function tlsOfRaft(raft: RaftEntry | undefined): TlsConfig | undefined {
  if (raft?.tls !== undefined) return filesOfPattern(raft.tls);
  const isNeeded = raft?.address?.isTls === true && !isLoopbackHost(raft.address.host);
  return isNeeded ? filesOfPattern(CONFIG_DEFAULTS.raft.tls) : undefined;
}

function toPassphrase(raft: RaftEntry | undefined, paths: PathResolver): SecretConfig | null {
  if (raft?.passphrase_file !== undefined) return { file: paths.local(raft.passphrase_file) };
  return raft?.passphrase === undefined ? null : { text: raft.passphrase };
}

function toTls(tls: TlsEntry | undefined, paths: PathResolver, ownPair: string): DaemonTlsConfig | null {
  if (tls === undefined) return null;
  if (!("cert" in tls)) return { ca: toPem(tls.ca, paths), cert: ownPair, key: ownPair, isAutomatic: true };
  return { ca: toPem(tls.ca, paths), cert: toPem(tls.cert, paths), key: toPem(tls.key, paths) };
}

/** Returns inline PEM text unchanged, or else the file's absolute path. */
function toPem(value: string, paths: PathResolver): string {
  return isPem(value) ? value : paths.local(value);
}

function toJoinToken(
  { tls, join_token_file: file }: FileEntries["agent"],
  paths: PathResolver,
  report: ReportProblem,
): Pick<AgentConfig, "joinTokenFile"> {
  const hasOnlyCa = tls !== undefined && !("cert" in tls);
  if (hasOnlyCa && file === undefined)
    report(["agent", "tls"], "has only ca: add cert and key, or set agent.join_token_file");
  if (!hasOnlyCa && file !== undefined)
    report(
      ["agent", "join_token_file"],
      "needs tls: { ca: FILE } without cert and key: the agent verifies the coordinators with that CA, and creates its own certificate",
    );
  return file === undefined ? {} : { joinTokenFile: paths.local(file) };
}

function toAgent(
  file: FileEntries,
  context: LoadContext,
  paths: PathResolver,
  report: ReportProblem,
): AgentConfig {
  const { agent } = file;
  const proxies = mapValues(agent.proxies, (rawTarget, balancer) => {
    const target = { type: rawTarget.type, ...toTarget(rawTarget, (path) => paths.local(path)) };
    reportLongSockets(target, ["agent", "proxies", balancer], report);
    return target;
  });
  const resolveCwd = <Command extends { readonly cwd: string | null }>(command: Command): Command => ({
    ...command,
    cwd: paths.localOrNull(command.cwd ?? undefined),
  });
  const sources = agent.sources.map((source) =>
    source.type === "docker"
      ? { type: source.type, socket: paths.local(source.socket), host: source.host ?? null }
      : { type: source.type, path: paths.local(source.path), cluster: source.cluster ?? null },
  );
  const sourceNames = sources.map(sourceName);
  for (const [at, name] of sourceNames.entries())
    if (sourceNames.indexOf(name) < at) report(["agent", "sources", at], `repeats source ${name}: remove it`);
  const dns = toListen(agent.dns, CONFIG_DEFAULTS.agent.dns);
  for (const [at, recursor] of agent.recursors.entries())
    if (dns !== null && isOwnListener(recursor, dns))
      report(
        ["agent", "recursors", at],
        "is the agent's own DNS address: use the address of another DNS server",
      );
  const stateDir = paths.local(agent.state_dir ?? context.stateDirs.agent);
  return {
    id: agent.id ?? context.hostName,
    coordinators: [...new Set(agent.coordinators)],
    tls: toTls(agent.tls, paths, join(stateDir, "tls", "agent.pem")),
    ...toJoinToken(agent, paths, report),
    zone: agent.zone,
    labels: agent.labels,
    nodes: agent.nodes,
    sources,
    proxies,
    execChecks: mapValues(agent.exec_checks, resolveCwd),
    commands: mapValues(agent.commands, resolveCwd),
    extensions: mapValues(agent.extensions, (path) => paths.local(path)),
    dns,
    http: toListen(agent.http, CONFIG_DEFAULTS.agent.http),
    datacenter: agent.datacenter,
    dnsConsulDomain: agent.dns_consul_domain,
    recursors: agent.recursors,
    dnsTrustedClients: agent.dns_trusted_clients,
    consulApi: toConsulApi(agent.consul_api, paths, report),
    agentCheck: toListen(agent.agent_check, null),
    probes: toListen(agent.probes, null),
    preStopSocket: paths.localOrNull(agent.pre_stop_socket),
    sentinel: toSentinel(agent.sentinel, paths),
    stateDir,
    logDir: paths.localOrNull(agent.log_dir),
    pidFile: paths.localOrNull(agent.pid_file),
    ...(agent.auto_reload !== undefined && { autoReload: agent.auto_reload }),
  };
}

class PathResolver {
  readonly #base: string | null;
  readonly #home: () => string;
  readonly #report: ReportProblem;

  constructor({ baseDirectory, home }: LoadContext, report: ReportProblem) {
    this.#base = baseDirectory;
    this.#home = home;
    this.#report = report;
  }

  /** Resolves a path in a section that only this host reads. */
  local(path: string): string {
    const expanded = expandHome(path, this.#base, this.#home);
    return this.#base === null ? expanded : resolve(this.#base, expanded);
  }

  localOrNull(path: string | undefined): string | null {
    return path === undefined ? null : this.local(path);
  }

  /** Resolves a path that every coordinator uses, so it must end up absolute. */
  replicated(path: string, keyPath: KeyPath): string {
    if (isAbsolute(path) || this.#base !== null) return this.local(path);
    this.#report(
      keyPath,
      `the relative path ${JSON.stringify(path)} cannot be resolved in a configuration sent through the API: use an absolute path`,
    );
    return path;
  }
}
