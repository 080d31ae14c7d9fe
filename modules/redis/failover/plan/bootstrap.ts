/** Chooses the first primary of a cluster. Where several nodes hold data of their own, the operator has to choose. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import { formatDuration } from "../../../../common/text/duration.js";
import { counted } from "../../../../common/text/plural.js";
import { holdsAllOf } from "../../safety/history.js";
import { isLive, serverAt } from "../view.js";
import type { ClusterView, LiveServer, FailoverProblem, ServerView } from "../view.js";

export type FirstPrimary =
  | { readonly kind: "chosen"; readonly addr: string; readonly reason: string }
  | { readonly kind: "undecided"; readonly problem: FailoverProblem };

const ALREADY_PRIMARY = "already the primary when discovered";

/**
 * Whether a server is empty and has no role yet: it is fenced, or has never completed a sync from a node that is not a
 * working primary. An abandoned first promotion leaves replicas of the second kind behind.
 */
export function isBlank({ status }: ServerView, servers: readonly ServerView[]): boolean {
  if (status === null || status.isLoading || status.keys > 0) return false;
  const source = serverAt({ servers }, status.source);
  const isSourceReady = source?.status?.role === "primary" && !source.status.isLoading;
  return status.role === "fenced" || (status.linkDownMs === null && source !== undefined && !isSourceReady);
}

/** @param found In order of preference. */
export function chooseFirstPrimary(found: readonly ServerView[]): FirstPrimary {
  const servers = found.map((server): ServerView =>
    isLive(server) && isBlank(server, found)
      ? { ...server, status: { ...server.status, role: "fenced" } }
      : server,
  );
  const ready = servers.filter(isLive).filter(({ status }) => !status.isLoading);
  const unavailable = servers.filter((server) => !ready.some((each) => each === server));
  // A server that was started fenced, to wait for its role, may be the primary too.
  const primaries = ready.filter(({ status }) => status.role === "primary" || status.role === "fenced");
  const withData = primaries.filter(({ status }) => status.keys > 0);
  if (withData.length > 1) return conflictingPrimaries(withData);
  const hasReplica = (primary: LiveServer): boolean => ready.some((server) => isReplicaOf(server, primary));
  const candidate = withData[0] ?? primaries.find(hasReplica);
  // The first sync would overwrite this replica's dataset with a smaller one.
  const largerReplica = ready.find(
    ({ status }) =>
      status.role === "replica" && !status.isLinkUp && status.keys > (candidate?.status.keys ?? Infinity),
  );
  if (
    candidate !== undefined &&
    largerReplica !== undefined &&
    (candidate.status.role === "fenced" || candidate.status.keys === 0)
  ) {
    return undecided(
      `No primary is chosen yet, because ${candidate.addr} has ${counted(candidate.status.keys, "key")} and the disconnected replica ${largerReplica.addr} has ${largerReplica.status.keys}`,
      chooseHint(servers),
    );
  }
  const others = ready.filter(
    (server) =>
      candidate !== undefined && server.status.role === "replica" && !follows(server, candidate, ready),
  );
  const hasOwnData = (server: LiveServer): boolean =>
    server.status.keys > 0 && candidate !== undefined && !holdsAllOf(candidate.status, server.status);
  const mayHaveOutsidePrimary = others.some(
    (server) =>
      serverAt({ servers }, server.status.source) === undefined &&
      (server.status.isLinkUp || hasOwnData(server)),
  );
  if (candidate?.status.role === "fenced" && unavailable.length === 0 && mayHaveOutsidePrimary)
    return withoutPrimary(ready, unavailable);
  // The candidate may have restarted from an old snapshot, or be a former primary while the real one is down.
  const isWorking = candidate?.status.role === "primary" && hasReplica(candidate);
  const newerReplica =
    ready.find((server) => candidate !== undefined && isAheadOfFenced(server, candidate, ready)) ??
    others.find((server) => !isWorking && hasLostPrimary(server, unavailable) && hasOwnData(server));
  if (newerReplica !== undefined)
    return undecided(
      `No primary is chosen yet, because the replica ${newerReplica.addr} may hold newer data than ${candidate?.addr}`,
      chooseHint(servers),
    );
  // Unlike the choice of a running primary, a promotion adds a writer.
  if (candidate?.status.role === "fenced" && unavailable.length > 0) return waitingForNodes(unavailable);
  if (candidate !== undefined)
    return {
      kind: "chosen",
      addr: candidate.addr,
      reason: hasReplica(candidate) ? ALREADY_PRIMARY : "the only node with data",
    };
  // Only replicas can have data here. An empty server is not promoted past them, but may be a primary already.
  const hasData = ready.some(({ status }) => status.keys > 0);
  const first = primaries.find(({ status }) => !hasData || status.role === "primary");
  if (first === undefined) return withoutPrimary(ready, unavailable);
  if (unavailable.length > 0) return waitingForNodes(unavailable);
  const reason = primaries.length === 1 ? ALREADY_PRIMARY : `the first of ${primaries.length} empty servers`;
  return { kind: "chosen", addr: first.addr, reason };
}

