import { isDeepStrictEqual } from "node:util";
import { systemClock, type Clock } from "../../../common/async/clock.js";
import { nextRoundMs } from "../../../common/async/repeat.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import type { ExecCommandConfig } from "../../../common/config/schema/agent-commands.js";
import { afterPendingInput, stalledMs } from "../../../common/async/deadline.js";
import { parseAddress } from "../../../common/model/address.js";
import type { Address } from "../../../common/model/address.js";
import { nodeKey, type NodeRef } from "../../../common/model/node.js";
import type { Observation, ObservationReport } from "../../../common/model/observation.js";
import type { Random } from "../../../common/async/random.js";
import type { HealthCheck, CheckContext } from "../check.js";
import type { Schedule, ScheduleStats } from "../schedule.js";
import type { ScheduledNode, ObserverOverload } from "../../../common/model/assignment.js";
import { groupMsFor, spreadMs } from "./cadence.js";
import { RecentHistogram } from "./histogram.js";
import { addressHostOf, isLocalHost, readLocalHosts } from "./local-hosts.js";
import { MassLossDetector, type RemoteTarget } from "./overload/mass-loss.js";
import { runCheckOnce } from "./run-once.js";
import { ProcessWatcher } from "./processes/process-watcher.js";
import { RecentStalls } from "./overload/recent-stalls.js";
import { ReportBatch } from "./report-batch.js";
import { NO_OVERLOAD, nextOverload, type OverloadRules } from "./overload/overload.js";
import { createHostLoadSource, type HostLoadSource } from "./overload/host-load.js";
import { Watch, type WatchHost, type WatchTarget } from "./watch.js";
import { TimingWheel, wheelEntry } from "./wheel.js";
import type { Logger } from "../../../common/logging/logger.js";

export type ScheduleOptions = {
  readonly clock: Clock;
  readonly random: Random;
  readonly createCheck: (context: CheckContext) => HealthCheck;
  /** The commands that `exec` checks may run, from this process's configuration file. */
  readonly execChecks: Readonly<Record<string, ExecCommandConfig>>;
  /** The paths of the modules that `module` checks may load. */
  readonly extensions?: Readonly<Record<string, string>>;
  /** Receives the output of extension modules at debug level. */
  readonly logger?: Logger | undefined;
  /** Receives batches of reports. Must not throw. */
  readonly onReports: (reports: readonly ObservationReport[]) => void;
  /** `onReports` holds reports back itself, so it gets them at once. */
  readonly isReceiverBatching?: boolean;
  /** Detects process exits; null disables that. The default watches this host, unless the clock is virtual. */
  readonly processWatcher?: ProcessWatcher | null;
  /** Null ignores CPU pressure and the canary. The default samples this host, unless the clock is virtual. */
  readonly hostLoadSource?: HostLoadSource | null;
  /** Keeps intervals and timeouts as configured, for a receiver that compares the servers with each other. */
  readonly ignoresOverload?: boolean;
  /** Defaults to OVERLOAD_DEFAULTS. */
  readonly overloadRules?: OverloadRules;
  /** Lets the event loop read pending input before a timeout counts. Only tests override it. */
  readonly afterReads?: (callback: () => void) => void;
};

/** How often processes are polled for their exit, and the event loop delay is sampled, while a check or a probe needs that. */
const LOOP_SAMPLE_MS = 100;
/** A timer that fires this late counts as a stall in the statistics. */
const STALL_MS = 75;
/** Probes slow down, at most to the regular interval, to stay within this rate. A mass failure starts hundreds. */
const PROBE_RUNS_PER_SECOND = 100;
/** How often the overload level is updated. */
const OVERLOAD_UPDATE_MS = 1_000;

/** Creates the check scheduler. It owns the checks that it creates, and closes them in `close()`. */
export function createSchedule(options: ScheduleOptions): Schedule {
  return new WheelSchedule(options);
}

/** Null for an address format that only a newer coordinator supports. That node's checks report the problem. */
function tryParseAddress(addr: string): Address | null {
  try {
    return parseAddress(addr);
  } catch {
    return null;
  }
}

class WheelSchedule implements Schedule {
  readonly #options: ScheduleOptions;
  readonly #clock: Clock;
  readonly #wheel: TimingWheel;
  readonly #batch: ReportBatch;
  readonly #host: WatchHost;
  readonly #watches = new Map<string, Watch>();
  readonly #probed = new Set<Watch>();
  readonly #massLoss = new MassLossDetector();
  readonly #lateness = new RecentHistogram();
  readonly #loopDelay = new RecentHistogram();
  readonly #stalls = new RecentStalls();
  readonly #processes: ProcessWatcher | null;
  readonly #hostLoad: HostLoadSource | null;
  readonly #loopSample = wheelEntry(() => this.#sampleLoopDelay());
  readonly #overloadUpdate = wheelEntry(() => this.#updateOverload());
  #loopSampleDueMs = 0;
  readonly #exitListeners = new Set<() => void>();
  #groupMs = groupMsFor(0);
  #overload: ObserverOverload = NO_OVERLOAD;
  #runCount = 0;
  #stallCount = 0;
  #isClosed = false;

