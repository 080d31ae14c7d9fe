/** Describes what is unusual about a node's role or replication, for the on-call engineer. */
import { hasRoleCheck } from "../../../common/config/cluster-types.js";
import { formatSpan } from "../../../common/text/duration.js";
import { formatAddress, parseAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Facts } from "../../../common/model/observation.js";
import { FENCE_ADDR } from "../../../common/redis/status.js";
import { isForeignNode, primaryRecord } from "../../state/failover/primary.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterConfig, clusterNodes, heldStateOf, primaryClaimants } from "../../state/state.js";
import type { ControlContext } from "../context.js";

export type RoleAnomaly = {
  /** A phrase that is shown after "primary" or "replica". */
  readonly text: string;
  /** A command that fixes it. Empty if it is transient or is already reported as the node's state. */
  readonly remedy: string;
};

/** A smaller lag counts as in sync, because this much is normally in flight. */
const LAG_THRESHOLD_BYTES = 64 * 1_024;

type Context = Pick<ControlContext, "replica" | "knowledge">;

/** A node's anomaly, based on its latest check results (facts). Null if there is none, or too little is known. */
export function roleAnomalyOf(node: NodeRecord, context: Context): RoleAnomaly | null {
  if (hasRoleCheck(clusterConfig(context.replica.state, node.cluster)))
    return splitBrainAnomaly(node, context);
  if (heldStateOf(node) === "down" && node.isConclusive)
    return node.role === "primary" ? extraPrimaryAnomaly(node, context) : null;
  const facts = context.knowledge.factsOf(node);
  if (facts["role"] === "primary") {
    const { state } = context.replica;
    if (!isForeignNode(state, node)) return extraPrimaryAnomaly(node, context);
    const twin = clusterNodes(state, node.cluster).find(
      (other) =>
        other !== node &&
        facts["run_id"] !== undefined &&
        context.knowledge.factsOf(other)["run_id"] === facts["run_id"],
    );
    return {
      text: twin === undefined ? "a primary with its own data" : `the same server as ${twin.addr}`,
      remedy: "",
    };
  }
  if (facts["role"] !== "replica" || facts["primary"] === undefined) return null;
  if (facts["primary"] === FENCE_ADDR) return { text: "fenced", remedy: "" };
  if (node.role === "primary") return { text: `becoming a replica of ${facts["primary"]}`, remedy: "" };
  return replicaAnomaly(node, facts, facts["primary"], context);
}

function splitBrainAnomaly(node: NodeRecord, { replica: { state } }: Context): RoleAnomaly | null {
  const claimants = node.role === "primary" ? primaryClaimants(state, node.cluster) : [];
  const isContested = claimants.length > 1 && claimants.some(({ addr }) => addr === node.addr);
  return isContested ? { text: "split brain, gets no writes", remedy: "" } : null;
}

function extraPrimaryAnomaly(node: NodeRecord, { replica: { state } }: Context): RoleAnomaly | null {
  const { cluster, addr } = node;
  const chosen = primaryRecord(state, cluster)?.to;
  const primary = chosen === undefined ? undefined : state.nodes.get(nodeKey({ cluster, addr: chosen }));
  if (primary === undefined || primary.addr === addr || primary.role !== "primary") return null;
  if (heldStateOf(node) === "down") return { text: `replaced by ${primary.addr}`, remedy: "" };
  return { text: `in addition to ${primary.addr}`, remedy: replicaOfCommand(addr, primary.addr) };
}

function replicaAnomaly(
  node: NodeRecord,
  facts: Facts,
  from: string,
  { replica, knowledge }: Context,
): RoleAnomaly | null {
  const { addr, cluster } = node;
  const { state } = replica;
  // Computed lazily, because there may be thousands of nodes.
  const others = (): readonly NodeRecord[] => clusterNodes(state, cluster).filter((other) => other !== node);
  const source =
    state.nodes.get(nodeKey({ cluster, addr: from })) ?? others().find((other) => hasAddress(other, from));
  const misconfigured = (text: string): RoleAnomaly => {
    const primary = others().find((other) => other.role === "primary" && heldStateOf(other) !== "down");
    return { text, remedy: primary === undefined ? "" : replicaOfCommand(addr, primary.addr) };
  };
  if (source === undefined) {
    // The replica may know its primary under another name, so compare replication IDs.
    const isOurs = others().some(
      (other) =>
        other.role === "primary" && knowledge.factsOf(other)["master_replid"] === facts["master_replid"],
    );
    if (!isOurs) return misconfigured(`of ${from}, which is not in this cluster`);
  }
  const sourceFacts = source === undefined ? {} : knowledge.factsOf(source);
  if (source?.role === "replica" && sourceFacts["role"] === "replica")
    return misconfigured(`of ${from}, which is a replica itself`);
  if (facts["link"] !== "connected") return { text: linkDownText(facts, from), remedy: "" };
  const bytes = lagBytes(node, facts, sourceFacts);
  return bytes < LAG_THRESHOLD_BYTES ? null : { text: `${formatSize(bytes)} behind`, remedy: "" };
}

function linkDownText(facts: Facts, from: string): string {
  if (facts["master_sync_in_progress"] === "1" || facts["link"] === "sync")
    return `in a full sync from ${from}`;
  const seconds = Number(facts["lag_seconds"]);
  return Number.isFinite(seconds)
    ? `disconnected from ${from} for ${formatSpan(seconds * 1_000)}`
    : `waiting for the first sync from ${from}`;
}

/** A replica's lag. Prefers the primary's figure, which compares both offsets at one instant, to the replica's own. */
function lagBytes(node: NodeRecord, facts: Facts, primary: Facts): number {
  const reported = (primary["replica_lag_bytes"] ?? "")
    .split(" ")
    .map((each) => each.split("="))
    .find(([addr = ""]) => addr !== "" && hasAddress(node, addr));
  return Number(reported?.[1] ?? facts["lag_bytes"] ?? 0);
}

function hasAddress({ addr, ip }: NodeRecord, target: string): boolean {
  if (addr === target) return true;
  const address = parseAddress(addr);
  return ip !== undefined && address.kind === "tcp" && target === formatAddress({ ...address, host: ip });
}

function formatSize(bytes: number): string {
  return bytes < 1_000_000 ? `${Math.round(bytes / 1_000)} kB` : `${(bytes / 1_000_000).toFixed(1)} MB`;
}

function replicaOfCommand(addr: string, primary: string): string {
  const [server, source] = [parseAddress(addr), parseAddress(primary)];
  const options = server.kind === "tcp" ? `-h ${server.host} -p ${server.port}` : `-s ${server.path}`;
  return `redis-cli ${options} REPLICAOF ${source.kind === "tcp" ? `${source.host} ${source.port}` : primary}`;
}
