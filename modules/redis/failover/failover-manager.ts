/** Runs one reconciler per Redis cluster while this coordinator is the leader, and takes operators' requests. */
import { CLUSTER_TYPES, hasRoleCheck, leavesRolesAlone } from "../../../common/config/cluster-types.js";
import { ClusterduckError } from "../../../common/errors.js";
import type { LeaseRequest, LeaseResponse } from "../../../common/model/redis/lease.js";
import type { NodeRef } from "../../../common/model/node.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { ReplicatedLog } from "../../../coordinator/log/replicated-log.js";
import type { Command } from "../../../coordinator/state/commands.js";
import type { FailoverRecord } from "../../../coordinator/state/failover/model.js";
import { currentPrimary, primaryRecord } from "../../../coordinator/state/failover/primary.js";
import type { Requester } from "../../../coordinator/replica/replica.js";
import { clusterConfig } from "../../../coordinator/state/state.js";
import type { RedisFleet } from "./redis-fleet.js";
import { assess } from "./reports/assessment.js";
import type { Assessment } from "./reports/assessment.js";
import { knownLossBytes } from "./plan/shortfall.js";
import { DrainedPrimaries } from "./switchover/drained-primaries.js";
import { LeaderHandover } from "./switchover/leader-handover.js";
import { relayLeases } from "./leases/lease-relay.js";
import type { LeaseRelayOptions } from "./leases/lease-relay.js";
import { Leases } from "./leases/leases.js";
import { planRequest } from "./plan/plan-request.js";
import { isServing } from "./plan/primary-health.js";
import { failoverConflict } from "./reports/problems.js";
import { Reconciler } from "./reconciler.js";
import type { ReconcilerOptions } from "./reconciler.js";
import { summarizeReplication } from "./reports/replication-summary.js";
import type { ReplicationSummary } from "./reports/replication-summary.js";
import { serverAt } from "./view.js";
import type { FailoverAction, ClusterView, FailoverProblem, OperatorRequest } from "./view.js";
import { CyclePacer } from "./cycle-pacer.js";

export type FailoverOptions = Omit<ReconcilerOptions, "cluster" | "leases" | "log" | "handover" | "pacer"> &
  Pick<LeaseRelayOptions, "relayLease"> & {
    readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership" | "transferLeadership">;
    readonly fleet: Pick<RedisFleet, "lease" | "listen">;
  };

export type ResyncResult = { readonly primary: string; readonly keys: number; readonly isUnchanged: boolean };

export class FailoverManager {
  readonly #options: FailoverOptions;
  readonly #leases: Leases;
  readonly #handover: LeaderHandover;
  readonly #pacer: CyclePacer;
  readonly #drainedPrimaries: DrainedPrimaries;
  readonly #reconcilers = new Map<string, Reconciler>();
  readonly #stopping = new Set<Promise<void>>();
  readonly #unsubscribe: readonly (() => void)[];