/** Agents register one by one, and the last may have the newest data. A primary with a replica in sync needs no wait. */
export function missingServers(servers: readonly ServerView[], expected: number): FailoverProblem | null {
  const ready = servers.filter(isLive).filter(({ status }) => !status.isLoading);
  const isWorking = ready.some(({ status }) => status.role === "primary" && status.activeReplicas > 0);
  if (isWorking || ready.length >= expected) return null;
  return {
    message: `No primary is chosen yet, because only ${ready.length} of ${counted(expected, "server")} responded (bootstrap_expect), and the others may hold newer data`,
    hint: `Start the missing servers and their agents. Or continue without the writes that only they hold: duckctl nodes promote ${clusterOf(servers)} ADDR`,
  };
}

/** Why the nodes may not be all servers of the cluster, whose running primary would be missing. Null if they should be. */
export function incompleteView(
  { name, servers, outsider, policy, nowMs }: ClusterView,
  target: string,
): FailoverProblem | null {
  const promote = `duckctl nodes promote ${name} ${target}`;
  const waitedMs = nowMs - Math.max(...servers.map(({ watchedMs }) => watchedMs));
  // Empty servers whose former primary stays in its cluster have only the addresses of its replicas.
  const areReused =
    outsider?.isManaged === true &&
    waitedMs >= TIMING.dataWaitMs &&
    servers.every(({ status }) => status?.keys === 0);
  if (outsider !== undefined && !areReused)
    return {
      message: `No primary is chosen yet, because ${outsider.addr} was the primary of these servers in cluster ${outsider.cluster}, and may still accept writes`,
      hint: `Let its agent declare it in ${name}, or run: duckctl nodes add ${name} ${outsider.addr}. Or start a separate cluster: ${promote}`,
    };
  const status = serverAt({ servers }, target)?.status;
  const mayBeReplica = status?.role === "fenced" && status.keys > 0;
  const mayGrow =
    policy.bootstrapExpect === undefined && servers.some(({ node }) => node.declaredBy !== null);
  if (!mayBeReplica || !mayGrow || waitedMs >= TIMING.dataWaitMs) return null;
  return {
    severity: "warning",
    message: `${target} started fenced with data, so it becomes the primary only if no other node registers for ${formatDuration(TIMING.dataWaitMs)}`,
    hint: `Set bootstrap_expect to the number of servers. Or choose it now: ${promote}`,
  };
}

/** A replica may know its primary by another name, but then they share a replication ID. */
function isReplicaOf({ status }: LiveServer, primary: LiveServer): boolean {
  return (
    status.role === "replica" &&
    (status.source === primary.addr || status.replicationId === primary.status.replicationId)
  );
}

/** A replica that has synced from a server which is fenced now may have confirmed writes that this server has lost. */
function isAheadOfFenced(server: LiveServer, candidate: LiveServer, servers: readonly LiveServer[]): boolean {
  const [status, fenced] = [server.status, candidate.status];
  if (fenced.role !== "fenced" || status.keys === 0) return false;
  return [status.replicationId, status.previous?.id].includes(fenced.replicationId)
    ? status.offset > fenced.offset
    : follows(server, candidate, servers) && status.linkDownMs !== null && !holdsAllOf(fenced, status);
}

/** Whether the server replicates from the primary, directly or through other replicas. */
function follows(server: LiveServer, primary: LiveServer, servers: readonly LiveServer[]): boolean {
  const rest = servers.filter((each) => each !== server);
  const source = rest.find(({ addr }) => addr === server.status.source);
  return isReplicaOf(server, primary) || (source !== undefined && follows(source, primary, rest));
}

