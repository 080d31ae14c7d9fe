/** Finds what the Sentinels have to monitor to get a cluster back, and what would prevent it. Changes nothing. */
import { ClusterduckError } from "../../common/errors.js";
import { parseAddress } from "../../common/model/address.js";
import { NodeState } from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { GetStatusResponse, Node } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { FENCE_ADDR } from "../../common/redis/status.js";
import type { CliSession } from "../client/session.js";
import { isSameServer } from "./distinct-servers.js";
import type { RedisLogin } from "./logins.js";
import { monitoredAs, newLoginHint } from "./monitoring.js";
import { queryServer, strangersOn, rejectedCommands } from "./redis-servers.js";
import type { RespTarget } from "./resp-client.js";
import type { MonitoredPrimary } from "./saved-settings.js";
import type { ListedInstance, SentinelLink } from "./sentinel-connection.js";
import { failOn, waitUntilClear } from "./steps.js";
import type { Obstacle } from "./steps.js";

export const NOT_RESTORED = "Failover was not given back to the Sentinels";

export type SavedWatch = { readonly sentinel: SentinelLink; readonly watch: MonitoredPrimary };

export type Handback = {
  readonly name: string;
  /** The cluster's `failover` setting before the restore. */
  readonly mode: string;
  readonly primary: string;
  readonly login: RedisLogin;
  readonly hasReplica: boolean;
  /** The nodes whose agent cannot confirm that it has stopped fencing. */
  readonly withLostAgent: readonly string[];
  /** With the current primary. `kept` is the entry of a Sentinel that monitors it already. */
  readonly watches: readonly (SavedWatch & { readonly kept: ListedInstance | undefined })[];
  /** `--force` accepts these. */
  readonly obstacles: readonly Obstacle[];
  readonly warnings: readonly Obstacle[];
};

/** @throws ClusterduckError CONFLICT */
export async function planHandback(
  session: CliSession,
  status: GetStatusResponse,
  name: string,
  saved: readonly SavedWatch[],
  access: Omit<RespTarget, "address">,
): Promise<Handback> {
  const { control, call } = session;
  if (saved.length === 0)
    failOn([{ message: `no Sentinel of ${name} responds`, hint: "Start the Sentinels" }], NOT_RESTORED);
  const unsettled = await waitUntilClear(session, () => unfinishedChanges(session, name));
  const { mode, primary, wouldPromote } = await control.checkFailover({ cluster: name }, call);
  const { nodes } = await control.listNodes({ cluster: name }, call);
  const node = nodes.find(({ addr, role }) => addr === primary && role === "primary");
  const target = node === undefined ? undefined : parseAddress(primary);
  if (node === undefined || target?.kind !== "tcp")
    throw new ClusterduckError("CONFLICT", `Cluster "${name}" has no primary now`, {
      hint: `duckctl nodes list ${name}`,
    });
  const watches = saved.map(async ({ sentinel, watch }) => {
    const entry = await monitoredAs(sentinel, name);
    const isAt = ({ addr, facts }: Node): boolean =>
      entry !== undefined && isSameServer(entry, { addr, runId: facts["run_id"] ?? "" });
    // Only with `auto` is it certain that the Sentinel is the side that is out of date.
    if (entry !== undefined && !isAt(node) && !(mode === "auto" && nodes.some(isAt))) {
      const message = `Sentinel ${sentinel.address} monitors ${entry.addr} as ${name}, but the primary is ${primary}`;
      const hint = `If that entry is obsolete, run SENTINEL REMOVE ${name} on this Sentinel`;
      failOn([{ message, hint }], NOT_RESTORED);
    }
    return {
      sentinel,
      watch: { ...watch, host: target.host, port: target.port },
      kept: isAt(node) ? entry : undefined,
    };
  });
  const planned = await Promise.all(watches);
  const replies = await Promise.all(nodes.map(({ addr }) => queryServer({ ...access, address: addr })));
  const rejected = await Promise.all(
    nodes.flatMap(({ addr }) =>
      saved.map(({ watch }) => rejectedCommands({ ...access, address: addr }, watch)),
    ),
  );
  const quorum = Math.min(...saved.map(({ watch }) => watch.quorum));
  const lost = nodes.filter(({ agent }) =>
    status.agents.some(({ id, state }) => id === agent && state !== "connected"),
  );
  const obstacles = [
    ...unsettled,
    ...replies.flatMap(({ denial }) =>
      denial === undefined ? [] : { message: denial, hint: newLoginHint(name) },
    ),
    ...rejected.flat(),
    ...(mode === "auto" ? lost.map(lostAgentObstacle) : []),
  ];
  if (quorum > saved.length)
    obstacles.push({
      message: `${name} has a quorum of ${quorum}, but only ${saved.length} of its Sentinels would monitor it`,
      hint: "Add Sentinels to the saved file, or lower quorum in it",
    });
  // An outdated Sentinel with a higher epoch would move the others to its old primary.
  const sentinels = saved.map(({ sentinel }) => sentinel);
  obstacles.push(...(await strangersOn({ ...access, address: primary }, sentinels)));
  const warnings = nodes
    .filter((each) => each !== node && each.state === NodeState.DOWN)
    .map(({ addr }) => ({
      message: `${addr} is down, and Sentinel finds only the replicas that are connected`,
      hint: `Make it a replica of ${primary} when it returns`,
    }));
  if (/[\s"']/.test(access.login.password ?? ""))
    warnings.push({
      message: `the password of ${name} has blanks or quotes, and some Sentinel versions save it unquoted`,
      hint: "Check auth-pass in sentinel.conf before each restart",
    });
  if (wouldPromote === "")
    warnings.push({
      message: `${name} has no replica that could be promoted`,
      hint: "The Sentinels cannot fail over until it has one",
    });
  return {
    name,
    mode,
    primary,
    login: access.login,
    hasReplica: wouldPromote !== "",
    withLostAgent: lost.map(({ addr }) => addr),
    watches: planned,
    obstacles,
    warnings,
  };
}

/** Once failover is off, nothing completes a change of the primary or lifts a fence. */
export async function unfinishedChanges(
  { control, call }: CliSession,
  cluster: string,
): Promise<readonly Obstacle[]> {
  const { failovers } = await control.listFailovers({ cluster }, call);
  const hint = "Run the command again when duckctl status reports no problem with this cluster";
  if (failovers.some(({ outcome }) => outcome === "under way"))
    return [{ message: `the primary of ${cluster} is being changed`, hint }];
  const { nodes } = await control.listNodes({ cluster }, call);
  const primary = (await control.listClusters({}, call)).clusters.find(
    ({ name }) => name === cluster,
  )?.primary;
  return nodes.flatMap(({ addr, role, state, facts }) => {
    if (addr === primary && role !== "primary")
      return { message: `the primary ${addr} does not accept writes`, hint };
    if (addr !== primary && role === "primary" && state !== NodeState.DOWN)
      return { message: `${addr} is a second primary`, hint };
    return facts["primary"] === FENCE_ADDR
      ? { message: `${addr} is fenced, and would stay fenced`, hint }
      : [];
  });
}

function lostAgentObstacle({ agent, addr }: Node): Obstacle {
  return {
    message: `agent ${agent} is not connected, and may fence ${addr} until it reconnects`,
    hint: "Reconnect the agent. Only if its host is gone, delete the agent and its nodes: duckctl agents remove ID",
  };
}
