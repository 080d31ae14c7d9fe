/** What a Redis server is beyond "primary" or "replica", for somebody who has just been woken. */
import { formatSpan } from "../../../common/text/duration.js";
import { formatAddress, parseAddress } from "../../../common/model/address.js";
import { nodeKey } from "../../../common/model/node.js";
import type { Facts } from "../../../common/model/observation.js";
import { FENCE_ADDR } from "../../../redis/status.js";
import { isForeignNode } from "../../state/failover/failovers.js";
import { primaryRecord } from "../../state/failover/primary.js";
import type { NodeRecord } from "../../state/model.js";
import { clusterNodes, heldStateOf } from "../../state/state.js";
import type { ControlContext } from "../context.js";

export type Oddity = {
  /** What follows "primary" or "replica". */
  readonly words: string;
  /** A command that mends it; empty: it passes, or is told of as the node's state. */
  readonly remedy: string;
};

/** A replica that lacks less is as good as in sync: so much is under way at any moment. */
const BEHIND_BYTES = 64 * 1_024;

type Around = Pick<ControlContext, "replica" | "knowledge">;

/** Null: it is what it should be, or nobody can tell. */
export function oddityOf(node: NodeRecord, context: Around): Oddity | null {
  if (heldStateOf(node) === "down" && node.isConclusive)
    return node.role === "primary" ? besideAnother(node, context) : null;
  const facts = context.knowledge.factsOf(node);
  if (facts["role"] === "primary") {
    if (isForeignNode(context.replica.state, node))
      return { words: "a primary with its own data", remedy: "" };
    return besideAnother(node, context);
  }
  if (facts["role"] !== "replica" || facts["primary"] === undefined) return null;
  if (facts["primary"] === FENCE_ADDR) return { words: "fenced", remedy: "" };
  if (node.role === "primary") return { words: `becoming a replica of ${facts["primary"]}`, remedy: "" };
  return ofReplica(node, facts, facts["primary"], context);
}

function besideAnother(node: NodeRecord, { replica: { state } }: Around): Oddity | null {
  const { cluster, addr } = node;
  const chosen = primaryRecord(state, cluster)?.to;
  const leader = chosen === undefined ? undefined : state.nodes.get(nodeKey({ cluster, addr: chosen }));
  if (leader === undefined || leader.addr === addr || leader.role !== "primary") return null;
  if (heldStateOf(node) === "down") return { words: `replaced by ${leader.addr}`, remedy: "" };
  return { words: `in addition to ${leader.addr}`, remedy: follow(addr, leader.addr) };
}

function ofReplica(
  node: NodeRecord,
  facts: Facts,
  from: string,
  { replica, knowledge }: Around,
): Oddity | null {
  const { addr, cluster } = node;
  const { state } = replica;
  // Only where something is unusual: there may be thousands of nodes.
  const others = (): readonly NodeRecord[] => clusterNodes(state, cluster).filter((other) => other !== node);
  const source =
    state.nodes.get(nodeKey({ cluster, addr: from })) ?? others().find((other) => isAt(other, from));
  const odd = (words: string): Oddity => {
    const leader = others().find((other) => other.role === "primary" && heldStateOf(other) !== "down");
    return { words, remedy: leader === undefined ? "" : follow(addr, leader.addr) };
  };
  if (source === undefined) {
    // Servers may know each other by names that clusterduck does not.
    const isOurs = others().some(
      (other) =>
        other.role === "primary" && knowledge.factsOf(other)["master_replid"] === facts["master_replid"],
    );
    if (!isOurs) return odd(`of ${from}, which is not in this cluster`);
  }
  const given = source === undefined ? {} : knowledge.factsOf(source);
  if (source?.role === "replica" && given["role"] === "replica")
    return odd(`of ${from}, which is a replica itself`);
  if (facts["link"] !== "connected") return { words: withoutLink(facts, from), remedy: "" };
  const bytes = lackedBytes(node, facts, given);
  return bytes < BEHIND_BYTES ? null : { words: `${sizeWords(bytes)} behind`, remedy: "" };
}

function withoutLink(facts: Facts, from: string): string {
  if (facts["master_sync_in_progress"] === "1" || facts["link"] === "sync")
    return `in a full sync from ${from}`;
  const seconds = Number(facts["lag_seconds"]);
  return Number.isFinite(seconds)
    ? `disconnected from ${from} for ${formatSpan(seconds * 1_000)}`
    : `waiting for the first sync from ${from}`;
}

/** The primary has both numbers from one moment; the replica knows only what it has received and not applied. */
function lackedBytes(node: NodeRecord, facts: Facts, primary: Facts): number {
  const told = (primary["replica_lag_bytes"] ?? "")
    .split(" ")
    .map((each) => each.split("="))
    .find(([addr = ""]) => addr !== "" && isAt(node, addr));
  return Number(told?.[1] ?? facts["lag_bytes"] ?? 0);
}

function isAt({ addr, ip }: NodeRecord, place: string): boolean {
  if (addr === place) return true;
  const address = parseAddress(addr);
  return ip !== undefined && address.kind === "tcp" && place === formatAddress({ ...address, host: ip });
}

function sizeWords(bytes: number): string {
  return bytes < 1_000_000 ? `${Math.round(bytes / 1_000)} kB` : `${(bytes / 1_000_000).toFixed(1)} MB`;
}

/** As somebody would type it. */
function follow(addr: string, primary: string): string {
  return `${redisCli(addr)} REPLICAOF ${placeOf(primary)}`;
}

export function redisCli(addr: string): string {
  const address = parseAddress(addr);
  return address.kind === "tcp"
    ? `redis-cli -h ${address.host} -p ${address.port}`
    : `redis-cli -s ${address.path}`;
}

function placeOf(addr: string): string {
  const address = parseAddress(addr);
  return address.kind === "tcp" ? `${address.host} ${address.port}` : addr;
}
