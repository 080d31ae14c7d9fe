import type { Clock } from "../../../common/async/clock.js";
import { serialQueue } from "../../../common/async/serial-queue.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { failoverPolicyOf, ipRoutesOf } from "../../../coordinator/state/failover/policy.js";
import { clusterConfig, clusterNodes } from "../../../coordinator/state/state.js";
import { buildChecklist } from "./checklist.js";
import type { Checklist, ChecklistSources } from "./checklist.js";
import { checkCoordinators } from "./coordinator-checks.js";
import type { CoordinatorProber } from "./coordinator-checks.js";
import { inspectCluster } from "./inspect.js";
import type { Inspection } from "./inspect.js";
import type { CheckName, ReadinessItem } from "./item.js";
import { SyncLoops } from "./sync-loops.js";
import { untilRoundMs } from "../../../common/async/repeat.js";

export type MonitorOptions = ChecklistSources & {
  readonly coordinators: CoordinatorProber;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Aborting it closes the connections to Redis. */
  readonly signal: AbortSignal;
  /** Reserves the next free time for an inspection in the background, and returns the wait until then. */
  readonly reserveInspectionMs?: () => number;
  /** How many clusters are monitored. */
  readonly clusterCount?: () => number;
  /** Replaced in tests. */
  readonly inspect?: typeof inspectCluster;
};

/** The delay of an evaluation after a change. It batches changes, and keeps probes from competing with a failover. */
const AFTER_CHANGE_MS = 1_000;
/** The interval between evaluations. Each one assesses replication and agents; only some inspect the servers. */
const EVALUATE_MS = { healthy: 5_000, withProblem: 1_000, perCluster: 500 };
/** The interval between inspections, which connect to the servers and read their settings. */
const INSPECT_MS = { healthy: 30_000, withProblem: 10_000, perCluster: 5_000 };
/** How often denied commands are probed again, unless status reports a server problem. Each probe adds to ACL LOG. */
const RETRY_DENIED_MS = 600_000;
/** A problem that also occurs in normal operation, such as during a first sync, must last this long to be reported. */
const GRACE_MS = 3_000;
const CHECKS_WITH_GRACE: ReadonlySet<CheckName> = new Set(["replicas", "confirmed-writes", "fencing"]);

/** Keeps the checklist of one cluster up to date. Times are on the monotonic clock. */
export class ClusterMonitor {
  readonly #cluster: string;
  readonly #options: MonitorOptions;
  #isRunning = false;
  #timer: { readonly dueMs: number; readonly isReserved: boolean; readonly cancel: () => void } | null = null;
  /** Evaluations run one at a time. */
  readonly #enqueue = serialQueue();
  #inspection: Inspection | undefined;
  #inspectAtMs = 0;
  /** The IDs and states of the coordinators at the last evaluation. A change causes an inspection. */
  #members = "";
  #coordinatorItems: readonly ReadinessItem[] = [];
  readonly #syncLoops = new SyncLoops();
  #retryDeniedAtMs = 0;
  /** When each check with a grace period began to find its problem. */
  readonly #foundAtMs = new Map<CheckName, number>();
  #problems: readonly ReadinessItem[] = [];
  /** Until an evaluation has reported all its findings, `problems` may lack some that the previous leader showed. */
  isIncomplete = false;

  constructor(cluster: string, options: MonitorOptions) {
    this.#cluster = cluster;
    this.#options = options;
  }

  get problems(): readonly ReadinessItem[] {
    return this.#problems;
  }

  start(): void {
    this.#isRunning = true;
    this.#schedule(AFTER_CHANGE_MS);
  }

  stop(): void {
    this.#isRunning = false;
    this.#timer?.cancel();
  }

  /** Evaluates again soon. */
  notify(change: "config" | "nodes" | "agents"): void {
    if (change === "config") this.#retryDeniedAtMs = 0;
    if (change !== "agents") this.#inspectAtMs = 0;
    if (change === "nodes") {
      // A first sync or a failover may have just ended, which makes the old finding stale.
      this.#foundAtMs.delete("replicas");
      this.#problems = this.#problems.filter(({ check }) => check !== "replicas");
    }
    this.#schedule(AFTER_CHANGE_MS);
  }

  /** Inspects the servers and evaluates immediately. @throws ClusterduckError NOT_FOUND for a removed cluster. */
  checkNow(): Promise<Checklist> {
    return this.#enqueue(() => this.#evaluate(true));
  }