  constructor(options: ScheduleOptions) {
    const { clock, random, onReports, afterReads = afterPendingInput } = options;
    const isReal = clock === systemClock;
    const { processWatcher = isReal ? new ProcessWatcher() : null } = options;
    const { hostLoadSource = isReal ? createHostLoadSource() : null } = options;
    this.#options = options;
    this.#clock = clock;
    this.#processes = processWatcher;
    this.#hostLoad = hostLoadSource;
    this.#wheel = new TimingWheel(clock, (lateMs, nowMs) => {
      // While samples are rare, every late timer counts as one.
      if (!this.#samplesOften && stalledMs(lateMs, 0) > 0) this.#loopDelay.add(lateMs, nowMs);
      this.#stalls.onWake(lateMs, nowMs);
      if (lateMs > STALL_MS) this.#stallCount += 1;
    });
    this.#batch = new ReportBatch(
      this.#wheel,
      onReports,
      (flush) => (isReal ? setImmediate(flush) : queueMicrotask(flush)),
      options.isReceiverBatching !== true,
    );
    this.#host = {
      clock,
      random,
      wheel: this.#wheel,
      groupMs: () => this.#groupMs,
      probeIntervalMinMs: () => (this.#probed.size * 1_000) / PROBE_RUNS_PER_SECOND,
      stretch: () => (options.ignoresOverload === true ? 1 : 1 + this.#overload.level),
      afterReads,
      emit: (key, report, isUrgent, nowMs) => {
        this.#massLoss.onReport(key, report);
        this.#batch.add(report, isUrgent, nowMs);
      },
      evidence: (addr) =>
        this.#processes?.evidence(addr) ?? { state: "unknown", detail: "process monitoring is off" },
      onAlive: (addr) => this.#processes?.rescan(addr),
      onExit: (addr, listener) => {
        this.#exitListeners.add(listener);
        this.#sampleSoon(clock.monotonicMs());
        const cancel = this.#processes?.onExit(addr, listener);
        return () => {
          this.#exitListeners.delete(listener);
          cancel?.();
        };
      },
      onRun: () => (this.#runCount += 1),
      onLateness: (lateMs, nowMs) => this.#lateness.add(lateMs, nowMs),
      onFinished: (watch) => this.#remove(watch),
    };
  }

  assign(nodes: readonly ScheduledNode[]): void {
    if (this.#isClosed) return;
    const desired = new Map(
      nodes.flatMap((node) => node.checks.map((check) => [watchKey(node, check), { node, check }])),
    );
    for (const [key, watch] of this.#watches) {
      const entry = desired.get(key);
      if (entry === undefined) {
        if (watch.isAssigned) watch.unassign();
      } else if (!isSameCheck(watch.target, entry.node, entry.check)) this.#remove(watch);
    }
    this.#groupMs = groupMsFor(
      [...desired.values()].reduce((sum, { check }) => sum + 1_000 / check.everyMs, 0),
    );
    const newCount = [...desired.keys()].filter((key) => this.#watches.get(key)?.isAssigned !== true).length;
    for (const [key, { node, check }] of desired) {
      (this.#watches.get(key) ?? this.#addWatch(key, node, check)).assign(check, spreadMs(newCount));
    }
    this.#startSampling();
    this.#updateTargets(nodes);
  }

  probe(node: ScheduledNode, durationMs: number): void {
    if (this.#isClosed) return;
    for (const check of node.checks) {
      const key = watchKey(node, check);
      const known = this.#watches.get(key);
      // A probe can be renewed indefinitely, so it must follow the configuration. An assignment takes precedence.
      if (known?.isAssigned === false && !isSameCheck(known.target, node, check)) this.#remove(known);
      const watch = this.#watches.get(key) ?? this.#addWatch(key, node, check);
      if (!watch.isAssigned) watch.config = check;
      this.#probed.add(watch);
      watch.probe(durationMs);
    }
    this.#startSampling();
  }

  runOnce(node: ScheduledNode, check: CheckConfig, onOutput?: (text: string) => void): Promise<Observation> {
    return runCheckOnce({
      clock: this.#clock,
      afterReads: this.#host.afterReads,
      timeoutMs: check.timeoutMs * this.#host.stretch(),
      openCheck: () => this.#makeCheck(node, check, { onConnectionLost: () => {}, onOutput }),
    });
  }

  latest(): readonly ObservationReport[] {
    return [...this.#watches.values()].flatMap((watch) => (watch.last === null ? [] : [watch.last]));
  }

  selfDoubt(): ObserverOverload {
    return this.#overload;
  }

  stats(): ScheduleStats {
    const nowMs = this.#clock.monotonicMs();
    return {
      checks: this.#watches.size,
      runs: this.#runCount,
      latenessP50Ms: this.#lateness.percentile(0.5, nowMs),
      latenessP99Ms: this.#lateness.percentile(0.99, nowMs),
      stalls: this.#stallCount,
    };
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#batch.close();
    for (const watch of this.#watches.values()) watch.close();
    this.#watches.clear();
    this.#wheel.close();
    this.#processes?.close();
    this.#hostLoad?.close();
  }

  #addWatch(key: string, node: ScheduledNode, config: CheckConfig): Watch {
    const { epoch, clusterType } = node;
    const target = { node: node.node, epoch, clusterType, config };
    const watch = new Watch(this.#host, target, (onConnectionLost) =>
      this.#makeCheck(node, config, { onConnectionLost }),
    );
    this.#watches.set(key, watch);
    return watch;
  }

  #remove(watch: Watch): void {
    this.#watches.delete(watchKey(watch.target, watch.target.config));
    this.#probed.delete(watch);
    watch.close();
  }

  #makeCheck(
    node: ScheduledNode,
    config: CheckConfig,
    listeners: Pick<CheckContext, "onConnectionLost" | "onOutput">,
  ): HealthCheck {
    const address = parseAddress(node.node.addr);
    return this.#options.createCheck({
      node: node.node,
      address,
      reach: address,
      clusterType: node.clusterType,
      config,
      execChecks: this.#options.execChecks,
      extensions: this.#options.extensions ?? {},
      logger: this.#options.logger,
      ...listeners,
    });
  }

  /** Passes the current nodes to the process watcher, and the remote ones to the mass loss detector. */
  #updateTargets(nodes: readonly ScheduledNode[]): void {
    let local: ReturnType<typeof readLocalHosts> | undefined;
    const remote = new Map<string, RemoteTarget>();
    const addresses = new Set<string>();
    for (const { node, zone } of nodes) {
      const address = tryParseAddress(node.addr);
      if (address === null) continue;
      const host = addressHostOf(address);
      addresses.add(node.addr);
      local ??= readLocalHosts();
      if (!isLocalHost(host, local)) remote.set(nodeKey(node), { host, zone: zone ?? null });
    }
    this.#massLoss.setTargets(remote);
    this.#processes?.watch([...addresses]);
  }

  /** Starts the timers for overload detection if they are not running. */
  #startSampling(): void {
    if (this.#watches.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    this.#sampleSoon(nowMs);
    if (this.#overloadUpdate.tick === -1)
      this.#wheel.set(this.#overloadUpdate, nextRoundMs(nowMs, OVERLOAD_UPDATE_MS));
  }

  get #samplesOften(): boolean {
    return this.#exitListeners.size + this.#probed.size > 0;
  }

  /** Never postpones a sample that is due. */
  #sampleSoon(nowMs: number): void {
    if (this.#loopSample.tick === -1 || this.#loopSampleDueMs > nowMs + LOOP_SAMPLE_MS)
      this.#scheduleLoopSample(nowMs);
  }

  #scheduleLoopSample(nowMs: number): void {
    this.#wheel.set(
      this.#loopSample,
      nextRoundMs(nowMs, this.#samplesOften ? LOOP_SAMPLE_MS : OVERLOAD_UPDATE_MS),
    );
    this.#loopSampleDueMs = this.#wheel.dueMsOf(this.#loopSample);
  }

  #sampleLoopDelay(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#loopDelay.add(nowMs - this.#loopSampleDueMs, nowMs);
    if (this.#watches.size > 0) this.#scheduleLoopSample(nowMs);
    for (const watch of this.#probed) if (watch.probeUntilMs <= nowMs) this.#probed.delete(watch);
    this.#processes?.poll();
  }

  #updateOverload(): void {
    const nowMs = this.#clock.monotonicMs();
    const load = this.#hostLoad?.sample() ?? { cpuPressure: -1, canaryMs: null };
    const loopDelayP99Ms = this.#loopDelay.percentile(0.99, nowMs);
    const areStallsBrief = this.#stalls.areBrief(this.#watches.values(), nowMs);
    const signals = { ...load, loopDelayP99Ms, areStallsBrief, massLoss: this.#massLoss.describeLoss(nowMs) };
    this.#overload = nextOverload(this.#overload, signals, this.#options.overloadRules);
    if (this.#watches.size > 0 || this.#overload.level > 0)
      this.#wheel.set(this.#overloadUpdate, nextRoundMs(nowMs, OVERLOAD_UPDATE_MS));
  }
}

/** Identifies one check of one node. None of the parts can contain a line break. */
function watchKey(target: { readonly node: NodeRef; readonly epoch: number }, check: CheckConfig): string {
  // V8 would store a template literal as a tree of its parts, which is several times larger.
  return [target.node.cluster, target.node.addr, target.epoch, check.id].join("\n");
}

/** Whether a watch can keep its check and connections under the new configuration. */
function isSameCheck(target: WatchTarget, node: ScheduledNode, check: CheckConfig): boolean {
  const { config } = target;
  if (target.clusterType !== node.clusterType) return false;
  if (config === check) return true;
  return (
    config.type === check.type &&
    config.timeoutMs === check.timeoutMs &&
    config.trafficProxyProtocol === check.trafficProxyProtocol &&
    isDeepStrictEqual(config.options, check.options)
  );
}
