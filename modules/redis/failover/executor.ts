/** Carries out one action of `plan()`. It makes no decisions: after every action the servers are observed again. */
import { backoffMs } from "../../../common/async/backoff.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError, assertNever, messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import { BY_ADOPTION, BY_INITIAL_PRIMARY } from "../../../common/model/redis/failover.js";
import type { NodeRef } from "../../../common/model/node.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { Replica, Requester } from "../../../coordinator/replica/replica.js";
import type { ReplicatedLog } from "../../../coordinator/log/replicated-log.js";
import { allows } from "../../../coordinator/state/features.js";
import type { ConfirmedWrites } from "../../../common/model/redis/failover.js";
import type { FailoverRecord, ReplicationEvidence } from "../../../coordinator/state/failover/model.js";
import type { CoordinatorProber } from "../readiness/coordinator-checks.js";
import { replicaShortfall } from "./plan/shortfall.js";
import type { ClusterBackups } from "./datasets/cluster-backups.js";
import type { Comparisons } from "./datasets/comparisons.js";
import { describeProof } from "./reports/confirmed-text.js";
import { provesWrites } from "./datasets/data-loss.js";
import type { LossReporter } from "./datasets/data-loss.js";
import { evidenceAfterPromotion } from "./evidence.js";
import type { Journal } from "./journal.js";
import { firstTerms } from "./leases/lease-terms.js";
import type { Leases } from "./leases/leases.js";
import { overwriteId } from "./datasets/overwrites.js";
import { dropLateClients } from "./clients/late-clients.js";
import type { ClusterObserver } from "./observer.js";
import { hasProcessExited, hasRestarted } from "./plan/primary-health.js";
import { failedAttempt } from "./reports/problems.js";
import { withRoleChange } from "./role-changes.js";
import { inheritedRoster } from "./leases/roster-tracker.js";
import { requireAccess, requireNoSentinels, switchOver } from "./switchover/switchover.js";
import { anyServerAt, isLive, serverAt } from "./view.js";
import type { FailoverAction, PrimaryChoice, ClusterView, LiveServer, FailoverProblem } from "./view.js";
import { hasBeenPrimary } from "./records.js";

export type ExecutorOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly leases: Leases;
  readonly observer: ClusterObserver;
  readonly journal: Journal;
  readonly backups: ClusterBackups;
  readonly comparisons: Comparisons;
  readonly losses: LossReporter;
  readonly coordinators: CoordinatorProber;
  /** Runs the health checks of these nodes now. */
  readonly checkNow: (nodes: readonly NodeRef[]) => void;
  readonly signal: AbortSignal;
};

export type ExecutableAction = Exclude<FailoverAction, { kind: "wait" | "probeAgain" | "refuse" }>;

type Completion = {
  readonly pauseMs: number | null;
  readonly confirmedWrites: ConfirmedWrites | undefined;
  readonly isPrimary: boolean;
};

const REJECTED_HINT =
  "Fix the cause on that server, whose log may say more. The command is retried automatically";
const BACKOFF = { firstMs: TIMING.secondMs, maxMs: TIMING.calmMs };

export class Executor {
  readonly #options: ExecutorOptions;
  /** The ID of the failover record whose promotion has been announced to the target's agent. */
  #announcedRecordId = "";
  /** The ID of a failover record that this leader has begun, and whose target it has not told to become a primary. */
  #unsentRecordId = "";
  /** The term in which the current action was planned. */
  #term = 0;

  constructor(options: ExecutorOptions) {
    this.#options = options;
  }

