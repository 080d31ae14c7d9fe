/** Finds the clusters that Sentinels monitor. Changes nothing. */
import type { TlsOption } from "../../common/config/checks/common-options.js";
import { name as clusterName } from "../../common/config/schema/values.js";
import { ClusterduckError, tryOr } from "../../common/errors.js";
import { groupBy } from "../../common/group-by.js";
import { nodeAddress } from "../../common/model/address.js";
import type { ClusterSummary, Node } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { FoundCluster } from "./clusters-yaml.js";
import { distinctServers, isSameServer } from "./distinct-servers.js";
import type { ListedServer } from "./distinct-servers.js";
import { serverLogin } from "./logins.js";
import { queryServer } from "./redis-servers.js";
import type { RespTarget } from "./resp-client.js";
import type { SentinelConf } from "./sentinel-conf.js";
import { reportedAddress } from "./sentinel-connection.js";
import type { ListedInstance, SentinelLink } from "./sentinel-connection.js";

/** One master name on one Sentinel. */
export type SentinelWatch = { readonly sentinel: SentinelLink; readonly primary: ListedInstance };

export type DiscoveredCluster = FoundCluster & {
  readonly primary: string;
  readonly isNew: boolean;
  /** Further addresses under which Sentinel lists these servers, each with its entry in `nodes`. */
  readonly duplicates: ReadonlyMap<string, string>;
  /** The replicas that no Sentinel reaches. */
  readonly down: readonly string[];
  /** How the primary rejected `login`. */
  readonly denial: string | undefined;
};

type Sources = {
  readonly confs: readonly SentinelConf[];
  readonly tls: TlsOption;
  /** What the coordinators have already. */
  readonly clusters: readonly ClusterSummary[];
  readonly nodes: readonly Node[];
};

/** @throws ClusterduckError CONFLICT unless the Sentinels agree on a healthy primary for each name; NOT_FOUND */
export async function listWatches(sentinels: readonly SentinelLink[]): Promise<readonly SentinelWatch[]> {
  const watches: SentinelWatch[] = [];
  for (const sentinel of sentinels)
    for (const primary of await sentinel.primaries()) watches.push({ sentinel, primary });
  if (watches.length === 0)
    throw new ClusterduckError(
      "NOT_FOUND",
      `No primary is monitored by Sentinel at ${sentinels.map(({ address }) => address).join(", ")}`,
      "If they were adopted already, the clusters are in: duckctl clusters list",
    );
  const failingOver = watches.find(({ primary }) => primary.fields.has("failover-state"));
  if (failingOver !== undefined)
    refuse(
      failingOver.primary.name,
      `Sentinel ${failingOver.sentinel.address} has a failover in progress`,
      "Run the command again when the failover has ended",
    );
  for (const { sentinel, primary } of watches) {
    const { name, addr } = primary;
    const reports = `Sentinel ${sentinel.address} reports ${addr}`;
    const invalid = clusterName.safeParse(name).error?.issues[0]?.message;
    if (invalid !== undefined)
      refuse(
        JSON.stringify(name),
        `the master name becomes the cluster's name, but it ${invalid}`,
        "Monitor these servers under another master name, move the clients to it, and remove this one with SENTINEL REMOVE",
      );
    if (primary.isDown)
      refuse(
        name,
        `${reports} with the flags ${primary.fields.get("flags")}`,
        `Check that the primary runs, and that this Sentinel reaches it with the right auth-pass. If the servers are gone, run SENTINEL REMOVE ${name}`,
      );
    const other = watches.find(
      (each) => (each.primary.name === name) !== isSameServer(each.primary, primary),
    );
    if (other?.primary.name === name)
      refuse(
        name,
        `${reports} as the primary, but Sentinel ${other.sentinel.address} reports ${other.primary.addr}`,
        `Wait until they agree. If that does not happen, run SENTINEL REMOVE ${name} on the Sentinel that is wrong`,
      );
    if (other !== undefined)
      refuse(
        name,
        `${addr} is also monitored as ${other.primary.name}, and only one cluster can manage a server`,
        "Move the clients to one master name, and remove the other with SENTINEL REMOVE",
      );
  }
  return watches;
}

/** @throws ClusterduckError CONFLICT if a cluster clashes with the configuration */
export function discoverClusters(
  watches: readonly SentinelWatch[],
  sources: Sources,
): Promise<readonly DiscoveredCluster[]> {
  const byName = groupBy(watches, ({ primary }) => primary.name);
  const names = [...byName.keys()].sort();
  return Promise.all(names.map((name) => discoverCluster(name, byName.get(name) ?? [], sources)));
}

