import type { BalancerConfig } from "../../../common/config/schema/balancers/balancer.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { ProxyReload, ReloadBalancerRequest } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { LOCAL_TARGET, uniqueProxyName } from "../../deliver/sync-status.js";
import type { ProxySyncStatus } from "../../deliver/sync-status.js";
import type { RolloutStep } from "../../state/proxies/rollouts.js";
import { scopedContext } from "../access/scoped-context.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import { requireBalancer } from "../rpc/arguments.js";
import { requesterOf, oncePerRequest, proposeFor } from "../rpc/propose.js";
import { balancerViews } from "../views/balancer.js";

const POLL_MS = 50;

type BalancerMethods = ControlHandlers<"listBalancers" | "reloadBalancer" | "rollBackBalancer">;

/** The control methods that list load balancers, reload their proxies, and roll back their settings. */
export function balancerMethods(context: ControlContext): BalancerMethods {
  const { replica } = context;
  return {
    listBalancers: async ({ name, withConfig }, { who }) => {
      if (name !== "") requireBalancer(scopedContext(who, context).replica.state, name);
      const balancers = balancerViews(context, { withConfig });
      return { balancers: balancers.filter((each) => name === "" || each.name === name) };
    },

    reloadBalancer: async (request, { signal }) => {
      await replica.readBarrier();
      requireBalancer(replica.state, request.name);
      return { proxies: await reloadProxies(context, request, signal) };
    },

    // `isUndone` cancels a rollback, without a canary phase.
    rollBackBalancer: async (request, call) => {
      const { name, isUndone } = request;
      const requester = requesterOf(request, call);
      const respond = (index: number, revision = 0) => ({ revision: BigInt(revision), index: BigInt(index) });
      await replica.readBarrier();
      return oncePerRequest(replica, requester, "moveRollout", {
        execute: async () => {
          requireBalancer(replica.state, name);
          const revision = replica.state.rollouts.get(name)?.revision;
          if (revision === undefined) {
            const message = `Cannot roll back load balancer "${name}": its settings have not changed since its type, mode and clusters were set`;
            throw new ClusterduckError("CONFLICT", message, { hint: "duckctl events --type config" });
          }
          const step: RolloutStep = isUndone
            ? { kind: "settled" }
            : { kind: "returned", proxy: null, reason: "" };
          const command = { type: "moveRollout", balancer: name, revision, step } as const;
          return respond(await proposeFor(context, requester, command), revision);
        },
        replay: ({ index }) => respond(index, replica.state.rollouts.get(name)?.revision),
      });
    },
  };
}

/**
 * Reloads the proxies that this coordinator updates, and waits up to `waitMs` for their results. The proxies of other
 * coordinators are "unconfirmed" until `reloadEverywhere` adds their responses.
 */
async function reloadProxies(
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
