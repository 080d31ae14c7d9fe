/** Builds the `ClusterView` of one cluster from the committed state, the agents' reports and the leader's probes. */
import { isDeepStrictEqual } from "node:util";
import { plansFailover } from "../../../common/config/cluster-types.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { nodeKey } from "../../../common/model/node.js";
import { restsWith, TIMING } from "../../../common/model/redis/failover-timing.js";
import { RedisDriver } from "../client/driver.js";
import type { ConnectRedis, DriverOptions } from "../client/driver.js";
import type { Lineage } from "../safety/history.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { Replica } from "../../../coordinator/replica/replica.js";
import { failoverInProgress } from "../../../coordinator/state/failover/failover-records.js";
import { isForeignNode, lastChange, primaryRecord } from "../../../coordinator/state/failover/primary.js";
import { allows } from "../../../coordinator/state/features.js";
import type { FailoverRecord, ReplicationEvidence } from "../../../coordinator/state/failover/model.js";
import type { NodeRecord } from "../../../coordinator/state/model.js";
import { failoverPolicyOf, ipRoutesOf } from "../../../coordinator/state/failover/policy.js";
import { clusterConfig, clusterNodes } from "../../../coordinator/state/state.js";
import type { AgentReport } from "./leases/agent-reports.js";
import { isOutOfService } from "./switchover/drained-primaries.js";
import { EvidenceTracker } from "./evidence.js";
import type { Sampled } from "./evidence.js";
import { identityFailure, unguardedIdentityFailure, withoutDuplicates } from "./identity.js";
import { FlappingWatch } from "./watches/flapping.js";
import { IsolationWatch, localCoordinators } from "./watches/isolation.js";
import type { IsolationOptions } from "./watches/isolation.js";
import { MinReplicasReader } from "./watches/min-replicas.js";
import { nextTerms } from "./leases/lease-terms.js";
import type { Leases } from "./leases/leases.js";
import { isServing } from "./plan/primary-health.js";
import { OutsiderWatch } from "./watches/outsider.js";
import { stopOf } from "./plan/presumption.js";
import { Probe } from "./probe.js";
import { cooldownUntilMs, formerPrimary, mayPredateRestore, recordElsewhere, recordsOf } from "./records.js";
import { RosterTracker } from "./leases/roster-tracker.js";
import { sightingsOf, withSightings } from "./watches/sightings.js";
import type { ServerAttempts, ClusterView, OperatorRequest, ProbeFailure, ServerView } from "./view.js";

/** `TIMING.freshMs` for the report of a resting agent. */
const RESTING_FRESH_MS = TIMING.freshMs + TIMING.restingBeatMs;

export type ObserverOptions = IsolationOptions & {
  readonly replica: Pick<Replica, "state">;
  readonly leases: Leases;
  readonly connect?: ConnectRedis | undefined;
  /** The term in which this coordinator is the leader. Null unless it may change the servers' roles. */
  readonly actingTerm?: () => number | null;
  readonly onTakeover?: () => void;
};

const NO_ATTEMPTS: ServerAttempts = {
  failures: 0,
  retryAtMs: 0,
  switchoverAtMs: 0,
  problem: null,
  savedDataset: "",
  allowedOverwrite: "",
  isBackingUp: false,
  authenticatedMs: Number.NEGATIVE_INFINITY,
  roleChanges: null,
};

type TrackedServer = {
  readonly probe: Probe;
  attempts: ServerAttempts;
  writableMs: number | null;
  /** The time of the report after which the agent was found absent. */
  absentReportMs: number | null;
  runId: string;
  readonly watchedMs: number;
};

export class ClusterObserver {
  readonly #options: ObserverOptions;
  readonly #servers = new Map<string, TrackedServer>();
  readonly #isolation: IsolationWatch;
  readonly #flapping = new FlappingWatch();
  readonly #minReplicas = new MinReplicasReader();
  readonly #outsider: OutsiderWatch;
  #checks: readonly CheckConfig[] = [];
  #elsewhere: FailoverRecord | undefined;
  #tracker: EvidenceTracker | null = null;
  #roster = new RosterTracker();
  /** The committed state behind the last view, and the log index up to which it is known to be unchanged. */
  #basis = { index: -1, parts: [] as readonly unknown[] };