  #schedule(delayMs: number, isReserved = false): void {
    const { clock, logger, reserveInspectionMs } = this.#options;
    const dueMs = clock.monotonicMs() + delayMs;
    if (!this.#isRunning || (this.#timer !== null && (this.#timer.isReserved || this.#timer.dueMs <= dueMs)))
      return;
    this.#timer?.cancel();
    const cancel = clock.after(delayMs, () => {
      this.#timer = null;
      const isInspectionDue = clock.monotonicMs() >= this.#inspectAtMs;
      const waitMs = isInspectionDue && !isReserved ? (reserveInspectionMs?.() ?? 0) : 0;
      if (waitMs > 0) return this.#schedule(waitMs, true);
      this.#enqueue(() => this.#evaluate(false)).catch((thrown: unknown) => {
        if (this.#isRunning)
          logger.warn("readiness.check_failed", { cluster: this.#cluster, message: messageOf(thrown) });
        this.#schedule(INSPECT_MS.healthy);
      });
    });
    this.#timer = { dueMs, isReserved, cancel };
  }

  async #evaluate(isForced: boolean): Promise<Checklist> {
    const { replica, clock, signal, inspect: inspectServers = inspectCluster } = this.#options;
    const cluster = clusterConfig(replica.state, this.#cluster);
    if (cluster === undefined)
      throw new ClusterduckError("NOT_FOUND", `Cluster "${this.#cluster}" was removed`);
    const nodes = clusterNodes(replica.state, cluster.name);
    const addrs = nodes.map(({ addr }) => addr);
    const startMs = clock.monotonicMs();
    const members = JSON.stringify(this.#options.coordinators.members(), ["id", "state"]);
    if (members !== this.#members) this.#inspectAtMs = 0;
    this.#members = members;
    let inspection = this.#inspection;
    if (inspection === undefined || isForced || startMs >= this.#inspectAtMs || !covers(inspection, addrs)) {
      const retriesDenied = isForced || startMs >= this.#retryDeniedAtMs || this.#hasServerProblem();
      if (retriesDenied) this.#retryDeniedAtMs = startMs + RETRY_DENIED_MS;
      const routes = ipRoutesOf(failoverPolicyOf(replica.state, cluster.name), nodes);
      const runIds = new Map(
        nodes.filter(({ addr }) => addr in routes).map(({ addr, runId }) => [addr, runId]),
      );
      this.#inspectAtMs = startMs + this.#healthyMs(INSPECT_MS);
      const isReadOnly = cluster.failover === "observe";
      const earlier = retriesDenied ? undefined : inspection;
      [inspection, this.#coordinatorItems] = await Promise.all([
        inspectServers(addrs, { checks: cluster.checks, routes, runIds, clock, signal, earlier, isReadOnly }),
        checkCoordinators(cluster.name, failoverPolicyOf(replica.state, cluster.name), this.#options),
      ]);
      this.#inspection = inspection;
    }
    let checklist = await buildChecklist(cluster, inspection, this.#options);
    if (isForced && checklist.wouldPromote === null && inspection.servers.length > 1) {
      // The assessment counts a server as silent if a new connection is slow. A request has no grace period to hide that.
      await clock.sleep(EVALUATE_MS.withProblem, signal);
      checklist = await buildChecklist(cluster, inspection, this.#options);
    }
    const looping = this.#syncLoops.check(inspection);
    checklist = { ...checklist, items: [...checklist.items, ...looping, ...this.#coordinatorItems] };
    // While another tool handles failover, only its absence is a problem.
    const isRelevant = (check: CheckName): boolean => cluster.failover !== "observe" || check === "sentinel";
    this.#updateProblems(checklist.items.filter(({ check, isInStatus }) => isInStatus && isRelevant(check)));
    const hasCoordinatorProblem = this.#coordinatorItems.some(({ result }) => result !== "ok");
    const isUnsettled = inspection.uninspected.length > 0 || this.#syncLoops.hasSuspects;
    if (this.#hasServerProblem() || hasCoordinatorProblem || isUnsettled)
      this.#inspectAtMs = Math.min(this.#inspectAtMs, startMs + INSPECT_MS.withProblem);
    this.#schedule(
      this.#foundAtMs.size > 0 ? EVALUATE_MS.withProblem : untilRoundMs(clock, this.#healthyMs(EVALUATE_MS)),
    );
    return checklist;
  }

  /** With many clusters an interval is longer, so that their total cost stays the same. */
  #healthyMs({ healthy, perCluster }: typeof INSPECT_MS): number {
    return Math.max(healthy, perCluster * (this.#options.clusterCount?.() ?? 1));
  }

  #updateProblems(findings: readonly ReadinessItem[]): void {
    const nowMs = this.#options.clock.monotonicMs();
    for (const name of CHECKS_WITH_GRACE) {
      if (!findings.some(({ check }) => check === name)) this.#foundAtMs.delete(name);
      else if (!this.#foundAtMs.has(name)) this.#foundAtMs.set(name, nowMs);
    }
    this.#problems = findings.filter(
      ({ check }) => nowMs - (this.#foundAtMs.get(check) ?? -Infinity) >= GRACE_MS,
    );
    if (this.#problems.length === findings.length) this.isIncomplete = false;
  }

  #hasServerProblem(): boolean {
    return this.#problems.some(({ check }) => !CHECKS_WITH_GRACE.has(check) && check !== "coordinators");
  }
}

/** Whether an inspection covers exactly these nodes. Agents can add and remove nodes at any time. */
function covers({ servers, uninspected }: Inspection, addrs: readonly string[]): boolean {
  const inspected = new Set([...servers, ...uninspected].map(({ addr }) => addr));
  return inspected.size === addrs.length && addrs.every((addr) => inspected.has(addr));
}
