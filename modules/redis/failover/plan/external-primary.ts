/**
 * `external_primary`: the cluster takes over from a server that has its own clients and no agent. Pure.
 *
 * Until an operator promotes another node (the cutover), that server is only read. Afterwards it is not one of
 * `view.servers`, so no rule promotes it, relies on it, or starts a sync that overwrites it.
 */
import { BY_ADOPTION } from "../../../../common/model/redis/failover.js";
import { holdsAllOf } from "../../safety/history.js";
import { missingServers } from "./bootstrap.js";
import { planBootstrap } from "./plan-adoption.js";
import { planRecord } from "./plan-promotion.js";
import { planRepairs } from "./plan-repairs.js";
import { isServing, mayBeSlow } from "./primary-health.js";
import { isLive, serverAt, wait } from "../view.js";
import type { ClusterView, FailoverAction, FailoverProblem, OperatorRequest, ServerView } from "../view.js";

const SETTING = "external_primary (in Helm, externalMaster)";

/** Null if the ordinary rules apply. */
export function planExternal(view: ClusterView): FailoverAction | null {
  const { primary, retired, policy, nowMs } = view;
  const addr = policy.externalPrimary;
  if (addr === undefined || view.mode !== "auto") return null;
  if (primary !== undefined && primary.addr !== addr) {
    // It has restarted without its role. A foreign server was never this cluster's primary, and keeps its clients.
    const isRival = retired?.status?.role === "primary" && !retired.status.isLoading && !retired.isForeign;
    return isRival && nowMs >= retired.attempts.retryAtMs ? { kind: "fence", addr } : null;
  }
  if (primary !== undefined && isServing(view, primary)) return planRepairs(view, primary);
  if (primary !== undefined && isDemoted(view, primary)) return null;
  const own = view.servers.filter((server) => server.addr !== addr);
  // The coordinators have lost their state since the cutover.
  if (primary === undefined && own.some(({ status }) => status?.role === "primary" && status.keys > 0))
    return planBootstrap({ ...view, servers: own });
  const external = serverAt(view, addr);
  if (external !== undefined && mayBeSlow(view, external)) return { kind: "probeAgain" };
  const problem = unusableExternal(view) ?? (primary === undefined ? ownData(view, own, external) : null);
  if (problem !== null) return wait("blocked", problem);
  const reason = primary === undefined ? "it is the external primary" : "the external primary restarted";
  return planRecord(view, { addr, by: BY_ADOPTION, reason });
}

/** Null if the ordinary rules apply. Without `--force`, the only cutover is a switchover that an operator asks for. */
export function planExternalRequest(view: ClusterView, request: OperatorRequest): FailoverAction | null {
  const { name, primary, policy, inProgress } = view;
  const addr = policy.externalPrimary;
  const refuse = (message: string, hint: string): FailoverAction => wait("blocked", { message, hint });
  if (request.addr === view.retired?.addr)
    return request.kind === "switchOverFrom"
      ? wait("settled")
      : refuse(`${addr} is external, and ${name} has its own primary`, "Specify another node");
  if (addr === undefined || view.mode !== "auto") return null;
  if (primary !== undefined && (primary.addr !== addr || isDemoted(view, primary))) return null;
  if (request.kind === "switchOverFrom" && request.addr === addr)
    return refuse(`The primary ${addr} is external`, `To cut over: duckctl nodes promote ${name} ADDR`);
  if (request.kind !== "promote" || (primary !== undefined && isServing(view, primary))) return null;
  const problem = unusableExternal(view);
  if (request.isForced)
    return request.addr === addr && problem === null
      ? planRecord(view, { addr, by: null, reason: "it is the external primary" })
      : null;
  // The target may already have accepted writes.
  if (inProgress !== undefined && serverAt(view, request.addr)?.status?.role === "primary") return null;
  return problem === null
    ? refuse(`The nodes do not replicate from the external primary ${addr} yet`, "duckctl status")
    : wait("blocked", problem);
}

/** The stage of the move, and the operator's next step. */
export function moveProblems(view: ClusterView | null): readonly FailoverProblem[] {
  if (view?.primary === undefined || view.mode !== "auto") return [];
  const { name, primary, retired, servers, policy } = view;
  if (retired !== undefined) {
    const message = retired.isForeign
      ? `The external primary ${retired.addr} is ignored, because ${name} has its own primary`
      : `The cutover from ${retired.addr} is complete`;
    const hint = `${retired.isForeign ? "Remove" : "Move its remaining clients and stop it. Then remove"} its node and external_primary (in Helm, set externalMaster.enabled to false)`;
    return [retired.attempts.problem ?? { severity: "warning", message, hint }];
  }
  if (primary.addr !== policy.externalPrimary || !isServing(view, primary)) return [];
  const inSync = servers.filter(
    ({ status }) => status?.isLinkUp === true && status.replicationId === primary.status.replicationId,
  );
  return [
    {
      severity: "warning",
      message: `The primary ${primary.addr} is external, so there is no automatic failover. Replicas in sync: ${inSync.length} of ${servers.length - 1}`,
      hint:
        inSync[0] === undefined
          ? "Wait for the first sync. If it fails, the log of a replica says why"
          : `To cut over: duckctl nodes promote ${name} ${inSync[0].addr}`,
    },
  ];
}

/** A cutover was interrupted after its demotion, so the ordinary recovery has to restore a primary. */
function isDemoted(view: ClusterView, { status }: ServerView): boolean {
  return status !== null && (status.role === "fenced" || serverAt(view, status.source) !== undefined);
}

function unusableExternal(view: ClusterView): FailoverProblem | null {
  const addr = view.policy.externalPrimary ?? "";
  const server = serverAt(view, addr);
  const problem = (state: string, remedy: string): FailoverProblem => ({
    message: `The external primary ${addr} ${state}. No other node is promoted meanwhile`,
    hint: `${remedy}. Or give up the writes that no node has received: stop that server and its replicas. Only then run: duckctl nodes promote ${view.name} ADDR --force`,
  });
  if (server === undefined) return problem("is not a node", "List it in the cluster's nodes");
  if (!isLive(server))
    return problem(
      `is unavailable: ${server.failure?.message}`,
      "Check that it runs, that the coordinators can reach it, and that it accepts the cluster's password",
    );
  const { isLoading, role, source } = server.status;
  if (isLoading) return problem("is loading its data", "Wait until it has finished loading");
  if (role === "primary") return null;
  return problem(
    role === "replica" ? `is a replica of ${source}` : "is not a standalone primary",
    `Set ${SETTING} to the current primary`,
  );
}

function ownData(
  { name, policy }: ClusterView,
  own: readonly ServerView[],
  external: ServerView | undefined,
): FailoverProblem | null {
  const holder = own
    .filter(isLive)
    .filter(({ status }) => status.keys > 0 && status.replicationId !== external?.status?.replicationId)
    .find(({ status }) => !isLive(external) || !holdsAllOf(external.status, status));
  const choices = `To back up and replace the nodes' data: duckctl nodes promote ${name} ${policy.externalPrimary} --force. To keep it, stop the external primary and promote a node with --force`;
  if (holder !== undefined)
    return {
      message: `${holder.addr} may hold data that the external primary ${policy.externalPrimary} lacks, so it does not replicate from it`,
      hint: choices,
    };
  const missing = missingServers(own, Math.max(own.length, policy.bootstrapExpect ?? 0));
  return missing && { ...missing, hint: `Start the missing servers and their agents, or choose. ${choices}` };
}
