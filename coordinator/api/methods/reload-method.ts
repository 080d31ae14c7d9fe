import type { BalancerConfig } from "../../../common/config/schema/balancer.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { ProxyReload, ReloadBalancerRequest } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { LOCAL_TARGET, uniqueProxyName } from "../../deliver/sync-status.js";
import type { ProxySyncStatus } from "../../deliver/sync-status.js";
import type { ControlContext } from "../context.js";

const POLL_MS = 50;

/**
 * Reloads the proxies that this coordinator updates, and waits up to `waitMs` for their results. The proxies of other
 * coordinators are "unconfirmed" until `reloadEverywhere` adds their responses.
 */
export async function reloadProxies(
  { balancers, clock, coordinatorId, log, replica }: ControlContext,
  { name, waitMs }: ReloadBalancerRequest,
  signal: AbortSignal,
): Promise<Omit<ProxyReload, "$typeName">[]> {
  const refusal = (reason: string): ClusterduckError =>
    new ClusterduckError("CONFLICT", `Cannot reload load balancer "${name}": ${reason}`, {
      hint: `duckctl balancers get ${name}`,
    });
  const config = replica.state.config.value.balancers[name];
  if (config === undefined || !balancers.reload(name))
    throw refusal("no configuration has been rendered for it yet");
  if (waitMs === 0) return [];

  const nameOf = (target: string): string => uniqueProxyName(target, coordinatorId);
  const isOwn = ({ target, isAwaitingAck }: ProxySyncStatus): boolean => {
    if (config.deliver === "ads") return isAwaitingAck !== undefined;
    return config.deliver === "agents" ? log.leadership().isLeader : nameOf(target) === nameOf(LOCAL_TARGET);
  };
  const deadlineMs = clock.monotonicMs() + waitMs;
  for (;;) {
    const proxies = balancers.balancers().find((each) => each.name === name)?.proxies ?? [];
    if (proxies.length === 0) throw refusal("no proxy runs it");
    const isWaiting = proxies.some((each) => isOwn(each) && resultOf(each, config) === "unconfirmed");
    if (!isWaiting || signal.aborted || clock.monotonicMs() >= deadlineMs)
      return proxies.map((each) => ({
        target: nameOf(each.target),
        result: isOwn(each) || each.state === "unreachable" ? resultOf(each, config) : "unconfirmed",
        error: each.error,
        warnings: [...each.warnings],
      }));
    await clock.sleep(POLL_MS, signal);
  }
}

function resultOf(
  { state, method, observedGeneration, isAwaitingAck }: ProxySyncStatus,
  { type, deliver }: BalancerConfig,
): string {
  if (isAwaitingAck === true || state === "pending" || state === "behind") return "unconfirmed";
  if (state !== "converged") return "failed";
  if (method === "unchanged") return "skipped";
  // An ACK, or the exit code of a template's command, is all the evidence that there can be.
  return observedGeneration !== "" || deliver === "ads" || type === "template" ? "reloaded" : "unverified";
}