async function discoverCluster(
  name: string,
  watches: readonly SentinelWatch[],
  sources: Sources,
): Promise<DiscoveredCluster> {
  const { tls } = sources;
  const login = serverLogin(sources.confs, name) ?? {};
  const replicas = await Promise.all(watches.map(({ sentinel }) => sentinel.replicas(name)));
  const { servers, denial } = await completeFromServers(
    [...watches.map(({ primary }) => primary), ...replicas.flat()],
    { tls, login },
  );
  const configured = configuredServers(name, servers, sources);
  const isConfigured = (addr: string): boolean => configured.some((each) => each.addr === addr);
  const { nodes, duplicates } = distinctServers([...servers, ...configured], isConfigured);
  const down = nodes.filter((node) =>
    servers.every(({ addr, isDown }) => isDown || (duplicates.get(addr) ?? addr) !== node),
  );
  // A dead replica that a configured cluster lacks may have been deleted from it on purpose.
  const wanted = nodes.filter(
    (addr) => configured.length === 0 || isConfigured(addr) || !down.includes(addr),
  );
  return {
    name,
    primary: nodes[0] ?? "",
    isNew: !sources.clusters.some((each) => each.name === name),
    nodes: wanted,
    configured: wanted.filter(isConfigured),
    duplicates,
    down,
    login,
    denial,
    tls,
    downAfterMs: Math.max(
      ...watches.map(({ primary }) => Number(primary.fields.get("down-after-milliseconds"))),
    ),
  };
}

/** Adds what Sentinel does not list: new replicas, those with `replica-announced no`, and current run IDs. */
async function completeFromServers(
  entries: readonly ListedServer[],
  access: Omit<RespTarget, "address">,
): Promise<{ readonly servers: readonly ListedServer[]; readonly denial?: string | undefined }> {
  const listed = entries.filter(({ addr }) => tryOr(() => nodeAddress(addr), "") !== "");
  const { info, denial } = await queryServer({ ...access, address: listed[0]?.addr ?? "" });
  // From this host, the addresses may lead nowhere or to other servers.
  if (info.get("run_id") !== listed[0]?.runId) return { servers: listed, denial };
  const attached = [...info].flatMap(([key, value]) => {
    const [, host, port] = (/^slave\d+$/.test(key) && /^ip=([^,]+),port=(\d+)/.exec(value)) || [];
    return host === undefined ? [] : reportedAddress(host, port);
  });
  const servers = [...new Set([...listed.map(({ addr }) => addr), ...attached])].map(async (addr) => {
    const runId = (await queryServer({ ...access, address: addr })).info.get("run_id");
    const own = listed.filter((each) => each.addr === addr);
    if (runId === undefined) return own;
    return [{ addr, runId, isDown: !attached.includes(addr) && own.every(({ isDown }) => isDown) }];
  });
  return { servers: (await Promise.all(servers)).flat() };
}

/** Those of `servers` that are nodes of the cluster already, by their configured addresses. */
function configuredServers(
  name: string,
  servers: readonly ListedServer[],
  { clusters, nodes }: Sources,
): readonly ListedServer[] {
  const shared = nodes
    .map(({ cluster, addr, facts }) => ({ cluster, addr, runId: facts["run_id"] ?? "", isDown: false }))
    .filter((node) => servers.some((server) => isSameServer(server, node)));
  const rival = shared.find(
    ({ cluster }) =>
      cluster !== name && clusters.some((each) => each.name === cluster && each.failover === "auto"),
  );
  if (rival !== undefined)
    refuse(
      name,
      `the cluster ${rival.cluster} manages ${rival.addr} already`,
      `Set failover: off for ${rival.cluster}, or rename it to ${name}: duckctl config edit`,
    );
  const own = shared.filter(({ cluster }) => cluster === name);
  const existing = clusters.find((each) => each.name === name);
  if (existing !== undefined && (existing.failover === "" || (existing.nodes > 0 && own.length === 0)))
    refuse(
      name,
      `a cluster with this name exists, and has ${existing.failover === "" ? `type ${existing.type}` : "other servers"}`,
      "Rename or correct that cluster: duckctl config edit",
    );
  return own;
}

function refuse(name: string, reason: string, hint: string): never {
  throw new ClusterduckError("CONFLICT", `Cannot take over ${name}: ${reason}`, hint);
}
