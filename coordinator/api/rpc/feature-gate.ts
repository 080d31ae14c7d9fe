import type { CheckConfig } from "../../../common/config/checks/index.js";
import type { ReplicatedConfig } from "../../../common/config/model.js";
import type { ActionConfig } from "../../../common/config/schema/triggers/action.js";
import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import type { ProxyTargetConfig } from "../../../common/config/schema/balancers/proxy-target.js";
import { usesRelaySettings } from "../../../common/config/schema/triggers/mail.js";
import type { Feature } from "../../state/features.js";
import type { ControlContext } from "../context.js";
import { requireFeature } from "./propose.js";

type GatedSetting = readonly [feature: Feature, isUsed: boolean, description: string];

/** Rejects settings that an older coordinator would ignore or fail on. Throws like `requireFeature`. */
export async function requireConfigFeatures(
  context: Pick<ControlContext, "replica" | "clock">,
  config: ReplicatedConfig,
): Promise<void> {
  for (const [feature, isUsed, description] of gatedSettings(config))
    if (isUsed) await requireFeature(context, feature, description);
}

/** The settings that need a feature level, in the order in which they are reported. */
function gatedSettings(config: ReplicatedConfig): readonly GatedSetting[] {
  const clusters = Object.values(config.clusters);
  const targets = Object.values(config.balancers).flatMap(({ target }) => target ?? []);
  const frontends = Object.values(config.balancers).flatMap((balancer) => Object.values(balancer.frontends));
  const checks = clusters.flatMap((cluster) => cluster.checks);
  const triggers = clusters.flatMap((cluster) => cluster.triggers);
  const actions = triggers.flatMap((trigger) => trigger.actions);
  const receivers = [...Object.values(config.notifications ?? {}), ...actions];
  const hasNotifications = [config, ...clusters].some(({ notifications }) => notifications !== undefined);
  const triggerKeys = new Set<string>(actions.map(({ type }) => type).filter((type) => type !== "shell"));
  if (triggers.some(({ runOn }) => runOn !== undefined)) triggerKeys.add("run_on");
  return [
    [
      "processTimeouts",
      clusters.some(({ pool }) => pool?.startTimeoutMs !== undefined),
      "pool.start_timeout",
    ],
    [
      "processTimeouts",
      targets.some(hasProcessTimeout),
      "validate_timeout, health_timeout, or reload.timeout without a command",
    ],
    ["requestEvidence", clusters.some(({ policy }) => policy.ejectsOutliers), "policy.eject_outliers"],
    ["sharedNotifications", hasNotifications, "the notifications key"],
    [
      "mailRelays",
      receivers.some(hasRelaySettings),
      "tls, helo, allow_insecure_auth or local users in a mail receiver",
    ],
    ["lostAgentReports", receivers.some((each) => "lost_agents" in each), "lost_agents in a receiver"],
    ["receiverHeaders", receivers.some(hasRequestOptions), "headers, headers_file or tls in a receiver"],
    ["nodeCertificates", checks.some(hasExpiryDays), "certificate_expiry_days in a Redis or gRPC check"],
    [
      "tags",
      clusters.some((cluster) => [cluster, ...cluster.nodes].some(({ tags }) => tags !== undefined)),
      "tags",
    ],
    [
      "leaseTerms",
      clusters.some(({ failoverPolicy }) => failoverPolicy?.presumeDeadAfterMs !== undefined),
      "failover_policy.presume_dead_after",
    ],
    [
      "podFailover",
      clusters.some(
        ({ failoverPolicy: policy }) =>
          (policy?.connectBy ?? policy?.bootstrapExpect ?? policy?.waitForPrimaryMs) !== undefined,
      ),
      "connect_by, bootstrap_expect or wait_for_primary in failover_policy",
    ],
    [
      "confirmedWrites",
      clusters.some(({ failoverPolicy }) => failoverPolicy?.waitReplicas !== undefined),
      "failover_policy.wait_replicas",
    ],
    [
      "unattendedFailover",
      clusters.some(({ failoverPolicy }) => failoverPolicy?.acceptDataLoss !== undefined),
      "failover_policy.accept_data_loss",
    ],
    [
      "externalPrimary",
      clusters.some(({ failoverPolicy }) => failoverPolicy?.externalPrimary !== undefined),
      "failover_policy.external_primary",
    ],
    [
      "retriedUploads",
      Object.values(config.balancers).some(({ envoy }) => envoy?.retryBufferBytes !== undefined),
      "retry_buffer",
    ],
    ["observedFailover", clusters.some(({ failover }) => failover === "observe"), "failover: observe"],
    ["frontendRoutes", frontends.some(({ routes }) => routes !== undefined), "routes in a frontend"],
    [
      "stripPrefix",
      frontends.some(({ routes }) => routes?.some(({ stripPrefix }) => stripPrefix)),
      "strip_prefix in a route",
    ],
    [
      "quotedPaths",
      Object.values(config.balancers).some(hasQuotedPath),
      "spaces or special characters in a certificate's path",
    ],
    ["checkedRoles", checks.some(hasRoleOptions), "roles, port or port_attribute in a health check"],
    [
      "checkHandshakes",
      checks.some(({ options }) => "proxy_protocol" in options || "mysql_user" in options),
      "proxy_protocol or mysql_user in a health check",
    ],
    ["triggerActions", triggerKeys.size > 0, `triggers with ${[...triggerKeys].join(", ")}`],
  ];
}

/** HAProxy gets a bind as the user wrote it, at every level. */
function hasQuotedPath({ type, frontends }: BalancerConfig): boolean {
  return Object.values(frontends).some(
    ({ bind, certificates = [] }) =>
      certificates.some(({ file }) => /[^\w.@+/-]/.test(file)) ||
      (type !== "haproxy" && bind.some((text) => /\scrt\s+[\w.@+/-]*[^\s\w.@+/-]/.test(text))),
  );
}

function hasRelaySettings(action: ActionConfig): boolean {
  return action.type === "notify" && action.via === "mail" && usesRelaySettings(action);
}

function hasExpiryDays({ type, options }: CheckConfig): boolean {
  return ["basic", "info", "grpc"].includes(type) && "certificate_expiry_days" in options;
}

function hasRoleOptions({ type, options }: CheckConfig): boolean {
  return "roles" in options || (type === "http" && ("port" in options || "port_attribute" in options));
}

function hasProcessTimeout({ validateTimeoutMs, healthTimeoutMs, reload }: ProxyTargetConfig): boolean {
  const reloadMs = reload.kind === "master" || reload.kind === "pidFile" ? reload.timeoutMs : undefined;
  return (validateTimeoutMs ?? healthTimeoutMs ?? reloadMs) !== undefined;
}

function hasRequestOptions(action: ActionConfig): boolean {
  if (action.type !== "notify" || (action.via !== "url" && action.via !== "alertmanager")) return false;
  return (action.headers ?? action.headers_file ?? action.tls) !== undefined;
}
