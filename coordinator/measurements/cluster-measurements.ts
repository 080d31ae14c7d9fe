/** What is measured of one cluster and its nodes. Times in milliseconds are on the monotonic clock. */
import { parseAddress } from "../../common/model/address.js";
import type { Facts } from "../../common/model/observation.js";
import { joinAddress } from "../../common/redis/role.js";
import { latencyBucket } from "./log-scale.js";
import { RECENT_CHECKS_BYTES, RecentChecks } from "./recent-checks.js";
import { SERIES_BYTES, Series } from "./series.js";

/** The upper bounds of the buckets of the Prometheus histogram. */
export const LATENCY_BOUNDS_MS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 100, 250, 1_000, 5_000, Infinity] as const;

export class NodeMeasurements {
  readonly series: Series;
  readonly recent: RecentChecks;
  /** When a check last reported the node's role, and so which replicas it has. */
  roleAtMs = -Infinity;
  /** The last lag that a primary reported for this node, and that primary's `roleAtMs` at the time. */
  lag: { bytes: number; primary: NodeMeasurements; atMs: number } | null = null;
  listedAddress: string | null = null;

  constructor() {
    // One buffer for both, because each buffer costs about 200 bytes of its own.
    const view = new DataView(new ArrayBuffer(SERIES_BYTES.node + RECENT_CHECKS_BYTES));
    this.series = new Series(view, "node");
    this.recent = new RecentChecks(view);
  }

  /** Undefined unless the primary listed this node in its latest report, and that report is from `sinceMs` or later. */
  lagBytes(sinceMs: number): number | undefined {
    const { lag } = this;
    return lag !== null && lag.atMs === lag.primary.roleAtMs && lag.atMs >= sinceMs ? lag.bytes : undefined;
  }
}

export class ClusterMeasurements {
  readonly series = new Series(new DataView(new ArrayBuffer(SERIES_BYTES.cluster)), "cluster");
  /** By address. */
  readonly nodes = new Map<string, NodeMeasurements>();
  /** The checks since this process started, by bucket of `LATENCY_BOUNDS_MS`. Not cumulative. */
  readonly latencyCounts: number[] = LATENCY_BOUNDS_MS.map(() => 0);
  latencySumMs = 0;
  /** The replicas that the primary lists under another address, such as the IP address of a host name. */
  #byListedAddress: Map<string, NodeMeasurements> | null = null;

  addNode(addr: string): NodeMeasurements {
    const node = new NodeMeasurements();
    this.nodes.set(addr, node);
    return node;
  }

  removeNode(addr: string): void {
    const node = this.nodes.get(addr);
    if (node !== undefined) this.#setListedAddress(node, null);
    this.nodes.delete(addr);
  }

  addLatency(node: NodeMeasurements, minute: number, latencyMs: number): void {
    const bucket = latencyBucket(latencyMs);
    node.series.addLatency(minute, bucket);
    this.series.addLatency(minute, bucket);
    let index = 0;
    while (latencyMs > (LATENCY_BOUNDS_MS[index] as number)) index += 1;
    this.latencyCounts[index] = (this.latencyCounts[index] as number) + 1;
    this.latencySumMs += latencyMs;
  }

  /** Takes the facts of a Redis `info` check of the node at `addr`. */
  addReplication(addr: string, facts: Facts, minute: number, takenAtMs: number): void {
    const node = this.nodes.get(addr);
    if (node === undefined || takenAtMs < node.roleAtMs) return;
    node.roleAtMs = takenAtMs;
    if (facts["role"] !== "primary") return this.#setListedAddress(node, listedAddressOf(addr, facts));
    node.lag = null;
    for (const { addr: listed, bytes } of replicaLagsOf(facts)) {
      const replica = this.#byListedAddress?.get(listed) ?? this.nodes.get(listed);
      if (replica === undefined || replica === node) continue;
      replica.lag = { bytes, primary: node, atMs: takenAtMs };
      replica.series.addLag(minute, bytes);
      this.series.addLag(minute, bytes);
    }
  }

  #setListedAddress(node: NodeMeasurements, address: string | null): void {
    const before = node.listedAddress;
    if (before !== null && before !== address && this.#byListedAddress?.get(before) === node)
      this.#byListedAddress.delete(before);
    node.listedAddress = address;
    if (address !== null) (this.#byListedAddress ??= new Map()).set(address, node);
  }
}

/**
 * The lag of each replica that a primary lists. Redis lists no replica that is disconnected or in a full sync.
 * The primary compares both offsets at one instant, whereas a replica cannot know about writes that it has not received.
 */
function replicaLagsOf(primary: Facts): { readonly addr: string; readonly bytes: number }[] {
  const offset = Number(primary["master_repl_offset"]);
  return (primary["replica_lag_bytes"] ?? "").split(" ").flatMap((entry) => {
    const [addr = "", text = ""] = entry.split("=");
    if (!/^\d{1,15}$/.test(text)) return [];
    const bytes = Number(text);
    // Until its first acknowledgement, a replica that has just connected is listed with offset 0.
    return bytes > 0 && bytes >= offset ? [] : [{ addr, bytes }];
  });
}

/** The address under which the primary lists a replica, if that may differ from the node's address. */
function listedAddressOf(addr: string, replica: Facts): string | null {
  const host = replica["replica_announce_ip"] ?? replica["ip"];
  const port = replica["replica_announce_port"];
  if (host === undefined && port === undefined) return null;
  const address = parseAddress(addr);
  return address.kind === "tcp" ? joinAddress(host ?? address.host, port ?? address.port) : null;
}
