/** Decides whether the local Redis servers are ready, so that a rolling update may stop the next one. */
import type { ScheduledNode } from "../../../common/model/assignment.js";
import type { Clock } from "../../../common/async/clock.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey } from "../../../common/model/node.js";
import type { Fencers } from "../fencing/fencers.js";
import { observeRedis, redisNodesOf } from "../pre-stop/select-server.js";
import type { ObservedRedis } from "../pre-stop/select-server.js";

export type PodReadiness = { readonly isReady: boolean; readonly reason: string };

type ReadinessProbeOptions = {
  readonly nodes: () => readonly ScheduledNode[];
  readonly fencers: Pick<Fencers, "isStopping" | "objectionTo">;
  readonly clock: Clock;
  readonly observe?: typeof observeRedis;
};

/** A ready process stays ready for this long through a problem that a switchover or a stall can cause. */
const TOLERANCE_MS = 10_000;
/** Below the kubelet's default probe timeout. */
const INFO_TIMEOUT_MS = 800;

export class ReadinessProbe {
  readonly #options: ReadinessProbeOptions;
  readonly #ready = new Map<NodeKey, { readonly runId: string; problemSinceMs?: number }>();
  #pending: Promise<PodReadiness> | null = null;

  constructor(options: ReadinessProbeOptions) {
    this.#options = options;
  }

  /** Concurrent callers share one query, so probes cannot exhaust the server's connections. Never rejects. */
  check(): Promise<PodReadiness> {
    return (this.#pending ??= this.#checkAll().finally(() => (this.#pending = null)));
  }

  async #checkAll(): Promise<PodReadiness> {
    const { nodes, clock, observe = observeRedis } = this.#options;
    const results = await Promise.all(
      redisNodesOf(nodes()).map(async (each) => {
        const { isReady, reason } = this.#evaluate(await observe(each, clock, INFO_TIMEOUT_MS));
        return { isReady, reason: `${each.node.addr} ${reason}` };
      }),
    );
    if (results.length === 0)
      return { isReady: false, reason: "The coordinators have not assigned a Redis server to this agent" };
    return {
      isReady: results.every(({ isReady }) => isReady),
      reason: results.map(({ reason }) => reason).join("\n"),
    };
  }

  #evaluate(server: ObservedRedis): PodReadiness {
    const { assigned, state, status } = server;
    const key = nodeKey(assigned.node);
    const lasting = this.#lastingProblem(server);
    const problem = lasting ?? this.#transientProblem(server);
    if (problem === null) {
      this.#ready.set(key, { runId: status?.runId ?? "" });
      return { isReady: true, reason: state === "primary" ? "is the primary" : "is a replica in sync" };
    }
    const known = this.#ready.get(key);
    if (lasting === null && known !== undefined && (status?.runId ?? known.runId) === known.runId) {
      const nowMs = this.#options.clock.monotonicMs();
      known.problemSinceMs ??= nowMs;
      if (nowMs - known.problemSinceMs < TOLERANCE_MS)
        return { isReady: true, reason: `${problem}, but was ready moments ago` };
    }
    this.#ready.delete(key);
    return { isReady: false, reason: problem };
  }

  #lastingProblem({ assigned, state, status }: ObservedRedis): string | null {
    if (state === "notRunning") return "is not running";
    if (state === "other") return "is not a standalone Redis server";
    if (status?.isLoading === true) return "is loading its data";
    return state !== "primary" && this.#options.fencers.isStopping(assigned.node) ? "is stopping" : null;
  }

  #transientProblem({ assigned, status, isRejectingWrites }: ObservedRedis): string | null {
    if (status === undefined) return "does not respond to INFO";
    if (status.role === "fenced") return "is fenced, and waits for the leader to assign its role";
    if (status.role === "primary") return isRejectingWrites === true ? "cannot save its data" : null;
    if (!status.isLinkUp) return `is not in sync with ${status.source}`;
    return this.#options.fencers.objectionTo(assigned.node);
  }
}
