/** On the leader, commits the fences that agents report, and follows up on those that stay open. */
import type { Clock } from "../../../../common/async/clock.js";
import { repeatEvery } from "../../../../common/async/repeat.js";
import { messageOf } from "../../../../common/errors.js";
import type { Logger } from "../../../../common/logging/logger.js";
import type { FenceBatch, FenceReceipt, LoggedFence } from "../../../../common/model/redis/fence.js";
import { nodeKey } from "../../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../../common/model/node.js";
import type { Replica } from "../../../../coordinator/replica/replica.js";
import { failoverInProgress } from "../../../../coordinator/state/failover/failover-records.js";
import { currentPrimary, isOpenFence } from "../../../../coordinator/state/failover/primary.js";
import { allows } from "../../../../coordinator/state/features.js";
import { groupBy } from "../../../../common/group-by.js";
import type { RedisFleet } from "../redis-fleet.js";

type FenceRecorderOptions = {
  readonly replica: Pick<Replica, "state" | "propose">;
  readonly fleet: Pick<RedisFleet, "listen" | "localAgentOf">;
  readonly isLeader: () => boolean;
  /** Runs the health checks of these nodes now. */
  readonly checkNow: (nodes: readonly NodeRef[]) => void;
  /** Its wall time is that of the log's timestamps. */
  readonly clock: Clock;
  readonly logger: Logger;
};

/** A batch has ages, so its time in transit shifts its fences. Echoing a recent challenge bounds that time. */
const CHALLENGE_VALID_MS = 2_000;
const REVIEW_EVERY_MS = 1_000;
/** Most fences end sooner, and then cause one notification instead of two. */
const NOTIFY_AFTER_MS = 5_000;
/** A fence has ended if health checks contradict it for this long. Longer than an agent needs to reconnect. */
const CONTRADICTED_MS = 15_000;

/** When this leader first saw an open fence, and when it last had evidence of it. Monotonic. */
type Watched = { readonly id: string; readonly foundMs: number; confirmedMs: number };

export class FenceRecorder {
  readonly #options: FenceRecorderOptions;
  readonly #cleanups: readonly (() => void)[];
  /** The agents that have a batch in progress. */
  readonly #busy = new Set<string>();
  #watched = new Map<NodeKey, Watched>();

  constructor(options: FenceRecorderOptions) {
    const { fleet, clock } = options;
    this.#options = options;
    this.#cleanups = [
      fleet.listen({
        onFences: (agentId, batch, respond) =>
          void this.#record(agentId, batch, respond).catch(this.#onFailure),
        onLeaseRequest: (_agentId, { nodes }) => {
          for (const { node, state } of nodes) {
            const watched = this.#watched.get(nodeKey(node));
            if (watched !== undefined && state === "fenced") watched.confirmedMs = clock.monotonicMs();
          }
        },
      }),
      repeatEvery(clock, REVIEW_EVERY_MS, () => this.#review()),
    ];
  }

  close(): void {
    for (const cleanup of this.#cleanups) cleanup();
  }

  async #record(agentId: string, batch: FenceBatch, respond: (receipt: FenceReceipt) => void): Promise<void> {
    const { replica, fleet, clock, isLeader, checkNow } = this.#options;
    if (!isLeader() || !allows(replica.state, "fenceReports") || this.#busy.has(agentId)) return;
    const nowMs = clock.monotonicMs();
    const isFresh = batch.challengeMs > 0 && nowMs - batch.challengeMs <= CHALLENGE_VALID_MS;
    if (!isFresh) return respond({ recorded: [], challengeMs: nowMs });
    const offsetMs = clock.wallMs() - nowMs;
    const recorded: FenceReceipt["recorded"][number][] = [];
    this.#busy.add(agentId);
    const record = async (logged: LoggedFence): Promise<void> => {
      const { id, node, outcome, sinceMs, durationMs } = logged;
      // A report on a removed node, or on another agent's, is confirmed too, so that the agent stops sending it.
      if (fleet.localAgentOf(node) === agentId) {
        const fence = {
          ...logged,
          sinceMs: Math.round(sinceMs + offsetMs),
          durationMs: Math.round(durationMs),
        };
        await replica.propose(
          { type: fence.isObserved === true ? "predictFence" : "noteFence", fence },
          "leader",
        );
        checkNow([node]);
      }
      recorded.push({ id, outcome });
      respond({ recorded, challengeMs: 0 });
    };
    // Clusters share their commits. Within a cluster, the order of the fences matters.
    const recording = [...groupBy(batch.fences, ({ node }) => node.cluster).values()].map(async (fences) => {
      for (const fence of fences) await record(fence);
    });
    await Promise.allSettled(recording);
    this.#busy.delete(agentId);
    await Promise.all(recording);
  }

  /** An agent that has exited or lost its state never reports the end of its fence. */
  #review(): void {
    const { replica, clock, isLeader } = this.#options;
    const { state } = replica;
    const [before, nowMs] = [this.#watched, clock.monotonicMs()];
    this.#watched = new Map();
    if (!isLeader()) return;
    for (const { cluster, fences } of state.failovers.values()) {
      const fence = fences?.find(isOpenFence);
      if (fence === undefined) continue;
      const { id, addr, isNotified = false } = fence;
      const key = nodeKey({ cluster, addr });
      const known = before.get(key);
      const watched = known?.id === id ? known : { id, foundMs: nowMs, confirmedMs: nowMs };
      this.#watched.set(key, watched);
      if (currentPrimary(state, cluster)?.isServing !== true) watched.confirmedMs = nowMs;
      const contradictedMs = nowMs - watched.confirmedMs;
      const untilMs = contradictedMs < CONTRADICTED_MS ? null : Math.round(clock.wallMs() - contradictedMs);
      const isLasting =
        watched.confirmedMs - watched.foundMs >= NOTIFY_AFTER_MS &&
        failoverInProgress(state, cluster) === undefined;
      if (untilMs !== null || (isLasting && !isNotified))
        replica.propose({ type: "reviewFence", cluster, id, untilMs }, "leader").catch(this.#onFailure);
    }
  }

  /** The agent or the next review tries again. */
  readonly #onFailure = (thrown: unknown): void =>
    this.#options.logger.debug("fence.not_recorded", { message: messageOf(thrown) });
}
