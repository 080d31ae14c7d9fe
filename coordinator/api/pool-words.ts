/** What people are told of the servers that agents start because clusters need more nodes. */
import type { ClusterConfig } from "../../common/config/model.js";
import { timeWords } from "../../common/time-words.js";
import { allows } from "../state/features.js";
import type { PoolServerRecord } from "../state/model.js";
import { ableAgents, failedServersOf, poolServersOf, standingOf } from "../state/pool-servers.js";
import { listed, sparesMissing } from "../state/state.js";
import type { ControlContext, Problem } from "./context.js";

const WORDS: Readonly<Record<PoolServerRecord["phase"], string>> = {
  starting: "starts",
  serving: "runs",
  missing: "has lost",
  stopping: "stops",
  failed: "could not keep alive",
};

/** What is under way: no node tells of that. */
export function poolWords(name: string, { replica, clock }: ControlContext): readonly string[] {
  return poolServersOf(replica.state, name).flatMap(({ agentId, command, phase, addr, sinceMs }) => {
    if (phase === "serving") return [];
    const what = addr === "" ? command : `${command} at ${addr}`;
    return [`Agent "${agentId}" ${WORDS[phase]} ${what} since ${timeWords(sinceMs, clock.wallMs())}`];
  });
}

/** A cluster has fewer nodes than it wants, and what is done about it. Those that are not well are told of one by one. */
export function poolProblems(context: ControlContext): readonly Problem[] {
  const { state } = context.replica;
  return Object.values(state.config.value.clusters).flatMap((cluster): readonly Problem[] => {
    const { name, pool, minActiveNodes, minSpareNodes } = cluster;
    const subject = `cluster ${name}`;
    const hint = `duckctl explain ${name}`;
    if (pool !== undefined) {
      const { have, spare, wanted, servers } = standingOf(state, cluster);
      const starting = servers.filter(({ server }) => server.phase === "starting").length;
      if (have - starting >= wanted) return [];
      const severity = have - spare < minActiveNodes ? "error" : "warning";
      const help =
        starting > 0
          ? `agents start ${starting === 1 ? "another one" : `${starting} more`}`
          : obstacle(name, pool, context);
      const message = `${wanted} nodes are wanted, and there are ${have - starting}: ${help}`;
      return [{ severity, subject, message, hint }];
    }
    const lacking = sparesMissing(state, name);
    if (lacking === 0) return [];
    const message = `${minSpareNodes} spares are wanted, and there are ${minSpareNodes - lacking}`;
    return [{ severity: "warning", subject, message, hint }];
  });
}

/** Why none is being started. */
function obstacle(
  cluster: string,
  { start, maxPerAgent }: NonNullable<ClusterConfig["pool"]>,
  { replica, fleet }: ControlContext,
): string {
  if (!allows(replica.state, "pools")) return "agents start none before all coordinators know pools";
  const servers = poolServersOf(replica.state, cluster);
  const able = ableAgents(replica.state, fleet.sessions(), cluster);
  if (able.length === 0)
    return `no agent that is here, and not drained, has a command "${start}" with ports in its file and may add nodes to this cluster`;
  const countOn = (id: string): number => servers.filter(({ agentId }) => agentId === id).length;
  if (able.every(({ id }) => countOn(id) >= maxPerAgent))
    return `${listed(able.map(({ id }) => id))} run as many as they may (max_per_agent: ${maxPerAgent})`;
  const failed = failedServersOf(replica.state, cluster).at(-1);
  return failed === undefined
    ? "one is started soon"
    : `agent "${failed.agentId}" was the last to try: ${failed.error}`;
}
