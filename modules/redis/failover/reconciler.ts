/** The control loop of one Redis cluster on the leader: observe, plan, execute. Events only wake it. */
import { leavesRolesAlone, plansFailover } from "../../../common/config/cluster-types.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import { Wakeup } from "../../../common/async/wakeup.js";
import { RepeatFilter } from "../../../common/logging/failure-log-throttle.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import { failoverInProgress } from "../../../coordinator/state/failover/failover-records.js";
import type { FailoverRecord, ReplicationEvidence } from "../../../coordinator/state/failover/model.js";
import { allows } from "../../../coordinator/state/features.js";
import { isObserved, primaryRecord } from "../../../coordinator/state/failover/primary.js";
import type { Requester } from "../../../coordinator/replica/replica.js";
import { clusterConfig } from "../../../coordinator/state/state.js";
import { ClusterBackups } from "./datasets/cluster-backups.js";
import type { ClusterBackupsOptions } from "./datasets/cluster-backups.js";
import { Comparisons } from "./datasets/comparisons.js";
import { strangerProblems } from "./reports/confirmed-text.js";
import type { CyclePacer, Turn, Urgency } from "./cycle-pacer.js";
import { LossReporter } from "./datasets/data-loss.js";
import { Executor } from "./executor.js";
import type { ExecutableAction, ExecutorOptions } from "./executor.js";
import { moveProblems } from "./plan/external-primary.js";
import { identityProblems } from "./identity.js";
import { Journal } from "./journal.js";
import type { LeaderHandover } from "./switchover/leader-handover.js";
import { ObservationRecorder } from "./observe/observation.js";
import type { ObservationOptions } from "./observe/observation.js";
import { ClusterObserver } from "./observer.js";
import type { ObserverOptions } from "./observer.js";
import { plan } from "./plan/plan.js";
import { missingProof } from "./plan/plan-proof.js";
import { isServing } from "./plan/primary-health.js";
import { failoverConflict, leaderLoginProblems, outageProblems } from "./reports/problems.js";
import { Rest } from "./rest.js";
import { roleChangeProblems } from "./role-changes.js";
import type { ClusterView, FailoverProblem, FailoverWait, OperatorRequest } from "./view.js";
import { wait } from "./view.js";

export type ReconcilerOptions = Omit<
  ExecutorOptions,
  "observer" | "journal" | "backups" | "comparisons" | "losses" | "signal"
> &
  Pick<ClusterBackupsOptions, "saveDataset"> &
  Pick<ObserverOptions, "cluster" | "connect"> &
  Pick<ObservationOptions, "listenToSentinels"> & {
    readonly handover: LeaderHandover;
    readonly pacer: CyclePacer;
  };

type Confirmation = { readonly steps: readonly string[]; readonly atMs: number };

type PromiseResolvers<Result> = {
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
};

type PendingRequest = PromiseResolvers<ClusterView> & {
  readonly request: OperatorRequest;
  readonly caller: Requester;
  /** The failover record that this request started. */
  record?: FailoverRecord | undefined;
};

export class Reconciler {
  readonly #options: ReconcilerOptions;
  readonly #observer: ClusterObserver;
  readonly #journal: Journal;
  readonly #backups: ClusterBackups;
  readonly #comparisons: Comparisons;
  readonly #losses: LossReporter;
  readonly #executor: Executor;
  readonly #observation: ObservationRecorder;
  readonly #rest: Rest;
  readonly #wakeup = new Wakeup();
  readonly #stopping = new AbortController();
  readonly #requests: PendingRequest[] = [];
  readonly #inspections: PromiseResolvers<ClusterView>[] = [];
  readonly #running: Promise<void>;
  #problems: readonly FailoverProblem[] = [];
  /** Whether the primary worked when `#problems` were found. */
  #wasServing = false;
  /** Whether the log has reported the current series of problems. */
  #isLogged = false;
  readonly #failures = new RepeatFilter();
  #lastView: ClusterView | null = null;
  /** An action that a quorum has confirmed, but that was not carried out because its view had aged meanwhile. */
  #confirmed: Confirmation | null = null;

