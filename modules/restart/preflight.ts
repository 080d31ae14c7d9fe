/** Lists the nodes of a new rolling restart, and refuses one that could not finish. Pure. */
import { hasRoleCheck, managesRoles } from "../../common/config/cluster-types.js";
import { ClusterduckError } from "../../common/errors.js";
import { compareText } from "../../common/text/compare-text.js";
import { formatDuration } from "../../common/text/duration.js";
import { commaList } from "../../common/text/name-list.js";
import type { ReplicationSummary } from "../redis/failover/reports/replication-summary.js";
import { mayAccessCluster } from "../../coordinator/fleet/fleet.js";
import type { AgentSession } from "../../coordinator/fleet/fleet.js";
import { SINCE } from "../../coordinator/state/features.js";
import type { NodeRecord, StateView } from "../../coordinator/state/model.js";
import type { RestartSettings, StartRestartCommand } from "../../coordinator/state/restarts/model.js";
import { acceptsTraffic } from "../../coordinator/state/nodes/traffic.js";
import {
  restartConflict,
  instanceOf,
  minActiveShortfall,
  skipReason,
} from "../../coordinator/state/restarts/rules.js";
import { clusterConfig, clusterNodes } from "../../coordinator/state/state.js";
import { turnRank } from "./plan.js";

export type RestartAgent = Pick<
  AgentSession,
  "isConnected" | "version" | "clusters" | "commands" | "serverCommands"
>;

export type PreflightView = {
  readonly state: StateView;
  /** Null unless the cluster has roles. */
  readonly replication: ReplicationSummary | null;
  /** The ID of the node's local agent. Empty if it has none. */
  readonly agentOf: (node: NodeRecord) => string;
  readonly sessions: ReadonlyMap<string, RestartAgent>;
};

export type PreparedRestart = {
  readonly command: StartRestartCommand;
  /** Remarks on the plan, by the node's position. */
  readonly remarks: ReadonlyMap<number, string>;
};

const LISTED_PROBLEMS_MAX = 5;

/** @throws ClusterduckError CONFLICT or INVALID_ARGUMENT, with a hint. */
export function prepareRestart(view: PreflightView, settings: RestartSettings): PreparedRestart {
  const { state, replication } = view;
  const { cluster } = settings;
  const conflict = restartConflict(state, cluster);
  if (conflict !== null)
    throw new ClusterduckError("CONFLICT", conflict, {
      hint: `duckctl restarts show ${cluster}, or duckctl restarts cancel ${cluster}`,
    });
  const config = clusterConfig(state, cluster);
  const all = clusterNodes(state, cluster);
  const isReplicated =
    replication !== null &&
    (replication.hasReplicas || config?.failover === "auto" || all.some(({ role }) => role === "replica"));
  const turns = all
    .map((node) => {
      const agent = view.agentOf(node);
      const skip = skipReason(state, node, agent);
      const isPrimary = isReplicated && node.addr === replication.primary;
      return { node, agent, skip, isPrimary, rank: turnRank(node, isPrimary, skip !== null) };
    })
    .sort((left, right) => left.rank - right.rank || compareText(left.node.addr, right.node.addr));
  const restarted = turns.filter(({ skip }) => skip === null);
  assertFeasible(view, settings, isReplicated, restarted);
  const primaryRemark = managesRoles(config)
    ? "switches over to a replica first"
    : `the restart stops here until you promote a replica${hasRoleCheck(config) ? "" : ` (failover: ${config?.failover ?? "off"})`}`;
  return {
    command: {
      type: "startRestart",
      settings,
      isReplicated,
      nodes: turns.map(({ node, agent }) => {
        const instance = instanceOf(node);
        const isDeclared = node.source === "agent";
        return { addr: node.addr, agent, isDeclared, ...(instance === undefined ? {} : { instance }) };
      }),
    },
    remarks: new Map(
      turns.map(({ node, skip, isPrimary, rank }, at) => {
        if (skip !== null) return [at, `will be skipped: ${skip}`];
        return [at, isPrimary ? primaryRemark : rank === 0 ? `goes first because it is ${node.state}` : ""];
      }),
    ),
  };
}

