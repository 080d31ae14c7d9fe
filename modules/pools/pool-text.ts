/** Status texts and problems for pools: the servers that agents start to keep a cluster at its minimum size. */
import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import { counted } from "../../common/text/plural.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import { allows } from "../../coordinator/state/features.js";
import type { PoolServerRecord } from "../../coordinator/state/model.js";
import {
  poolAgents,
  failedServersOf,
  poolServersOf,
  poolCapacity,
} from "../../coordinator/state/nodes/pool-servers.js";
import { quoteList } from "../../coordinator/state/state.js";
import type { ControlContext, Problem } from "../../coordinator/api/context.js";

const PHASE_LABELS: Readonly<Record<PoolServerRecord["phase"], string>> = {
  starting: "starting",
  serving: "running",
  missing: "unavailable",
  stopping: "stopping",
  failed: "failed",
};

/** Describes the pool servers that are not running normally, which the node list does not show. */
export function poolServerTexts(name: string, { replica, clock }: ControlContext): readonly string[] {
  return poolServersOf(replica.state, name).flatMap(({ agentId, command, phase, addr, sinceMs }) => {
    if (phase === "serving") return [];
    const what = addr === "" ? command : `${command} at ${addr}`;
    return [
      `Server ${what} on agent "${agentId}": ${PHASE_LABELS[phase]} since ${formatUtcTime(sinceMs, clock.wallMs())}`,
    ];
  });
}

/** Reports pools with too few nodes. Unhealthy nodes are reported separately. */
export function poolProblems(context: ControlContext): readonly Problem[] {
  const { state } = context.replica;
  return Object.values(state.config.value.clusters).flatMap((cluster): readonly Problem[] => {
    const { name, pool, minActiveNodes } = cluster;
    const subject = `cluster ${name}`;
    if (pool === undefined) return [];
    const { have, spare, wanted, servers } = poolCapacity(state, cluster);
    const starting = servers.filter(({ server }) => server.phase === "starting").length;
    if (have - starting >= wanted) return [];
    const severity = have - spare < minActiveNodes ? "error" : "warning";
    const { reason, hint } =
      starting > 0
        ? { reason: `starting ${counted(starting, "server")}`, hint: waitHint(name) }
        : startBlocker(name, pool, context);
    const message = `The pool has ${have - starting} of ${counted(wanted, "required node")}: ${reason}`;
    return [{ severity, subject, message, hint }];
  });
}

function waitHint(cluster: string): string {
  return `Wait for the server to start. For its progress: duckctl explain ${cluster}`;
}

/** Explains why no server is being started. */
function startBlocker(
  cluster: string,
  { start, maxPerAgent }: NonNullable<ClusterConfig["pool"]>,
  { replica, fleet }: ControlContext,
): { readonly reason: string; readonly hint: string } {
  if (!allows(replica.state, "pools"))
    return {
      reason: "no servers are started until all coordinators are upgraded to support pools",
      hint: "Upgrade the remaining coordinators. For their versions: duckctl coordinators list",
    };
  const servers = poolServersOf(replica.state, cluster);
  const agents = poolAgents(replica.state, fleet.sessions(), cluster);
  if (agents.length === 0)
    return {
      reason: "no agent can start a server",
      hint: `Start an agent that is not drained, may add nodes to this cluster, and has a command "${start}" with ports in its configuration file`,
    };
  const countOn = (id: string): number => servers.filter(({ agentId }) => agentId === id).length;
  if (agents.every(({ id }) => countOn(id) >= maxPerAgent))
    return {
      reason: `max_per_agent (${maxPerAgent}) is reached on ${quoteList(agents.map(({ id }) => id))}`,
      hint: `Start another agent that has the command "${start}", or raise max_per_agent`,
    };
  const failed = failedServersOf(replica.state, cluster).at(-1);
  if (failed === undefined) return { reason: "a server will be started shortly", hint: waitHint(cluster) };
  return {
    reason: `the last attempt failed on agent "${failed.agentId}": ${failed.error}`,
    hint: `Fix the command "${start}" on that agent's host. The start is retried automatically`,
  };
}
