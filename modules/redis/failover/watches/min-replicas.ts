/** Reads `min-replicas-to-write`, with which a primary stops accepting writes by itself once it has lost its replicas. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { ReplicationEvidence } from "../../../../coordinator/state/failover/model.js";
import type { RedisDriver } from "../../client/driver.js";
import { isAt } from "../strangers.js";
import { isLive } from "../view.js";
import type { ClusterView, LiveServer } from "../view.js";

type Settings = NonNullable<ReplicationEvidence["minReplicas"]>;

export class MinReplicasReader {
  #runId = "";
  #askedMs = -Infinity;
  #settings: Settings | undefined;

  /** The evidence for a working primary. Until its settings are read, it is what an earlier leader has recorded. */
  observe(
    view: ClusterView,
    primary: LiveServer,
    driver: Pick<RedisDriver, "getConfig">,
  ): Settings | undefined {
    const { status } = primary;
    if (status.runId !== this.#runId || status.goodReplicas === null)
      [this.#runId, this.#askedMs, this.#settings] = [status.runId, -Infinity, undefined];
    if (status.goodReplicas === null) return undefined;
    if (view.nowMs - this.#askedMs >= TIMING.settingsMs) void this.#read(driver, view.nowMs);
    if (this.#settings === undefined)
      return view.evidence?.runId === status.runId ? view.evidence.minReplicas : undefined;
    // The leader cannot detach replicas that are not nodes. The gate accounts for nodes that respond or are silent.
    const nodes = view.servers.filter(
      (each) => each !== primary && (isLive(each) || each.failure?.kind === "silent"),
    );
    const confirming = status.onlineReplicas.filter(({ isActive }) => isActive);
    const unknown = confirming.filter(({ addr }) => !nodes.some((node) => isAt(node, addr)));
    // Behind NAT, the primary lists a node under another address.
    const unlisted = nodes
      .filter(({ status: own }) => own?.source === primary.addr && (own.isLinkUp || own.isSyncing))
      .filter((node) => !confirming.some(({ addr }) => isAt(node, addr)));
    const count = this.#settings.count - Math.max(0, unknown.length - unlisted.length);
    return count > 0 ? { ...this.#settings, count } : undefined;
  }

  async #read(driver: Pick<RedisDriver, "getConfig">, askedMs: number): Promise<void> {
    this.#askedMs = askedMs;
    const [count = 0, lagSeconds = 0] = await Promise.all(
      ["min-replicas-to-write", "min-replicas-max-lag"].map((name) => driver.getConfig(name).then(Number)),
    ).catch(() => []);
    if (this.#askedMs === askedMs && count > 0 && lagSeconds > 0)
      this.#settings = { count, maxLagMs: lagSeconds * TIMING.secondMs };
  }
}