function assertFeasible(
  { state, replication, sessions }: PreflightView,
  settings: RestartSettings,
  isReplicated: boolean,
  turns: readonly { readonly node: NodeRecord; readonly agent: string }[],
): void {
  const { cluster, command, parallel, healthTimeoutMs } = settings;
  const refuse = (
    problem: string,
    hint: string,
    code: "CONFLICT" | "INVALID_ARGUMENT" = "CONFLICT",
  ): never => {
    throw new ClusterduckError(code, `Cannot restart cluster "${cluster}": ${problem}`, hint);
  };
  const checks = clusterConfig(state, cluster)?.checks ?? [];
  const risingMs = Math.max(0, ...checks.map(({ everyMs, rise }) => everyMs * rise));
  if (healthTimeoutMs <= risingMs)
    refuse(
      `the health timeout is ${formatDuration(healthTimeoutMs)}, but its checks need ${formatDuration(risingMs)} to pass (every × rise)`,
      "Choose a longer --health-timeout",
      "INVALID_ARGUMENT",
    );
  if (isReplicated && parallel > 1)
    refuse(
      "each replica must be in sync before the next one restarts",
      "Omit --parallel",
      "INVALID_ARGUMENT",
    );
  const inService = turns.filter(({ node }) => node.overlay === null).length;
  if (turns.length === 0) refuse("it has no nodes without an override", `duckctl nodes list ${cluster}`);
  if (inService === 1)
    refuse(
      replication === null ? "its only node in service would be down" : "it has no replica to switch over to",
      "Add or enable another node first",
    );
  const [usable, ...more] = turns.filter(({ node }) => node.overlay === null && acceptsTraffic(state, node));
  if (usable !== undefined && more.length === 0)
    refuse(
      `only ${usable.node.addr} gets traffic, because the other nodes in service have weight 0, or nginx's down or drain`,
      "Remove that attribute from another node first",
    );
  const shortfall = inService === 0 ? null : minActiveShortfall(state, cluster, inService - 1);
  if (shortfall !== null) refuse(shortfall, "Add a node, enable a spare, or lower min_active_nodes");
  if (isReplicated && replication?.primary === null)
    refuse("it has no working primary", `duckctl explain ${cluster}`);
  const problems = turns.flatMap(({ node, agent }) => {
    const problem = restartAgentProblem(agent, sessions.get(agent), settings);
    return problem === null ? [] : `${node.addr}: ${problem}`;
  });
  if (problems.length > 0)
    refuse(
      commaList(problems, LISTED_PROBLEMS_MAX),
      `Run an agent with "${command}" in agent.commands on each node's host, or skip a node with duckctl nodes disable`,
    );
}

/** Why an agent cannot run the restart's command. Null if it can. */
export function restartAgentProblem(
  id: string,
  session: RestartAgent | undefined,
  { cluster, command }: Pick<RestartSettings, "cluster" | "command">,
): string | null {
  if (id === "") return "it has no local agent";
  if (session?.isConnected !== true) return `agent "${id}" is disconnected`;
  if (!mayAccessCluster(session, cluster))
    return `the certificate of agent "${id}" does not cover the cluster`;
  // An older agent would run the command without the variables that name the node.
  if (Number(/^1\.0\.0-alpha\.(\d+)/.exec(session.version)?.[1]) < SINCE.restarts)
    return `agent "${id}" runs version ${session.version} and must be upgraded`;
  if (session.serverCommands?.includes(command) === true)
    return `command "${command}" of agent "${id}" starts pool servers`;
  return session.commands?.includes(command) === true ? null : `agent "${id}" has no command "${command}"`;
}
