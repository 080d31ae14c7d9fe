/** The problems of load balancers, their proxies and their rollouts. */
import { balancerConflicts } from "../../../../common/config/proxies/balancer-conflicts.js";
import { groupBy } from "../../../../common/group-by.js";
import { formatDuration } from "../../../../common/text/duration.js";
import { counted } from "../../../../common/text/plural.js";
import { failingServersOf } from "../../../deliver/failing-servers.js";
import { LOCAL_TARGET, committedStatus, uniqueProxyName } from "../../../deliver/sync-status.js";
import type { BalancerSyncStatus, ProxySyncStatus } from "../../../deliver/sync-status.js";
import { PROXY_EXPIRY_MS } from "../../../state/proxies/deliveries.js";
import { rolloutHoldOf } from "../../../state/proxies/rollouts.js";
import { clusterNodes, quoteList } from "../../../state/state.js";
import type { ControlContext, Problem } from "../../context.js";
import { consequenceOfLag } from "../consequences.js";
import { sinceField } from "../since-field.js";

export function balancerProblems(status: BalancerSyncStatus, context: ControlContext): Problem[] {
  const { name, refusals, omitted = [], unknownProperties = [], proxies, unclaimed } = status;
  const subject = `balancer ${name}`;
  const command = (verb: string): string => `duckctl balancers ${verb} ${name}`;
  const problems: Problem[] = [];
  const addError = (details: Omit<Problem, "severity" | "$typeName">, target?: string): void => {
    problems.push({ severity: "error", subject: target ? `${subject} at ${target}` : subject, ...details });
  };

  for (const refusal of refusals) {
    const message = `Cannot render the configuration: ${refusal}`;
    addError({
      message,
      hint: refusalHint(name, context),
      consequence: "Its proxies keep their current configuration",
    });
  }
  for (const proxy of proxies.map((each) => lastResultOf(name, each, context))) {
    if (proxy.state === "converged" || proxy.state === "pending") continue;
    const consequence = consequenceOfLag(name, proxy, context);
    const since = sinceField(proxy.lagMs === 0 ? null : context.clock.wallMs() - proxy.lagMs);
    addError({ ...describeLag(name, proxy, context), consequence, ...since }, proxy.target);
  }
  // A proxy that does not respond is reported above, and no rollback can reach it.
  for (const { target, health } of proxies)
    if (health?.problem && health.silentSinceMs === null)
      addError(
        {
          message: `The proxy is unhealthy: ${health.problem}`,
          hint: `Check the proxy's log and its nodes. If new settings are the cause: ${command("rollback")}`,
        },
        target,
      );
  for (const { target, health } of proxies)
    for (const message of health?.faults ?? [])
      addError({ message, hint: `Fix the cause, then run ${command("reload")}` }, target);
  if (omitted.length > 0) {
    const message = `Its configuration omits ${counted(omitted.length, "node")} in rotation: ${quoteList(omitted)}`;
    addError({ message, hint: `Correct or remove these nodes. For the reasons: ${command("get")}` });
  }
  for (const [target, servers] of groupBy(
    failingServersOf(context.replica.state, status),
    (each) => each.target,
  )) {
    const names = quoteList(servers.map((each) => each.name));
    const message = servers.every(({ isSkipped }) => isSkipped)
      ? `The proxy skips ${names}, which ${servers.length === 1 ? "is in rotation but fails" : "are in rotation but fail"} for it`
      : `The proxy gets no response from ${names}, or only errors, although ${servers.length === 1 ? "it is" : "they are"} in rotation`;
    const hint =
      "Test the connection from the proxy's host, as the proxy's user: a chroot, network namespace or firewall may block it";
    addError({ message, hint }, target);
  }

  for (const text of unknownProperties)
    problems.push({
      severity: "warning",
      subject,
      message: `In its ${text}`,
      hint: `Correct the template. For its output: ${command("config")}`,
    });
  if (unclaimed !== "" && status.wantedGeneration !== "") {
    const usesAds = context.replica.state.config.value.balancers[name]?.deliver === "ads";
    const hint = usesAds
      ? `Start Envoy with the output of: ${command("bootstrap")}`
      : "Add the load balancer to `proxies` of the agent on the proxy's host (for Debian's HAProxy, `duck-agent setup` does that), or change the labels";
    problems.push({ severity: "warning", subject, message: unclaimed, hint });
  }
  return problems;
}

