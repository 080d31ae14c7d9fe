/**
 * Converts the model back to the keys and units of the YAML file, for plans and diffs. This is the inverse of the schema:
 * file-form.test.ts loads the result again, for every key that the schema has.
 */
import { formatDuration } from "../text/duration.js";
import { formatAddress } from "../model/address.js";
import { CLUSTER_TYPES } from "./cluster-types.js";
import { tagsField } from "../model/tags.js";
import { CONFIG_DEFAULTS } from "./defaults.js";
import type { CheckConfig } from "./checks/index.js";
import type { JsonObject } from "./json.js";
import type { ReplicatedConfig } from "./model.js";
import type { ActionConfig } from "./schema/action.js";
import type { BalancerConfig, EnvoyConfig } from "./schema/balancer.js";
import type { ClusterConfig } from "./schema/cluster.js";
import type { FailoverPolicy } from "./schema/failover-policy.js";
import type { NodeConfig } from "./schema/node.js";
import type { SharedReceiver } from "./schema/notify.js";
import type { ProxyTargetConfig, ReloadConfig } from "./schema/proxy-target.js";
import type { TriggerConfig } from "./schema/trigger.js";
import { formatByteSize } from "./schema/byte-size.js";
import { mapValues } from "../map-values.js";

type Mapping = Readonly<Record<string, unknown>>;

/**
 * The file form, with defaults filled in and every load balancer at the top level. Unlike in a file, nodes are keyed by
 * address, and health checks and triggers by name, so that their order does not matter.
 */
export function toFileForm(config: ReplicatedConfig): JsonObject {
  return toJson(config, () => undefined);
}

/** As `toFileForm`, but an unset option has its empty value, so that a diff shows setting it as a change. */
export function toFileFormWithEmptyValues(config: ReplicatedConfig): JsonObject {
  return toJson(config, (empty) => empty);
}

/** A setting that is not in the file. The model has null, 0, or an empty text, list or mapping for it. */
class Unset {
  readonly empty: unknown;

  constructor(empty: unknown) {
    this.empty = empty;
  }
}

function toJson(
  { clusters, balancers, notifications = {} }: ReplicatedConfig,
  replaceUnset: (empty: unknown) => unknown,
): JsonObject {
  const form = {
    clusters: mapValues(clusters, (cluster) => clusterForm(cluster, Object.keys(notifications))),
    balancers: mapValues(balancers, balancerForm),
    notifications: mapValues(notifications, receiverForm),
  };
  // Also drops the keys whose value is undefined.
  const text = JSON.stringify(form, (_key, value: unknown) =>
    value instanceof Unset ? replaceUnset(value.empty) : value,
  );
  return JSON.parse(text) as JsonObject;
}

function clusterForm(cluster: ClusterConfig, receivers: readonly string[]): Mapping {
  const { pool, policy, incidents = CONFIG_DEFAULTS.incidents } = cluster;
  const failover: FailoverPolicy = cluster.failoverPolicy ?? CONFIG_DEFAULTS.failover;
  const ownTriggers = cluster.triggers.filter(({ id }) => !receivers.includes(id));
  const { presumeDeadAfterMs = CONFIG_DEFAULTS.failover.presumeDeadAfterMs } = failover;
  const failoverPolicy = {
    down_after: duration(failover.downAfterMs),
    busy_timeout: duration(failover.busyTimeoutMs),
    presume_dead_after: presumeDeadAfterMs === "off" ? "off" : duration(presumeDeadAfterMs),
    max_lag: duration(failover.maxLagMs),
    max_disconnect: duration(failover.maxDisconnectMs),
    max_discard: formatByteSize(failover.maxDiscardBytes),
    backups: failover.backups,
    max_backup_size: formatByteSize(failover.maxBackupBytes),
    connect_by: failover.connectBy,
    bootstrap_expect: failover.bootstrapExpect,
    wait_for_primary: failover.waitForPrimaryMs && duration(failover.waitForPrimaryMs),
  };
  return {
    type: cluster.type,
    nodes: Object.fromEntries(cluster.nodes.map((node) => [node.addr, nodeForm(node)])),
    tags: cluster.tags,
    agents: cluster.agents,
    health_checks: Object.fromEntries(cluster.checks.map((check) => [check.id, checkForm(check)])),
    triggers: Object.fromEntries(ownTriggers.map((trigger) => [trigger.id, triggerForm(trigger)])),
    notifications: cluster.notifications?.length === 0 ? false : cluster.notifications,
    pass_without_checks: cluster.passWithoutChecks,
    min_active_nodes: cluster.minActiveNodes,
    min_spare_nodes: cluster.minSpareNodes,
    pool: pool && {
      start: pool.start,
      max_per_agent: pool.maxPerAgent,
      start_timeout: duration(pool.startTimeoutMs),
    },
    purge_unavailable: duration(cluster.purgeUnavailableMs),
    failover: cluster.failover ?? "manual",
    failover_policy: CLUSTER_TYPES[cluster.type].hasFailover ? failoverPolicy : undefined,
    failsafe: cluster.failsafe ?? true,
    policy: {
      quorum: policy.quorum,
      damping: policy.isDampingEnabled,
      removal_budget: policy.removalBudget,
      panic_threshold: policy.panicThreshold,
    },
    incidents: { wait: duration(incidents.waitMs), settle: duration(incidents.settleMs) },
  };
}

function nodeForm({ addr, attributes, tags, isDisabled, isSpare }: NodeConfig): Mapping {
  return { addr, ...attributes, ...tagsField(tags), disabled: isDisabled, spare: isSpare };
}