  constructor(options: ReconcilerOptions) {
    const onChange = (): void => this.wake();
    this.#options = options;
    const { signal } = this.#stopping;
    this.#observer = new ClusterObserver({
      ...options,
      onChange,
      signal,
      actingTerm: () => this.#actingTerm(),
      // The next leader closes only connections that were named before this one's leadership was last confirmed.
      onTakeover: () => (this.#confirmed = null),
    });
    this.#journal = new Journal(options);
    const parts = { ...options, observer: this.#observer, journal: this.#journal };
    this.#backups = new ClusterBackups({ ...parts, onChange, signal });
    this.#comparisons = new Comparisons({ ...parts, onChange, signal });
    this.#losses = new LossReporter(options.replica, this.#journal);
    this.#executor = new Executor({
      ...parts,
      backups: this.#backups,
      comparisons: this.#comparisons,
      losses: this.#losses,
      signal,
    });
    this.#observation = new ObservationRecorder({ ...parts, onChange });
    this.#rest = new Rest({ ...parts, onChange });
    this.#running = this.#run(signal);
  }

  /** Problems that only the operator can resolve, and the progress of backups. */
  get problems(): readonly FailoverProblem[] {
    const { cluster, replica } = this.#options;
    const isWatched =
      clusterConfig(replica.state, cluster)?.failover === "auto" &&
      primaryRecord(replica.state, cluster) !== undefined;
    const isUnexplained = isWatched && this.#problems.length === 0;
    const unproven = isUnexplained && this.#lastView !== null ? missingProof(this.#lastView) : null;
    const outage =
      unproven !== null ? [unproven] : isUnexplained ? outageProblems(cluster, this.#lastView) : [];
    const logins = isWatched && this.#lastView !== null ? leaderLoginProblems(this.#lastView) : [];
    // A dormant loop does not update its view.
    const view = this.#isDormant() ? null : this.#lastView;
    return [
      ...this.#problems,
      ...outage,
      ...logins,
      ...strangerProblems(view),
      ...moveProblems(view),
      ...this.#backups.progress,
    ];
  }

  get isSteady(): boolean {
    return this.#rest.isSteady;
  }

  wake(): void {
    this.#rest.end();
    this.#wakeup.wake();
  }

  /** An agent has reported something that may change the plan. */
  onChange(): void {
    this.#rest.disturb();
  }

  /** An agent has reported on a server of this cluster. */
  onReport(): void {
    this.#rest.onReport();
  }

  /** Like `inspect`, but causes no probes while the agents confirm the last view. Its figures may then be old. */
  async confirmedView(): Promise<ClusterView> {
    this.#rest.onReport();
    return this.#rest.isActive && this.#lastView !== null ? this.#lastView : this.inspect();
  }

  /** Like `inspect`, but causes no probes while the loop polls the servers anyway. */
  async recentView(): Promise<ClusterView> {
    const view = this.#lastView;
    return view !== null && this.#options.clock.monotonicMs() - view.nowMs <= TIMING.commandMs
      ? view
      : this.inspect();
  }

  /** Resolves with fresh observations. */
  inspect(): Promise<ClusterView> {
    this.wake();
    return new Promise((resolve, reject) => this.#inspections.push({ resolve, reject }));
  }

  /** Resolves with the cluster as it is afterwards. @throws ClusterduckError when the request is refused or fails. */
  submit(request: OperatorRequest, caller: Requester): Promise<ClusterView> {
    if (request.kind === "switchOverFrom")
      this.#observer.noteAttempt(request.addr, { stopAnnouncedMs: request.requestedMs });
    this.wake();
    return new Promise((resolve, reject) => this.#requests.push({ request, caller, resolve, reject }));
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#running;
  }

  async #run(signal: AbortSignal): Promise<void> {
    const { cluster, clock, leases, logger } = this.#options;
    while (!signal.aborted) {
      const sleepMs = await this.#cycle().catch(async (thrown: unknown) => {
        const message = messageOf(thrown);
        if (!signal.aborted && this.#failures.isNew(message))
          logger.error("failover.failed", { cluster, message });
        await clock.sleep(TIMING.retryMs, signal);
        return 0;
      });
      if (sleepMs > 0) await this.#sleep(sleepMs);
      this.#rest.end();
    }
    this.#observer.disconnect();
    this.#observation.pause();
    leases.endTransfer(cluster);
    const error = new ClusterduckError(
      "NOT_LEADER",
      `This coordinator stopped managing failovers of "${cluster}"`,
    );
    for (const { reject } of [...this.#requests.splice(0), ...this.#inspections.splice(0)]) reject(error);
  }

  /** Resolves early on `wake`. */
  async #sleep(durationMs: number): Promise<void> {
    const cancel =
      durationMs === Infinity ? undefined : this.#options.clock.after(durationMs, () => this.wake());
    await this.#wakeup.wait(this.#stopping.signal);
    cancel?.();
  }

  /** Waits for the cycle's turn among those of all clusters. Resolves to the wait that was due, without any stall. */
  async #awaitTurn(): Promise<number> {
    const request = (urgency: Urgency): Turn => this.#options.pacer.request(urgency, () => this.wake());
    let urgency = this.#urgency();
    let turn = request(urgency);
    while (turn.waitedMs === null && !this.#stopping.signal.aborted) {
      if (urgency === "routine" && (urgency = this.#urgency()) === "urgent") {
        turn.cancel();
        turn = request(urgency);
      } else await this.#sleep(Infinity);
    }
    turn.cancel();
    return turn.waitedMs ?? 0;
  }

  /** A cycle is urgent if the cluster has lost its primary, or if a request or a confirmed action waits for it. */
  #urgency(): Urgency {
    const { cluster, replica, leases } = this.#options;
    const [view, record] = [this.#lastView, primaryRecord(replica.state, cluster)];
    const report = record && leases.reportOf({ cluster, addr: record.to });
    const isLost =
      (view?.primary !== undefined && !isServing(view, view.primary)) ||
      (report !== undefined && (report.state === "fenced" || report.liveness?.activity === "gone"));
    const isChanging = record !== undefined && failoverInProgress(replica.state, cluster) !== undefined;
    const isAwaited = this.#requests.length > 0 || this.#confirmed !== null;
    return isLost || isChanging || isAwaited ? "urgent" : "routine";
  }

  /** Resolves to how long the loop may sleep, in milliseconds. */
  async #cycle(): Promise<number> {
    if (!isObserved(this.#options.replica.state, this.#options.cluster)) this.#observation.pause();
    if (this.#isDormant()) {
      this.#observer.disconnect();
      [this.#problems, this.#isLogged] = [[], false];
      await this.#withdrawStop();
      return Infinity;
    }
    const deferredMs = await this.#awaitTurn();
    if (this.#stopping.signal.aborted) return 0;
    const inspections = this.#inspections.splice(0);
    const pending = this.#requests[0];
    await this.#observer.refresh(deferredMs);
    const confirmed = this.#confirmed;
    this.#confirmed = null;
    const view = this.#observer.view(
      pending === undefined || this.#isCompleted(pending) ? null : pending.request,
    );
    this.#lastView = view;
    for (const { resolve } of inspections) resolve(view);
    if (view.mode === "observe" && view.inProgress === undefined) {
      const problems = await this.#observation.record(view);
      return problems === null ? 0 : this.#onIdle(view, { ...wait("notManaged"), problems }, pending);
    }
    this.#backups.observe(view);
    this.#comparisons.observe(view);
    this.#losses.observe(view);
    // If the primary works again, the failover was a false alarm: renew its lease before any repairs.
    const isIdle = view.inProgress === undefined && view.request === null;
    if (isIdle && hasServingPrimary(view)) this.#options.leases.endTransfer(view.name);
    if (view.primary?.agent != null && isServing(view, view.primary))
      void this.#options.leases.renewThrough(this.#observer.driverOf(view.primary.addr), view.primary);
    if (await this.#options.handover.attempt(view, this.#stopping.signal, () => this.#commitEvidence(view)))
      return 0;
    const action = plan(view);
    if (action.kind === "probeAgain") return this.#commitEvidence(view).then(() => TIMING.retryMs);
    if (action.kind === "wait") return this.#onIdle(view, action, pending);
    if (action.kind === "refuse")
      return this.#rejectRequest(failoverConflict(action.problem.message, action.problem.hint));
    // Without a working primary, the problems say why the loop cannot act. With one, they outlast the repairs of others.
    if (!this.#wasServing || !hasServingPrimary(view)) this.#problems = serverProblems(view);
    if (action.kind !== "authenticate" && !(await this.#confirm(view, action, confirmed))) return 0;
    try {
      await this.#executor.execute(action, view, pending?.caller ?? null);
    } catch (thrown) {
      if (view.request === null || (action.kind === "promote" && !this.#hasEnded(pending?.record)))
        throw thrown;
      return this.#rejectRequest(thrown);
    }
    this.#failures.reset();
    if (
      pending !== undefined &&
      view.request !== null &&
      (action.kind === "begin" || action.kind === "switchover")
    ) {
      const { state } = this.#options.replica;
      if (action.choice.by === null)
        pending.record = failoverInProgress(state, view.name) ?? primaryRecord(state, view.name);
    }
    if (action.kind !== "expireLeases" || action.detach.length > 0) return 0;
    return Math.max(1, Math.min(TIMING.pollMs, action.untilMs - this.#options.clock.monotonicMs()));
  }

  /** Runs when no action is needed: commits deferred steps and evidence, and resolves the pending request. */
  async #onIdle(
    view: ClusterView,
    action: FailoverWait,
    pending: PendingRequest | undefined,
  ): Promise<number> {
    const { leases, logger, clock } = this.#options;
    if (action.reason !== "settled")
      logger.debug("failover.waiting", { cluster: view.name, reason: action.reason });
    leases.endTransfer(view.name);
    await this.#journal.flush();
    await this.#commitEvidence(view);
    if (view.request === null) {
      const problems = [...action.problems, ...serverProblems(view)];
      if (problems.length > 0 && !this.#isLogged)
        logger.error("failover.impossible", { cluster: view.name, message: problems[0]?.message });
      this.#problems = problems;
      this.#isLogged = problems.length > 0;
      this.#wasServing = hasServingPrimary(view);
    }
    const pollMs = plansFailover(view.mode) ? TIMING.pollMs : TIMING.commandMs;
    if (pending === undefined && this.#rest.begin(view, action)) return Infinity;
    if (pending === undefined)
      return Math.max(1, Math.min(pollMs, (action.untilMs ?? Infinity) - clock.monotonicMs()));
    const end = this.#options.replica.state.failovers.get(pending.record?.id ?? "")?.end;
    if (end?.isDone === false) return this.#rejectRequest(new ClusterduckError("CONFLICT", end.note));
    this.#requests.shift()?.resolve(view);
    return 0;
  }

  async #commitEvidence(view: ClusterView, { keepsTerms = false } = {}): Promise<void> {
    const replication = this.#observer.evidenceToCommit(view, { keepsTerms });
    if (replication !== null) await this.#noteEvidence(view.record?.id ?? "", replication);
  }

  /** While no leader watches the servers, an operator may start a stopped primary again. */
  async #withdrawStop(): Promise<void> {
    const record = primaryRecord(this.#options.replica.state, this.#options.cluster);
    if (record?.replication?.isClosed === undefined) return;
    const { isClosed: _isClosed, ...replication } = record.replication;
    await this.#noteEvidence(record.id, replication);
  }

  async #noteEvidence(recordId: string, replication: ReplicationEvidence): Promise<void> {
    const { isLeader, term } = this.#options.log.leadership();
    if (!isLeader) return;
    const stamp = allows(this.#options.replica.state, "unattendedFailover") ? { term } : {};
    await this.#journal.note(recordId, [], { replication, ...stamp });
  }

  /**
   * The next leader must know which servers may have synced, even if this one never learns how the attach ended. Only a
   * fenced server is recorded in advance, because its dataset cannot grow meanwhile.
   */
  #commitAttach(view: ClusterView, addrs: readonly string[]): Promise<void> {
    for (const { addr, status } of view.servers)
      if (status?.role === "fenced" && addrs.includes(addr)) this.#observer.noteAttached(addr, status);
    // New terms would drop the replicas that are not attached yet.
    return this.#commitEvidence(view, { keepsTerms: true });
  }

  /**
   * An action needs a recent confirmation of the leadership and a recent view. If the confirmation takes so long that
   * the view is old, the next cycle takes a new view, and needs no confirmation if it arrives at the same action. So a
   * slow quorum never stops the loop. An attach is committed in the same round trip.
   * @returns Whether the action may be carried out now.
   */
  async #confirm(
    view: ClusterView,
    action: ExecutableAction,
    confirmed: Confirmation | null,
  ): Promise<boolean> {
    const { replica, log, clock } = this.#options;
    const isRecent = (atMs: number): boolean => clock.monotonicMs() - atMs <= TIMING.secondMs;
    const steps = targetsOf(action).map((target) => `${action.kind} ${target}`);
    if (
      confirmed === null ||
      !isRecent(confirmed.atMs) ||
      steps.some((step) => !confirmed.steps.includes(step))
    ) {
      await Promise.all([
        replica.readBarrier(),
        action.kind === "attach" && this.#commitAttach(view, action.addrs),
        // The next leader must not rely on `isClosed` once the same server may accept writes again.
        action.kind === "promote" && isReopened(view, action.addr) && this.#commitEvidence(view),
      ]);
      if (!isRecent(view.nowMs)) this.#confirmed = { steps, atMs: clock.monotonicMs() };
    }
    const { state } = replica;
    return (
      log.leadership().isLeader &&
      !this.#stopping.signal.aborted &&
      primaryRecord(state, view.name)?.id === view.record?.id &&
      failoverInProgress(state, view.name)?.id === view.inProgress?.id &&
      isRecent(view.nowMs)
    );
  }

  #rejectRequest(error: unknown): number {
    this.#requests.shift()?.reject(error);
    return 0;
  }

  #isCompleted({ record }: PendingRequest): boolean {
    return record !== undefined && this.#hasEnded(record);
  }

  #hasEnded(record: FailoverRecord | undefined): boolean {
    return this.#options.replica.state.failovers.get(record?.id ?? "")?.end !== null;
  }

  /** Null while the servers are only observed or inspected, and once this coordinator is deposed. */
  #actingTerm(): number | null {
    const { cluster, replica, log } = this.#options;
    const { state } = replica;
    const mode = clusterConfig(state, cluster)?.failover;
    const isManaged = mode === "auto" || primaryRecord(state, cluster) !== undefined;
    const mayAct =
      failoverInProgress(state, cluster) !== undefined ||
      (!leavesRolesAlone(mode) && (isManaged || this.#requests.length > 0));
    const { isLeader, term } = log.leadership();
    return isLeader && mayAct ? term : null;
  }

  /** Servers whose roles clusterduck has never managed are not polled. */
  #isDormant(): boolean {
    const { cluster, replica } = this.#options;
    const { state } = replica;
    if (
      this.#requests.length + this.#inspections.length > 0 ||
      failoverInProgress(state, cluster) !== undefined
    )
      return false;
    const mode = clusterConfig(state, cluster)?.failover;
    return mode === "off" || (!plansFailover(mode) && primaryRecord(state, cluster) === undefined);
  }
}

function hasServingPrimary(view: ClusterView): boolean {
  return view.primary !== undefined && isServing(view, view.primary);
}

function isReopened({ record }: ClusterView, addr: string): boolean {
  return record?.to === addr && record.replication?.isClosed !== undefined;
}

/** The problems that do not depend on the plan. */
function serverProblems(view: ClusterView): readonly FailoverProblem[] {
  return [...identityProblems(view), ...roleChangeProblems(view)];
}

function targetsOf(action: ExecutableAction): readonly string[] {
  if ("addrs" in action) return action.addrs;
  if ("choice" in action) return [action.choice.addr];
  return ["addr" in action ? action.addr : "next" in action ? action.next : ""];
}