/** A replica takes a minute to notice that a host is gone. */
function hasLostPrimary({ status }: LiveServer, unavailable: readonly ServerView[]): boolean {
  return !status.isLinkUp || unavailable.some(({ addr }) => addr === status.source);
}

function withoutPrimary(ready: readonly LiveServer[], unavailable: readonly ServerView[]): FirstPrimary {
  const replicas = ready.filter(({ status }) => status.role === "replica");
  const isReplica = (addr: string): boolean => replicas.some((each) => each.addr === addr);
  const roots = [...new Set(replicas.map(({ status }) => status.source))].filter((addr) => !isReplica(addr));
  const [former, second] = unavailable.filter(
    ({ addr, node }) => node.role === "primary" || addr === roots[0],
  );
  // A server that is loading its data behind a fence may be ahead of its replicas.
  const isLost = former !== undefined && (former.status?.role ?? "primary") === "primary";
  if (replicas.length > 0 && roots.length <= 1 && isLost && second === undefined)
    return {
      kind: "chosen",
      addr: former.addr,
      reason: "the other nodes replicate from it, although it does not respond",
    };
  if (unavailable.length > 0) return waitingForNodes(unavailable);
  if (replicas.length === 0)
    return undecided(
      "No node reports the role of primary or replica",
      "Set `failover: off` for Redis Cluster and other kinds of servers",
    );
  return undecided(
    `No node is a primary${roots.length === 0 ? "" : `: they replicate from ${roots.join(" and ")}`}`,
    `Add their primary: duckctl nodes add ${clusterOf(ready)} ${roots.length === 1 ? roots[0] : "ADDR"}. Or make one of them the primary, without any later writes to that server: duckctl nodes promote ${clusterOf(ready)} ADDR`,
  );
}

function conflictingPrimaries(withData: readonly LiveServer[]): FirstPrimary {
  const descriptions = withData.map(({ addr, status }) => `${addr} (${counted(status.keys, "key")})`);
  if (withData.every(({ status }) => status.role === "fenced"))
    return undecided(
      `Cannot choose a primary: ${descriptions.join(" and ")} started fenced, each with its own data. Nothing was changed`,
      chooseHint(withData),
    );
  return undecided(
    `Cannot choose a primary: ${descriptions.join(" and ")} are each a primary with its own data. Nothing was changed`,
    chooseHint(withData),
  );
}

/** Redis replies to a wrong or missing password. */
const LOGIN_REJECTED = /WRONGPASS|NOAUTH|invalid password|invalid username-password/i;

function waitingForNodes(unavailable: readonly ServerView[]): FirstPrimary {
  const rejecting = unavailable.filter(({ failure }) => LOGIN_REJECTED.test(failure?.message ?? ""));
  if (rejecting.length > 0)
    return undecided(
      `No primary is chosen yet, because ${rejecting.map(({ addr }) => addr).join(", ")} rejected the login (${rejecting[0]?.failure?.message})`,
      "Correct `password` in the cluster's configuration: duckctl config edit",
    );
  const descriptions = unavailable.map(
    ({ addr, failure }) => `${addr} (${failure?.message ?? "it is loading its data"})`,
  );
  return undecided(
    `No primary is chosen yet, because data may be on ${descriptions.join(", ")}`,
    `Start the missing nodes, or wait until they have loaded their data. To continue without one and lose its data: duckctl nodes remove ${clusterOf(unavailable)} ${unavailable.length === 1 ? unavailable[0]?.addr : "ADDR"}`,
  );
}

function chooseHint(servers: readonly ServerView[]): string {
  const cluster = clusterOf(servers);
  const remove = `duckctl nodes remove ${cluster} ADDR`;
  // A running primary may have clients of its own, so the first choice leaves every dataset as it is.
  return servers.some(({ status }) => status?.role === "primary")
    ? `Keep the node whose data you need, and remove the others from the cluster, which leaves their data intact: ${remove}. Add them again once a primary is chosen. Or erase all their data for good: redis-cli -h HOST -p PORT FLUSHALL`
    : `Choose the node whose data you need, which replaces the data of the others: duckctl nodes promote ${cluster} ADDR. To leave a server's data as it is, first remove it from the cluster: ${remove}`;
}

function clusterOf(servers: readonly ServerView[]): string {
  return servers[0]?.node.cluster ?? "CLUSTER";
}

function undecided(message: string, hint: string): FirstPrimary {
  return { kind: "undecided", problem: { message, hint } };
}