/** Check options keep their YAML keys in the model, but these are stored as milliseconds or bytes. */
const OPTION_UNITS: ReadonlyMap<string, (value: number) => string | number> = new Map([
  ["slow", formatDuration],
  ["max_lag", formatDuration],
  ["max_body", formatByteSize],
  ["max_payload", formatByteSize],
]);

function checkForm(check: CheckConfig): Mapping {
  return {
    type: check.type,
    ...mapValues(check.options, (value, key) => OPTION_UNITS.get(key)?.(Number(value)) ?? value),
    every: duration(check.everyMs),
    interval_after_fail: duration(check.failingEveryMs),
    timeout: duration(check.timeoutMs),
    fall: check.fall,
    rise: check.rise,
  };
}

function triggerForm({ on, throttleMs, escalateAfterMs, env, runOn, actions }: TriggerConfig): Mapping {
  const onAgents = runOn?.kind === "agents" ? runOn : null;
  const hasLabels = Object.keys(onAgents?.labels ?? {}).length > 0;
  return {
    on,
    throttle: throttleMs === 0 ? new Unset("0s") : duration(throttleMs),
    escalate_after: duration(escalateAfterMs),
    env: unsetIfEmpty(env),
    run_on: hasLabels ? { agents: onAgents?.labels } : (runOn?.kind ?? "leader"),
    do: onAgents?.commands.map((command) => ({ type: "command", ...command })) ?? actions.map(actionForm),
  };
}

function actionForm(action: ActionConfig): Mapping {
  const attempts = { timeout: duration(action.timeoutMs), retries: action.retries };
  switch (action.type) {
    case "notify":
      return { type: action.type, ...receiverForm(action) };
    case "webhook":
      return {
        type: action.type,
        url: action.url,
        secret: unsetIfEmpty(action.secrets),
        secret_file: unsetIfEmpty(action.secretFile),
        headers: unsetIfEmpty(action.headers),
        tls: action.tls,
        ...attempts,
      };
    case "shell":
    case "module":
      return {
        type: action.type,
        ...(action.type === "shell"
          ? { commands: action.commands }
          : { path: action.path, options: unsetIfEmpty(action.options) }),
        cwd: unsetIfEmpty(action.cwd),
        env: unsetIfEmpty(action.env),
        inherit_env: action.inheritEnv,
        user: unsetIfEmpty(action.user),
        ...attempts,
      };
  }
}

function receiverForm({
  type: _,
  via,
  timeoutMs,
  retries,
  escalateAfterMs,
  ...keys
}: SharedReceiver): Mapping {
  return { via, ...keys, timeout: duration(timeoutMs), retries, escalate_after: duration(escalateAfterMs) };
}

function balancerForm(balancer: BalancerConfig): Mapping {
  const { target, envoy } = balancer;
  return {
    type: balancer.type,
    clusters: balancer.clusters,
    ...(balancer.deliver === "ads" ? { mode: "ads" } : { mode: balancer.mode, deliver: balancer.deliver }),
    agents: balancer.agents,
    ...(target && targetForm(target)),
    frontends: mapValues(balancer.frontends, (frontend) => ({
      ...frontend,
      routes: frontend.routes?.map(({ stripPrefix, ...route }) => ({ ...route, strip_prefix: stripPrefix })),
    })),
    algorithm: balancer.algorithm,
    protocol: unsetIfEmpty(balancer.protocol),
    global: unsetIfEmpty(balancer.globalOptions),
    defaults: unsetIfEmpty(balancer.defaultsOptions),
    options: unsetIfEmpty(balancer.backendOptions),
    check: target?.check || balancer.isCheckedByProxy,
    agent_check: balancer.agentCheckPort,
    template: unsetIfEmpty(balancer.template),
    may_be_empty: balancer.mayBeEmpty,
    slow_start: duration(balancer.slowStartMs),
    canary: duration(balancer.canaryMs),
    ...(envoy && envoyForm(envoy)),
  };
}

function targetForm(target: ProxyTargetConfig): Mapping {
  return {
    path: target.files ?? target.path,
    reload: reloadForm(target.reload),
    program: unsetIfEmpty(target.program),
    module: target.module,
    extra_files: unsetIfEmpty(target.extraFiles),
    stats_socket: unsetIfEmpty(target.statsSocket),
    health: unsetIfEmpty(target.health),
    health_timeout: duration(target.healthTimeoutMs),
    validate_timeout: duration(target.validateTimeoutMs),
    quiet: duration(target.quietMs),
    quiet_max: duration(target.quietMaxMs),
    reload_every: duration(target.reloadEveryMs),
  };
}

function reloadForm(reload: ReloadConfig): Mapping | "none" {
  switch (reload.kind) {
    case "master":
      return { master: reload.socket, timeout: duration(reload.timeoutMs) };
    case "pidFile":
      return { pid_file: reload.path, timeout: duration(reload.timeoutMs) };
    case "command":
      return { command: reload.command, timeout: duration(reload.timeoutMs) };
    case "none":
      return "none";
  }
}

function envoyForm({ admin, connectTimeoutMs, opTimeoutMs, dnsType, lbPolicy }: EnvoyConfig): Mapping {
  return {
    admin: admin === null ? new Unset(null) : formatAddress({ kind: "tcp", ...admin }),
    connect_timeout: duration(connectTimeoutMs),
    op_timeout: duration(opTimeoutMs),
    dns_type: dnsType,
    lb_policy: unsetIfEmpty(lbPolicy),
  };
}

function duration(durationMs: number | null | undefined): unknown {
  return typeof durationMs === "number" ? formatDuration(durationMs) : unsetIfEmpty(durationMs);
}

function unsetIfEmpty(value: string | object | null | undefined): unknown {
  const isEmpty = typeof value === "object" && Object.keys(value ?? {}).length === 0;
  return value === "" || isEmpty ? new Unset(value) : value;
}