/** A failed update stays a problem while it is repeated, which a new leader does first. */
function lastResultOf(
  balancer: string,
  proxy: ProxySyncStatus,
  { replica, clock }: ControlContext,
): ProxySyncStatus {
  // The record of a local proxy may be that of another coordinator.
  if (proxy.state !== "pending" || proxy.target === LOCAL_TARGET) return proxy;
  const committed = committedStatus(balancer, proxy, {
    deliveries: replica.state.deliveries,
    nowMs: clock.wallMs(),
  });
  return committed.state === "failed" ? committed : proxy;
}

function refusalHint(balancer: string, { replica: { state } }: ControlContext): string {
  const { clusters = [], mayBeEmpty = false } = state.config.value.balancers[balancer] ?? {};
  const [first] = clusters;
  return first !== undefined &&
    !mayBeEmpty &&
    clusters.every((cluster) => clusterNodes(state, cluster).length === 0)
    ? `duckctl nodes add ${first} ADDRESS`
    : "Correct the configuration: duckctl config edit";
}

function describeLag(
  balancer: string,
  proxy: ProxySyncStatus,
  { replica, coordinatorId }: ControlContext,
): Pick<Problem, "message" | "hint"> {
  const { target, state, health } = proxy;
  const message = lagText(proxy);
  if (state === "unreachable") {
    const hint =
      replica.state.config.value.balancers[balancer]?.deliver === "ads"
        ? `Start this Envoy, and check that it reaches a coordinator. An Envoy that stays away is forgotten after ${formatDuration(PROXY_EXPIRY_MS)}`
        : `Start the agent on the proxy's host. If the host is gone for good, remove its agent and the nodes that it registered: duckctl agents remove ${target}`;
    return { message, hint };
  }
  if (health?.silentSinceMs != null) return { message, hint: "Start the proxy, or restart it if it hangs" };
  const hold = rolloutHoldOf(replica.state.rollouts.get(balancer), uniqueProxyName(target, coordinatorId));
  if (state === "failed" && hold?.kind === "returned" && hold.reason !== "") {
    const hint = `Correct the settings in the configuration. Or, if they are right, apply them without automatic rollback: duckctl balancers rollback ${balancer} --undo`;
    return { message, hint };
  }
  return {
    // Only another update shows whether the cause is gone.
    message: state === "failed" ? `${message} (result of the last attempt)` : message,
    hint: `Fix the cause. The update is retried ${state === "failed" ? "within 40 s" : "automatically"}, or immediately with: duckctl balancers reload ${balancer}`,
  };
}

function lagText({ state, error }: ProxySyncStatus): string {
  const detail =
    error === "" && state === "behind" ? "the proxy has not confirmed the latest configuration" : error;
  return detail === "" ? state : `${state}: ${detail}`;
}

/** Conflicting load balancer settings. Only a configuration that an older version accepted can have any. */
export function conflictProblems({ replica }: Pick<ControlContext, "replica">): Problem[] {
  return balancerConflicts(replica.state.config.value).map(({ balancer, message, hint }) => ({
    severity: "error",
    subject: `balancer ${balancer}`,
    message: `Conflicting settings: ${message}`,
    hint,
  }));
}

/** Settings that an operator rolled back (stored as "returned") but that are still in the configuration. */
export function rollbackProblems({ replica }: ControlContext): Problem[] {
  return [...replica.state.rollouts.values()]
    .filter(({ phase, reason }) => phase === "returned" && reason === "")
    .map(({ balancer, revision, atMs }) => ({
      ...sinceField(atMs),
      severity: "warning",
      subject: `balancer ${balancer}`,
      message: `An operator rolled back the settings of revision ${revision}, but the configuration still contains them`,
      hint: `Correct the configuration. Or apply these settings again: duckctl balancers rollback ${balancer} --undo`,
    }));
}