  /**
   * @param caller The author of `view.request`.
   * @throws ClusterduckError when the action fails. A server that rejects a command is retried with backoff.
   */
  async execute(action: ExecutableAction, view: ClusterView, caller: Requester | null): Promise<void> {
    const { observer, journal, replica } = this.#options;
    this.#term = replica.state.term;
    switch (action.kind) {
      case "fence":
        return this.#runWithBackoff(view, action.addr, async ({ addr, status }) => {
          await observer
            .driverOf(addr)
            .fence({ hasRestarted: addr !== view.primary?.addr || hasRestarted(view, status) });
          journal.step(`${addr} was fenced`);
        });
      case "detach":
        return this.#runWithBackoff(view, action.addr, ({ addr }) => observer.driverOf(addr).detach());
      case "stopScript":
        return this.#stopScript(view, action.addr);
      case "expireLeases":
        return this.#expireLeases(view, action);
      case "begin":
        return this.#beginFailover(view, action, caller);
      case "promote":
        return this.#promote(view, view.inProgress as FailoverRecord, action);
      case "abort": {
        const record = view.inProgress as FailoverRecord;
        return this.#abort(view, record, action.note, record.id === this.#unsentRecordId);
      }
      case "switchover":
        observer.noteAttempt(action.choice.addr, { switchoverAtMs: view.nowMs + BACKOFF.maxMs });
        return this.#switchOver(view, action, caller);
      case "backUp": {
        const server = serverAt(view, action.addr) as LiveServer;
        this.#options.losses.report(view, server);
        return void this.#options.backups.run(view, server);
      }
      case "compare": {
        const [server, target] = [serverAt(view, action.addr), serverAt(view, action.target)];
        return void this.#options.comparisons.run(view, server as LiveServer, target as LiveServer);
      }
      case "attach":
        return this.#runOnEach(view, action.addrs, (server) =>
          this.#attach(view, server, view.record?.to ?? "", action.isConfirmed ? caller : null),
        );
      case "authenticate":
        return this.#authenticate(view, action.addrs);
      default:
        return assertNever(action);
    }
  }

  async #stopScript(view: ClusterView, addr: string): Promise<void> {
    const { observer, logger, clock, signal } = this.#options;
    observer.noteAttempt(addr, { scriptStoppedMs: view.nowMs });
    if (!(await observer.driverOf(addr).stopScript())) return;
    logger.warn("failover.script_stopped", { cluster: view.name, addr });
    // Redis replies before the script has ended.
    await clock.sleep(TIMING.retryMs, signal);
  }

  /** Checks `masterauth` on the replicas and the primary concurrently, so that they share one login to the primary. */
  async #authenticate(view: ClusterView, replicas: readonly string[]): Promise<void> {
    const { observer } = this.#options;
    const primary = view.record?.to ?? "";
    const live = view.servers.filter(isLive).map(({ addr }) => observer.driverOf(addr));
    for (const addr of replicas) observer.noteAttempt(addr, { authenticatedMs: view.nowMs });
    const check = async (addr: string): Promise<void> => {
      const driver = observer.driverOf(addr);
      // A replica may replicate from another replica. After a failover, the primary may replicate from any node.
      const sources = live.filter(
        (each) => addr === primary || each.addr === serverAt(view, addr)?.status?.source,
      );
      const hasChanged = await driver.setMasterAuth(observer.driverOf(primary), sources);
      if (hasChanged || (await driver.isRewriteDue())) await driver.persistConfig();
    };
    await Promise.all(
      [...replicas, primary].filter((addr) => addr !== view.policy.externalPrimary).map(check),
    );
  }

  async #expireLeases(
    view: ClusterView,
    { next, revoke, detach }: Extract<FailoverAction, { kind: "expireLeases" }>,
  ): Promise<void> {
    const { leases, observer, journal } = this.#options;
    if (view.withheldSinceMs === null)
      journal.step("The coordinators stopped renewing the old primary's lease");
    leases.transfer(view.name, null, next);
    for (const addr of revoke) leases.revoke({ cluster: view.name, addr });
    await this.#runOnEach(view, detach, async ({ addr }) => {
      await observer.driverOf(addr).detach();
      journal.step(`${addr} was detached, so that the agent of the old primary fences it`);
    });
  }

  async #beginFailover(
    view: ClusterView,
    { choice, attach }: Extract<FailoverAction, { kind: "begin" }>,
    caller: Requester | null,
  ): Promise<void> {
    const [begun] = await Promise.allSettled([
      this.#begin(view, null, choice, caller),
      this.#runOnEach(view, attach, (server) => this.#attach(view, server, choice.addr, null)),
    ]);
    if (begun.status === "rejected") throw begun.reason;
    const role = serverAt(view, choice.addr)?.status?.role ?? "primary";
    if (role !== "primary" && allows(this.#options.replica.state, "safetyCore"))
      this.#unsentRecordId = begun.value.id;
  }

  async #begin(
    view: ClusterView,
    from: string | null,
    { addr, by, ...cause }: PrimaryChoice,
    caller: Requester | null,
  ): Promise<FailoverRecord> {
    const { leases, journal } = this.#options;
    const author = by === null && caller !== null ? caller : { by: by ?? "leader", requestId: "" };
    leases.transfer(view.name, from, addr);
    const [record] = await Promise.all([
      journal.begin({ from, to: addr, ...cause }, author),
      leases.announcePromotion({ cluster: view.name, addr }),
    ]);
    this.#announcedRecordId = record.id;
    return record;
  }

  async #promote(
    view: ClusterView,
    record: FailoverRecord,
    { clearance, lostBytes, confirmedWrites }: Extract<FailoverAction, { kind: "promote" }>,
  ): Promise<void> {
    const { leases, observer, journal, clock } = this.#options;
    const { cluster, from, to } = record;
    if (this.#announcedRecordId !== record.id) {
      // An earlier leader began this failover. The next cycle promotes, with fresh observations.
      leases.transfer(cluster, null, to);
      await leases.announcePromotion({ cluster, addr: to });
      journal.step("A new leader took over");
      this.#announcedRecordId = record.id;
      return;
    }
    this.#unsentRecordId = "";
    leases.transfer(cluster, to, to);
    if (clearance !== null) {
      for (const addr of clearance.followers)
        await this.#runWithBackoff(view, addr, () => observer.driverOf(addr).replicateFrom(to));
      await this.#runWithBackoff(view, to, () => observer.driverOf(clearance.target).promote()).catch(
        async (thrown: unknown) => {
          // Without a reply the promotion may have happened. The next cycle finds out.
          if (isRejection(thrown)) await this.#abort(view, record, messageOf(thrown), true);
          throw thrown;
        },
      );
    }
    const target = serverAt(view, to);
    if (target !== undefined) observer.noteAttempt(to, { roleChanges: withRoleChange(view, target, to) });
    if (provesWrites(lostBytes)) journal.recordLoss(lostBytes);
    const pauseMs = from === null ? outageMs(view, record, clock.monotonicMs()) : null;
    // A server that is only recorded may have lost data, so its process must not count as confirmed.
    const isPrimary = clearance !== null || target?.status?.role === "primary";
    await this.#complete(view, record, { pauseMs, confirmedWrites, isPrimary });
  }

  async #switchOver(
    view: ClusterView,
    { from, choice, clearance }: Extract<FailoverAction, { kind: "switchover" }>,
    caller: Requester | null,
  ): Promise<void> {
    const { leases, observer, journal, clock, replica, log } = this.#options;
    const to = clearance.target;
    if (from === view.policy.externalPrimary) await requireNoSentinels(observer.driverOf(from));
    await requireAccess(view, { from, to }, this.#options);
    const record = await this.#begin(view, from, choice, caller);
    let isDemoted = false;
    const pauseMs = await switchOver(observer.driverOf(from), observer.driverOf(to), {
      clock,
      confirm: async () => {
        await replica.readBarrier();
        if (!log.leadership().isLeader || replica.state.failovers.get(record.id)?.end !== null)
          throw new ClusterduckError("CONFLICT", "Another coordinator has become the leader");
      },
      onDemoted: () => {
        isDemoted = true;
        leases.transfer(view.name, to, to);
        journal.step(`${from} stopped accepting writes, and ${to} has received all of them`);
      },
    }).catch(async (thrown: unknown) => {
      const isUntouched = !isDemoted || isRejection(thrown);
      if (isUntouched && log.leadership().isLeader) await this.#abort(view, record, messageOf(thrown), true);
      throw thrown;
    });
    observer.noteAttempt(to, { switchoverAtMs: 0 });
    if (serverAt(view, to)?.status?.hasFailedWrites !== true) journal.recordLoss(0);
    await this.#complete(view, record, {
      pauseMs,
      confirmedWrites: describeProof(view, to, "switchover"),
      isPrimary: true,
    });
  }

  /** Commits the new primary before the old one closes its clients, because they look for the primary immediately. */
  async #complete(
    view: ClusterView,
    record: FailoverRecord,
    { pauseMs, confirmedWrites, isPrimary }: Completion,
  ): Promise<void> {
    const { observer, journal, leases, checkNow } = this.#options;
    const { from, to, by, reason = "" } = record;
    const driver = observer.driverOf(to);
    const before = isPrimary ? (serverAt(view, to)?.status ?? null) : null;
    const status = before === null ? null : await driver.status();
    if (status?.runId !== before?.runId)
      throw new ClusterduckError("UNREACHABLE", `${to} restarted during its promotion`);
    journal.step(`${to} is the primary`);
    if (before?.hasFailedWrites === true && to !== view.primary?.addr)
      journal.step(`Replicated writes had failed on ${to} (unexpected_error_replies), so it may lack data`);
    const note = by === BY_INITIAL_PRIMARY || by === BY_ADOPTION ? reason : "";
    const end = { isDone: true, note, pauseMs, ...(confirmedWrites && { confirmedWrites }) };
    if (before === null || status === null) await journal.end(record, end);
    else {
      const evidence = this.#firstEvidence(view, record, { candidate: before, primary: status });
      await journal.end(record, { ...end, run: status.runId }, evidence);
    }
    leases.endTransfer(view.name);
    if (view.primary !== undefined)
      observer.noteAttempt(view.primary.addr, {
        isLeftBehind: from === null && hasProcessExited(view, view.primary),
      });
    checkNow(view.servers.map(({ node }) => node));
    if (from !== null && serverAt(view, from)?.status != null) {
      const old = observer.driverOf(from);
      // Most clients retry a write when the connection closes, but report READONLY to the application.
      await old.dropClients();
      const runId = serverAt(view, from)?.status?.runId;
      void dropLateClients(old, { cluster: view.name, runId }, this.#options);
      await old.resumeWrites().catch(() => undefined);
      await old.persistConfig();
      journal.step(`${from} closed its client connections`);
    }
    if (before !== null && before.role !== "primary") await driver.persistConfig();
  }

  #firstEvidence(
    view: ClusterView,
    { id, from, to }: FailoverRecord,
    statuses: { readonly candidate: ServerStatus; readonly primary: ServerStatus },
  ): ReplicationEvidence {
    const { state } = this.#options.replica;
    const others = view.servers
      .filter(isLive)
      .filter(({ addr, status }) => addr !== to && status.role !== "primary" && !status.isLoading);
    // After a switchover, the former primary has all that its successor started with.
    const recent = [
      ...others.filter((server) => replicaShortfall(view, server) === null),
      ...view.servers.filter(isLive).filter(({ addr, status }) => addr === from && status.role === "primary"),
    ];
    const attached = others.filter(({ status }) => status.source === to && status.keys === 0);
    const roster = inheritedRoster(view, { ...(serverAt(view, to) as LiveServer), status: statuses.primary });
    const evidence = {
      ...evidenceAfterPromotion(
        statuses,
        view.evidence,
        { recent, attached },
        { term: state.term, wallMs: view.wallMs },
      ),
      ...(roster && { roster }),
    };
    if (view.mode !== "auto" || !allows(state, "leaseTerms")) return evidence;
    return { ...evidence, terms: firstTerms(view, to, statuses.candidate, `${id}.${state.term}`) };
  }

  /** Resumes writes on the old primary and records the abort. `isUntouched`: the target was certainly not promoted. */
  async #abort(view: ClusterView, record: FailoverRecord, note: string, isUntouched: boolean): Promise<void> {
    const { observer, journal, leases, replica } = this.#options;
    const term = allows(replica.state, "safetyCore") ? { term: this.#term } : {};
    const from = serverAt(view, record.from ?? "");
    if (from?.status != null)
      await observer
        .driverOf(from.addr)
        .resumeWrites()
        .catch(() => undefined);
    await journal.end(record, {
      isDone: false,
      note,
      pauseMs: null,
      ...(isUntouched ? { isUntouched, ...term } : {}),
    });
    await journal.flush();
    leases.endTransfer(view.name);
  }

  /** Makes a server a replica of the primary. `confirmedBy` is the operator who agreed to discard its dataset. */
  async #attach(
    view: ClusterView,
    server: LiveServer,
    primary: string,
    confirmedBy: Requester | null,
  ): Promise<void> {
    const { observer, journal, logger, checkNow, clock } = this.#options;
    const { addr, status, node } = server;
    const driver = observer.driverOf(addr);
    if (isLive(serverAt(view, primary))) await driver.setMasterAuth(observer.driverOf(primary));
    // This process may have stalled during that call. If so, the next cycle decides again with fresh observations.
    if (clock.monotonicMs() - view.nowMs > TIMING.commandMs) return;
    await driver.replicateFrom(primary);
    observer.noteAttempt(addr, { allowedOverwrite: overwriteId(view, status) });
    observer.noteAttempt(addr, { roleChanges: withRoleChange(view, server, primary) });
    observer.noteAttached(addr, status);
    await driver.persistConfig();
    // Clients reconnect to a fenced primary until its successor is announced, and many stay until it disconnects them.
    if (status.role === "primary" || hasBeenPrimary(this.#options.replica.state, node))
      await driver.dropClients();
    this.#options.losses.report(view, server);
    if (confirmedBy !== null) journal.attachTo(view.record?.id ?? "");
    journal.step(
      `${addr} replicates from ${primary}${confirmedBy === null ? "" : `; ${confirmedBy.by} agreed to discard its dataset`}`,
    );
    logger.info("failover.returned", {
      cluster: view.name,
      addr,
      was: node.role ?? "unknown",
      follows: primary,
    });
    checkNow([node]);
  }

  /** Ends only when all work has ended, even after a failure, so that no command is sent behind the next observation. */
  async #runOnEach(
    view: ClusterView,
    addrs: readonly string[],
    work: (server: LiveServer) => Promise<void>,
  ): Promise<void> {
    const running = addrs.map((addr) => this.#runWithBackoff(view, addr, work));
    await Promise.allSettled(running);
    await Promise.all(running);
  }

  async #runWithBackoff(
    view: ClusterView,
    addr: string,
    work: (server: LiveServer) => Promise<void>,
  ): Promise<void> {
    const server = anyServerAt(view, addr) as LiveServer;
    this.#options.observer.noteAttempt(addr, { isLeftBehind: false });
    try {
      await work(server);
      this.#options.observer.noteAttempt(addr, { failures: 0, problem: null });
    } catch (thrown) {
      // A closed connection is usually the agent fencing the server, and the next cycle shows its state.
      if (isRejection(thrown))
        this.#backOff(server, { message: thrown.message, hint: thrown.hint ?? REJECTED_HINT });
      throw thrown;
    }
  }

  #backOff({ addr, attempts }: LiveServer, rejection: FailoverProblem): void {
    const { observer, clock } = this.#options;
    const failures = attempts.failures + 1;
    const waitMs = backoffMs(BACKOFF, failures);
    const problem = failedAttempt(rejection, clock.wallMs(), waitMs);
    observer.noteAttempt(addr, { failures, retryAtMs: clock.monotonicMs() + waitMs, problem });
  }
}

function isRejection(thrown: unknown): thrown is ClusterduckError {
  return thrown instanceof ClusterduckError && thrown.code === "CONFLICT";
}

/** How long no server accepted writes. Null if there was no outage, or if its start is unknown. */
function outageMs(
  { primary, servers, evidence, nowMs, wallMs }: ClusterView,
  { by }: FailoverRecord,
  endMs: number,
): number | null {
  if (by === BY_INITIAL_PRIMARY || by === BY_ADOPTION) return null;
  if (evidence?.rejection !== undefined)
    return Math.max(0, wallMs - evidence.rejection.sinceMs + endMs - nowMs);
  const old = primary ?? servers.find(({ node }) => node.role === "primary");
  if (old?.writableMs != null) return endMs - old.writableMs;
  const lostAtMs = evidence?.lastSeen?.atMs ?? (old?.node.state === "down" ? old.node.sinceMs : null);
  return lostAtMs === null ? null : Math.max(0, wallMs - lostAtMs + endMs - nowMs);
}