  constructor(options: FailoverOptions) {
    const { replica, log } = options;
    this.#options = options;
    this.#leases = new Leases({
      ...options,
      onChange: (cluster) => this.#reconcilers.get(cluster)?.onChange(),
      onReport: (cluster) => this.#reconcilers.get(cluster)?.onReport(),
      isSteady: (cluster) => this.#reconcilers.get(cluster)?.isSteady === true,
    });
    this.#handover = new LeaderHandover(log, options.logger, options.coordinators);
    this.#pacer = new CyclePacer(options.clock);
    this.#unsubscribe = [
      relayLeases(options),
      log.onLeadership(({ isLeader }) => this.#syncReconcilers(isLeader)),
      replica.onReplaced(() => this.#syncReconcilers(log.leadership().isLeader)),
      replica.onApplied(({ command, result }) => {
        if (command?.type === "removeAgent" && result.isAccepted) this.#leases.forgetAgent(command.agentId);
        if (command === null || !result.isAccepted || !log.leadership().isLeader) return;
        if (command.type === "applyConfig" || command.type === "raiseFeatureLevel")
          this.#syncReconcilers(true);
        for (const cluster of clustersOf(command)) this.#reconcilers.get(cluster)?.wake();
      }),
    ];
    this.#syncReconcilers(log.leadership().isLeader);
    this.#drainedPrimaries = new DrainedPrimaries({
      ...options,
      switchOverFrom: (node, by) => this.switchOverFrom(node, by),
    });
  }

  /**
   * Makes a node the primary. Resolves when its replicas are reconfigured, or with null if it already was the primary.
   * @throws ClusterduckError CONFLICT or UNREACHABLE, with a hint for the operator.
   */
  async promote(
    { cluster, addr }: NodeRef,
    caller: Requester,
    isForced = false,
  ): Promise<FailoverRecord | null> {
    const { state } = this.#options.replica;
    const before = primaryRecord(state, cluster)?.id;
    const view = await this.#managedReconciler(cluster)
      .submit({ kind: "promote", addr, isForced, requestedMs: this.#options.clock.monotonicMs() }, caller)
      .catch(cannotPromote(addr));
    const record = [...state.failovers.values()].findLast(
      (each) => each.cluster === cluster && each.to === addr && each.end?.isDone === true,
    );
    if (record?.end == null || Number(record.id) <= Number(before ?? 0)) return null;
    const note = view.servers
      .filter((server) => server.addr !== addr && server.status?.role !== "replica")
      .map(
        (server) =>
          `${server.addr} does not replicate from it yet${server.failure === null ? "" : `: ${server.failure.message}`}`,
      );
    return { ...record, end: { ...record.end, note: note.join("; ") } };
  }

  /** What `promote` would do now, or null if it would do nothing. @throws as `promote`. */
  async preview(
    { cluster, addr }: NodeRef,
    isForced = false,
  ): Promise<Pick<FailoverRecord, "cluster" | "from" | "to" | "lostBytes"> | null> {
    const { view, action } = await this.#dryRun(cluster, { kind: "promote", addr, isForced }).catch(
      cannotPromote(addr),
    );
    if (action.kind === "wait") return null;
    if (action.kind === "switchover") return { cluster, from: action.from, to: addr };
    const status = serverAt(view, addr)?.status ?? null;
    const lostBytes = status === null ? 0 : knownLossBytes(view, status);
    return { cluster, from: null, to: addr, ...(lostBytes > 0 ? { lostBytes } : {}) };
  }

  /**
   * Switches over to the best replica on another host if the node is still the primary.
   * @returns The address of the working primary, or "" if there is none.
   * @throws as `promote`.
   */
  async switchOverFrom(
    { cluster, addr }: NodeRef,
    by: string,
    alsoStopping: readonly string[] = [],
  ): Promise<string> {
    const requestedMs = this.#options.clock.monotonicMs();
    const request = { kind: "switchOverFrom", addr, requestedMs, alsoStopping } as const;
    const view = await this.#managedReconciler(cluster).submit(request, { by, requestId: "" });
    return view.primary !== undefined && isServing(view, view.primary) ? view.primary.addr : "";
  }

  /** Discards a node's dataset without a backup, and makes it a replica of the primary. @throws as `promote`. */
  async resync({ cluster, addr }: NodeRef, caller: Requester, isDryRun: boolean): Promise<ResyncResult> {
    const request = { kind: "resync", addr } as const;
    const { view, action } = await this.#dryRun(cluster, request);
    const isUnchanged = action.kind === "wait";
    if (!isDryRun && !isUnchanged) await this.#managedReconciler(cluster).submit(request, caller);
    return { primary: view.primary?.addr ?? "", keys: serverAt(view, addr)?.status?.keys ?? 0, isUnchanged };
  }

  /** What automatic failover would do if the primary failed now. Works in every mode, and changes nothing. */
  async assess(cluster: string): Promise<Assessment> {
    const view = await this.confirmedViewOf(cluster);
    const addr = currentPrimary(this.#options.replica.state, cluster)?.node.addr;
    return assess(view, addr);
  }

  /** The current primary and the replicas that are in sync with it. Works in every mode, and changes nothing. */
  async replicationOf(cluster: string): Promise<ReplicationSummary> {
    const view = await this.#reconcilerOf(cluster).inspect();
    return summarizeReplication(view, currentPrimary(this.#options.replica.state, cluster)?.node.addr);
  }

  /** The leader's latest observations of a cluster. */
  async viewOf(cluster: string): Promise<ClusterView> {
    return this.#reconcilerOf(cluster).recentView();
  }

  /** Like `viewOf`, but causes no probes while the agents confirm it. Its figures may then be old. */
  async confirmedViewOf(cluster: string): Promise<ClusterView> {
    return this.#reconcilerOf(cluster).confirmedView();
  }

  /** Handles a lease request that another coordinator has passed on. */
  onRelayedLease(agentId: string, request: LeaseRequest, relayedBy: string): Promise<LeaseResponse | null> {
    return this.#leases.respond(agentId, request, relayedBy);
  }

  /** Why a cluster needs the operator. Known only to the leader. */
  problemsOf(cluster: string): readonly FailoverProblem[] {
    return this.#reconcilers.get(cluster)?.problems ?? [];
  }

  async close(): Promise<void> {
    this.#drainedPrimaries.close();
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    this.#syncReconcilers(false);
    this.#leases.close();
    await Promise.all(this.#stopping);
  }

  #syncReconcilers(isLeader: boolean): void {
    const configured = Object.values(this.#options.replica.state.config.value.clusters);
    const wanted = new Set(
      configured.filter(({ type }) => isLeader && CLUSTER_TYPES[type].hasFailover).map(({ name }) => name),
    );
    for (const [cluster, reconciler] of this.#reconcilers) {
      if (wanted.delete(cluster)) reconciler.wake();
      else {
        this.#reconcilers.delete(cluster);
        const stopped: Promise<void> = reconciler.stop().finally(() => this.#stopping.delete(stopped));
        this.#stopping.add(stopped);
      }
    }
    for (const cluster of wanted)
      this.#reconcilers.set(
        cluster,
        new Reconciler({
          ...this.#options,
          cluster,
          leases: this.#leases,
          handover: this.#handover,
          pacer: this.#pacer,
        }),
      );
  }

  async #dryRun(
    cluster: string,
    request: OperatorRequest,
  ): Promise<{ readonly view: ClusterView; readonly action: FailoverAction }> {
    for (;;) {
      const view = await this.#managedReconciler(cluster).inspect();
      const action = planRequest(view, request);
      if (action.kind === "refuse") throw failoverConflict(action.problem.message, action.problem.hint);
      if (action.kind !== "probeAgain") return { view, action };
      await this.#options.clock.sleep(TIMING.retryMs);
    }
  }

  #managedReconciler(cluster: string): Reconciler {
    const reconciler = this.#reconcilerOf(cluster);
    const mode = clusterConfig(this.#options.replica.state, cluster)?.failover;
    if (!leavesRolesAlone(mode)) return reconciler;
    throw failoverConflict(
      `Cluster "${cluster}" has failover: ${mode}, so clusterduck does not change its roles`,
      "Set `failover: manual` or `failover: auto` for this cluster, unless another program manages its roles",
    );
  }

  #reconcilerOf(cluster: string): Reconciler {
    const config = clusterConfig(this.#options.replica.state, cluster);
    if (hasRoleCheck(config))
      throw failoverConflict(
        `Cluster "${cluster}" gets its roles from a health check, so clusterduck does not change them`,
        "Use the tool that manages the roles, such as patronictl switchover",
      );
    if (config === undefined || !CLUSTER_TYPES[config.type].hasFailover)
      throw failoverConflict(`Cluster "${cluster}" has no primary: only Redis clusters have roles`);
    const reconciler = this.#reconcilers.get(cluster);
    if (reconciler === undefined)
      throw new ClusterduckError("NOT_LEADER", "This coordinator is not the leader");
    return reconciler;
  }
}

/** The clusters whose plan a command may change. The next poll or report catches everything else. */
function clustersOf(command: Command): readonly string[] {
  if (command.type === "cut") return command.transitions.map(({ node }) => node.cluster);
  if (command.type === "setOverlay") return [command.node.cluster];
  return command.type === "beginFailover" ? [command.cluster] : [];
}

function cannotPromote(addr: string): (thrown: unknown) => never {
  return (thrown) => {
    if (!(thrown instanceof ClusterduckError) || thrown.code !== "CONFLICT") throw thrown;
    throw failoverConflict(`Cannot promote ${addr}: ${thrown.message}`, thrown.hint);
  };
}