  constructor(options: ObserverOptions) {
    this.#options = options;
    this.#isolation = new IsolationWatch(options);
    this.#outsider = new OutsiderWatch(
      (addr) =>
        new Probe(new RedisDriver(this.#driverOptions(addr)), options.clock, options.onChange, () => null),
    );
  }

  /** Probes all servers concurrently. @param deferredMs For how long the cycle has waited for its turn. */
  async refresh(deferredMs = 0): Promise<void> {
    this.#syncServers();
    const { cluster, leases, clock } = this.#options;
    // A leader elected after the loss of a host already knows that the host's agent is silent.
    const isSuspect = (addr: string, { runId }: TrackedServer): boolean =>
      runId === "" &&
      clock.monotonicMs() - (leases.agentOf({ cluster, addr })?.respondedMs ?? Infinity) > RESTING_FRESH_MS;
    const probeAll = (waitedMs: number): Promise<boolean[]> =>
      Promise.all(
        [...this.#servers].map(([addr, server]) => server.probe.refresh(isSuspect(addr, server), waitedMs)),
      );
    await this.#outsider.refresh();
    if ((await probeAll(deferredMs)).includes(true)) await probeAll(0);
    if (failoverPolicyOf(this.#options.replica.state, cluster).waitReplicas !== undefined)
      for (const { probe } of this.#servers.values()) probe.readFsyncPolicy();
  }

  view(request: OperatorRequest | null): ClusterView {
    const { cluster, replica, leases, clock } = this.#options;
    const { state } = replica;
    this.#basis = { index: state.index, parts: basisOf(state, cluster) };
    const record = primaryRecord(state, cluster);
    const records = recordsOf(state, cluster);
    const aborted = records.filter(({ id, end }) => Number(id) > Number(record?.id ?? 0) && end !== null);
    const inProgress = failoverInProgress(state, cluster);
    if (record?.id !== this.#tracker?.recordId) {
      this.#tracker = record === undefined ? null : new EvidenceTracker(record.id, record.replication);
      this.#roster = new RosterTracker();
    }
    const probed = clusterNodes(state, cluster).flatMap((node) => this.#serverView(node, aborted) ?? []);
    const servers = withoutDuplicates(probed, [record?.to, inProgress?.to]).map((server) =>
      server.addr === record?.to ? this.#primaryView(server, probed) : server,
    );
    const mode = clusterConfig(state, cluster)?.failover ?? "manual";
    const wallMs = clock.wallMs();
    const policy = failoverPolicyOf(state, cluster);
    const primary = servers.find(({ addr }) => addr === record?.to);
    const retired =
      primary && servers.find((each) => each !== primary && each.addr === policy.externalPrimary);
    const outsider = this.#outsider.workingAt(clock.monotonicMs());
    const view: ClusterView = {
      name: cluster,
      mode: mode === "auto" && !allows(state, "bootstrap") ? "manual" : mode,
      policy,
      hasFailsafe: clusterConfig(state, cluster)?.failsafe !== false,
      allowsInterim: allows(state, "safetyCore"),
      nowMs: clock.monotonicMs(),
      wallMs,
      servers: servers.filter((server) => server !== retired),
      primary,
      retired,
      record,
      expiredRunId:
        record === undefined
          ? (lastChange(state, cluster) ?? this.#elsewhere)?.replication?.runId
          : undefined,
      outsider: outsider && { ...outsider, isManaged: state.nodes.has(nodeKey(outsider)) },
      mayBeRestored: record !== undefined && mayPredateRestore(state, record),
      formerPrimary: formerPrimary(records),
      inProgress,
      evidence: this.#tracker?.evidence,
      cooldownUntilMs: cooldownUntilMs(records),
      withheldSinceMs: leases.withheldSinceMs(cluster),
      request,
      strangers: [],
    };
    return this.#updateEvidence(view);
  }

  /**
   * Updates the figures of the last view from the agents' reports.
   * @returns Until when the reports confirm that view. -Infinity if anything else has changed, or may have.
   */
  followReports(): number {
    const { cluster, replica, leases, clock } = this.#options;
    const [record, tracker] = [primaryRecord(replica.state, cluster), this.#tracker];
    if (!this.#hasSameBasis() || this.#roster.hasDraft || record?.replication === undefined) return -Infinity;
    const policy = failoverPolicyOf(replica.state, cluster);
    let primary: Sampled | undefined;
    const replicas: Sampled[] = [];
    let oldestMs = Infinity;
    for (const [addr, { probe }] of this.#servers) {
      const report = leases.reportOf({ cluster, addr });
      if (report === undefined || !confirms(report, probe)) return -Infinity;
      oldestMs = Math.min(oldestMs, report.sentMs ?? -Infinity);
      const { status, probedMs } = probe.result;
      if (status !== null && addr === record.to) primary = { addr, status, probedMs };
      else if (status !== null) replicas.push({ addr, status, probedMs });
    }
    if (primary === undefined || tracker === null) return -Infinity;
    const nowMs = clock.monotonicMs();
    if (!tracker.extend(primary, replicas, policy, clock.wallMs() - (nowMs - primary.probedMs)))
      return -Infinity;
    if (tracker.isKeyCountWorthCommitting(record.replication, nowMs)) return -Infinity;
    // The leader's own probes must have timed out by `down_after`.
    const freshMs = restsWith(policy.downAfterMs) ? RESTING_FRESH_MS : TIMING.freshMs;
    return oldestMs + Math.min(freshMs, policy.downAfterMs / 2);
  }

  /** The evidence that should be committed now. Null if the committed evidence is recent enough. */
  evidenceToCommit(view: ClusterView, { keepsTerms = false } = {}): ReplicationEvidence | null {
    const { record, primary, mode, nowMs, mayBeRestored } = view;
    const { state } = this.#options.replica;
    const evidence = this.#tracker?.evidence;
    if (record === undefined || evidence === undefined) return null;
    const isNewlyConfirmed = mayBeRestored && evidence.term !== record.replication?.term;
    const committed = record.replication?.terms;
    const setsTerms =
      plansFailover(mode) && allows(state, "leaseTerms") && primary !== undefined && isServing(view, primary);
    // Replicas that stop together with the primary must be able to replace it when they return.
    const isStopping = primary?.status?.isShuttingDown === true;
    const terms = setsTerms && !keepsTerms && !isStopping ? nextTerms(view, state.term) : committed;
    const isWorthwhile = this.#tracker?.isWorthCommitting(record.replication, nowMs) === true;
    if (!isWorthwhile && !isNewlyConfirmed && terms === committed) return null;
    return terms === undefined ? evidence : { ...evidence, terms };
  }

  driverOf(addr: string): RedisDriver {
    return (this.#servers.get(addr) as TrackedServer).probe.driver;
  }

  noteAttempt(addr: string, change: Partial<ServerAttempts>): void {
    const server = this.#servers.get(addr);
    if (server !== undefined) server.attempts = { ...server.attempts, ...change };
  }

  noteAttached(addr: string, status: ServerStatus): void {
    this.#tracker?.recordAttach(addr, status);
  }

  /** Closes all connections, and forgets that the primary has stopped. The next `refresh` opens them again. */
  disconnect(): void {
    this.#tracker?.set("isClosed", undefined);
    for (const { probe } of this.#servers.values()) probe.driver.close();
    this.#servers.clear();
    this.#outsider.watch(undefined);
  }

  #primaryView(server: ServerView, servers: readonly ServerView[]): ServerView {
    const { cluster, replica, clock } = this.#options;
    const evidence = this.#tracker?.evidence;
    const seen = sightingsOf(server.addr, { servers, evidence });
    const nowMs = clock.monotonicMs();
    const primary = withSightings(server, seen, nowMs);
    if (clusterConfig(replica.state, cluster)?.failover !== "auto") return primary;
    const policy = failoverPolicyOf(replica.state, cluster);
    const steady = this.#flapping.apply(primary, { servers, evidence, policy, nowMs });
    return steady === primary
      ? this.#isolation.apply(primary, Math.max(seen.reportedMs, seen.advancedMs), { servers, evidence })
      : steady;
  }

  #hasSameBasis(): boolean {
    const { cluster, replica } = this.#options;
    const { index, parts } = this.#basis;
    if (index === replica.state.index) return true;
    const current = basisOf(replica.state, cluster);
    if (current.length !== parts.length || current.some((part, at) => part !== parts[at])) return false;
    this.#basis = { index: replica.state.index, parts };
    return true;
  }

  #updateEvidence(view: ClusterView): ClusterView {
    const { primary, servers, policy, nowMs, wallMs } = view;
    const tracker = this.#tracker;
    if (primary === undefined || tracker === null) return view;
    if (isServing(view, primary)) {
      const replicas = servers.filter((server) => server !== primary);
      const { term } = this.#options.replica.state;
      const tracked = this.#servers.get(primary.addr) as TrackedServer;
      tracked.writableMs = primary.probedMs;
      const minReplicas = this.#minReplicas.observe(view, primary, tracked.probe.driver);
      // Writes that only the primary's own host can send must not make its replicas ineligible.
      if (primary.mayBeIsolated === true && tracker.evidence?.runId === primary.status.runId) {
        tracker.set("minReplicas", minReplicas);
        return { ...view, evidence: tracker.evidence };
      }
      const isAgentAbsent = tracked.absentReportMs === primary.agent?.reportedMs;
      const { status, syncsEveryWrite } = primary;
      const repairs = servers.flatMap(({ addr, repair }) => (repair ? [[addr, repair] as const] : []));
      tracker.observe({
        repairs: repairs.length === 0 ? undefined : Object.fromEntries(repairs),
        primary: status,
        syncsEveryWrite,
        replicas,
        isAgentAbsent,
        minReplicas,
        policy,
        nowMs,
        wallMs,
        term,
      });
      const { roster, strangers } = this.#roster.observe(view, primary, tracker.evidence as Lineage);
      tracker.setRoster(roster);
      return { ...view, evidence: tracker.evidence, strangers };
    }
    tracker.recordPrimaryLoss(policy);
    tracker.set("isClosed", stopOf(view, primary));
    tracker.forgetOverwritten(servers);
    return { ...view, evidence: tracker.evidence };
  }

  #serverView(node: NodeRecord, aborted: readonly FailoverRecord[]): ServerView | undefined {
    const { replica } = this.#options;
    const server = this.#servers.get(node.addr);
    // The node was added while the others were being probed.
    if (server === undefined) return undefined;
    const { result } = server.probe;
    if (result.status !== null && result.status.runId !== server.runId) {
      server.runId = result.status.runId;
      // A restart may have fixed whatever made the last action fail.
      server.attempts = {
        ...server.attempts,
        failures: 0,
        retryAtMs: 0,
        problem: null,
        roleChanges: null,
        stopAnnouncedMs: undefined,
      };
    }
    const agent = this.#judgeAgent(node.addr, server);
    const abort = aborted.findLast(({ to, end }) => to === node.addr && end?.isUntouched !== true);
    const writable = [server.writableMs, agent?.writableMs ?? null].filter((atMs) => atMs !== null);
    return {
      ...result,
      syncsEveryWrite: server.probe.syncsEveryWrite,
      fsyncAskedMs: server.probe.fsyncAskedMs,
      isClosedByServer: server.probe.driver.isClosedByServer,
      addr: node.addr,
      node,
      respondedMs:
        server.runId === ""
          ? (agent?.respondedMs ?? result.probedMs)
          : Math.max(result.probedMs, agent?.respondedMs ?? 0),
      writableMs: writable.length === 0 ? null : Math.max(...writable),
      agent,
      lastRunId: server.runId,
      watchedMs: server.watchedMs,
      isForeign: isForeignNode(replica.state, node),
      abortedId: abort && Number(abort.id),
      isOutOfService: isOutOfService(replica.state, nodeKey(node)),
      attempts: server.attempts,
    };
  }

  /**
   * A silent agent may be partitioned, and would then fence its server. It is absent instead, until its next report, if
   * the server kept responding for long without it. An earlier leader has committed that finding for the primary.
   */
  #judgeAgent(addr: string, server: TrackedServer): ReturnType<Leases["agentOf"]> {
    const { cluster, replica, clock, coordinators } = this.#options;
    const agent = this.#agentOf(addr);
    if (agent === null || agent.endedMs !== null) return agent;
    const { probedMs, respondingMs } = server.probe.result;
    const patienceMs = Number.isFinite(agent.reportedMs) ? TIMING.absentMs : TIMING.restartMs;
    const isPrimary = addr === primaryRecord(replica.state, cluster)?.to;
    const foundAgoMs =
      clock.wallMs() - ((isPrimary ? this.#tracker?.evidence?.agentAbsentAtMs : undefined) ?? -Infinity);
    if (
      Math.min(respondingMs, probedMs - agent.reportedMs) >= patienceMs ||
      clock.monotonicMs() - foundAgoMs > agent.reportedMs
    )
      server.absentReportMs = agent.reportedMs;
    if (server.absentReportMs !== agent.reportedMs) return agent;
    const isHostFailing =
      isPrimary && localCoordinators(coordinators, agent).some(({ state }) => state === "missing");
    return { ...agent, state: "unable", isHostFailing };
  }

  /** Null for a node that agents are not told to fence, because any report on it is outdated. */
  #agentOf(addr: string): ReturnType<Leases["agentOf"]> {
    const { cluster, replica, leases } = this.#options;
    const isGuarded =
      plansFailover(clusterConfig(replica.state, cluster)?.failover) &&
      replica.state.nodes.get(nodeKey({ cluster, addr }))?.hasJoined === true &&
      this.#servers.size > 1;
    return isGuarded ? leases.agentOf({ cluster, addr }) : null;
  }

  #identify(addr: string, status: ServerStatus): ProbeFailure | null {
    const { cluster, replica, clock } = this.#options;
    const known = replica.state.nodes.get(nodeKey({ cluster, addr }));
    // Reconfiguring the server that has taken a stopped container's address would erase its data.
    if (known?.isStopped === true)
      return {
        kind: "unidentified",
        message: "its container is not running, so another server has its address",
      };
    const record = primaryRecord(replica.state, cluster);
    const evidence = record?.id === this.#tracker?.recordId ? this.#tracker?.evidence : record?.replication;
    const node = { addr, agent: this.#agentOf(addr), lastRunId: this.#servers.get(addr)?.runId ?? "" };
    if (node.agent === null && known !== undefined)
      return unguardedIdentityFailure(clusterConfig(replica.state, cluster), known, status);
    return identityFailure(
      { record, evidence, policy: failoverPolicyOf(replica.state, cluster), nowMs: clock.monotonicMs() },
      node,
      status,
    );
  }

  /** The primary comes first, because a replica of an address that two nodes have had replicates from that one. */
  #routes(): Readonly<Record<string, string>> {
    const { cluster, replica } = this.#options;
    const { state } = replica;
    const policy = failoverPolicyOf(state, cluster);
    if (policy.connectBy !== "ip") return {};
    const primary = (failoverInProgress(state, cluster) ?? primaryRecord(state, cluster))?.to;
    const nodes = clusterNodes(state, cluster);
    return ipRoutesOf(policy, [...nodes.filter(({ addr }) => addr === primary), ...nodes]);
  }

  #syncServers(): void {
    const { cluster, replica, clock } = this.#options;
    const checks = clusterConfig(replica.state, cluster)?.checks ?? [];
    if (checks !== this.#checks && !isDeepStrictEqual(checks, this.#checks)) this.disconnect();
    this.#checks = checks;
    const addrs = clusterNodes(replica.state, cluster).map(({ addr }) => addr);
    for (const [addr, { probe }] of this.#servers) {
      if (addrs.includes(addr)) continue;
      probe.driver.close();
      this.#servers.delete(addr);
    }
    const former = recordElsewhere(replica.state, cluster);
    this.#elsewhere = former;
    this.#outsider.watch(former === undefined || addrs.includes(former.to) ? undefined : former);
    for (const addr of addrs.filter((each) => !this.#servers.has(each))) {
      this.#servers.set(addr, {
        probe: this.#probeOf(addr),
        attempts: NO_ATTEMPTS,
        writableMs: null,
        absentReportMs: null,
        runId: "",
        watchedMs: clock.monotonicMs(),
      });
    }
  }

  #probeOf(addr: string): Probe {
    const { cluster, replica, clock, onChange, actingTerm, onTakeover } = this.#options;
    const identify = (status: ServerStatus): ProbeFailure | null => this.#identify(addr, status);
    const driver = new RedisDriver({
      ...this.#driverOptions(addr),
      routes: () => this.#routes(),
      onLoss: onChange,
      leader: {
        token: () => {
          const term = actingTerm?.() ?? null;
          return term === null
            ? null
            : { installation: replica.state.clusterId, term, node: nodeKey({ cluster, addr }) };
        },
        isNode: (status) => identify(status) === null,
        onTakeover,
      },
    });
    const repair = primaryRecord(replica.state, cluster)?.replication?.repairs?.[addr];
    return new Probe(driver, clock, onChange, identify, repair);
  }

  #driverOptions(addr: string): DriverOptions {
    const { clock, connect } = this.#options;
    return { addr, checks: this.#checks, clock, connect, timeoutMs: TIMING.commandMs };
  }
}

/** All that a view takes from the committed state. Records are replaced, never changed, so identity suffices. */
function basisOf(state: Replica["state"], cluster: string): readonly unknown[] {
  const nodes = clusterNodes(state, cluster).flatMap((node) => [node, isOutOfService(state, nodeKey(node))]);
  return [
    state.term,
    state.featureLevel,
    clusterConfig(state, cluster),
    ...recordsOf(state, cluster),
    ...nodes,
  ];
}

/** Whether a report shows the server as the probe has last found it. If so, the probe gets its figures. */
function confirms(report: AgentReport, probe: Probe): boolean {
  const { state, liveness, sample, runId, sentMs = -Infinity } = report;
  if (state === "unable" || report.needsRelay === true || report.isObserved === true) return false;
  if (probe.result.status === null) return liveness?.activity === "gone";
  if (liveness?.activity !== "responsive" || liveness.silentMs === null || sample === undefined) return false;
  return probe.follow(runId, sample, sentMs - liveness.silentMs);
}
