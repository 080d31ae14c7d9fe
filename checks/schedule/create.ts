import { systemClock, type Clock } from "../../common/async/clock.js";
import type { CheckConfig, ExecCommandConfig } from "../../common/config/model.js";
import { afterPendingInput } from "../../common/async/deadline.js";
import { parseAddress } from "../../common/model/address.js";
import type { Address } from "../../common/model/address.js";
import { nodeKey } from "../../common/model/node.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";
import type { Random } from "../../common/async/random.js";
import type { HealthCheck, CheckContext } from "../check.js";
import type { Schedule, ScheduledNode, ScheduleStats, ObserverOverload } from "../schedule.js";
import { spreadMs } from "./cadence.js";
import { RecentHistogram } from "./histogram.js";
import { hostOf, isLocalHost, readLocalHosts } from "./local-hosts.js";
import { LossWatch, type RemoteTarget } from "./losses.js";
import { lookOnce } from "./look-once.js";
import type { ProcessWatcher } from "./process-evidence.js";
import { createProcessWatcher } from "./process-watcher.js";
import { ReportBatch } from "./report-batch.js";
import { NO_DOUBT, stepSelfDoubt, type SelfDoubtRules } from "./self-doubt.js";
import { createSelfDoubtSource, type SelfDoubtSource } from "./self-doubt-source.js";
import { Watch, type WatchHost } from "./watch.js";
import { isSameCheck, watchKey } from "./watch-key.js";
import { TimingWheel, wheelEntry } from "./wheel.js";

export type ScheduleOptions = {
  readonly clock: Clock;
  readonly random: Random;
  readonly createCheck: (context: CheckContext) => HealthCheck;
  /** Commands that this process's own configuration allows to `exec` checks. */
  readonly execChecks: Readonly<Record<string, ExecCommandConfig>>;
  /** Modules that it names for `module` checks, with their paths. Left out: none. */
  readonly extensions?: Readonly<Record<string, string>>;
  /** Gets batches; must not throw. */
  readonly onReports: (reports: readonly ObservationReport[]) => void;
  /** null: no evidence of exited processes. Left out: this host's, unless time is virtual. */
  readonly processWatcher?: ProcessWatcher | null;
  /** null: only what the schedule sees itself. Left out: this host's, unless time is virtual. */
  readonly selfDoubtSource?: SelfDoubtSource | null;
  /** From when on signs count against this observer. Default: SELF_DOUBT_DEFAULTS. */
  readonly selfDoubtRules?: SelfDoubtRules;
  /** Lets the event loop read before a timeout is believed. Only tests choose another. */
  readonly afterReads?: (callback: () => void) => void;
};

/** How often the event loop's pulse is taken while anything is watched. Milliseconds. */
const PULSE_MS = 100;
/** A wake-up this late is counted as a stall in the statistics. Milliseconds. */
const STALL_MS = 75;
/** How often an observer asks itself how it is. Milliseconds. */
const SELF_CHECK_MS = 1_000;

/** Runs checks at a fixed cadence and reports what they see. Owns the checks it makes, and `close` ends them. */
export function createSchedule(options: ScheduleOptions): Schedule {
  return new WheelSchedule(options);
}

/** Null for a form of address that only a newer coordinator knows. The checks of that node report the problem. */
function knownAddress(addr: string): Address | null {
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
  readonly #losses = new LossWatch();
  readonly #lateness = new RecentHistogram();
  readonly #loopDelay = new RecentHistogram();
  readonly #processes: ProcessWatcher | null;
  readonly #doubtSource: SelfDoubtSource | null;
  readonly #pulse = wheelEntry(() => this.#onPulse());
  readonly #selfCheck = wheelEntry(() => this.#onSelfCheck());
  #pulseDueMs = 0;
  #doubt: ObserverOverload = NO_DOUBT;
  #runs = 0;
  #stalls = 0;
  #isClosed = false;

  constructor(options: ScheduleOptions) {
    const { clock, random, onReports, afterReads = afterPendingInput } = options;
    const isReal = clock === systemClock;
    this.#options = options;
    this.#clock = clock;
    this.#processes =
      options.processWatcher === undefined && isReal
        ? createProcessWatcher()
        : (options.processWatcher ?? null);
    this.#doubtSource =
      options.selfDoubtSource === undefined && isReal
        ? createSelfDoubtSource()
        : (options.selfDoubtSource ?? null);
    this.#wheel = new TimingWheel(clock, (lateMs) => {
      if (lateMs > STALL_MS) this.#stalls += 1;
    });
    this.#batch = new ReportBatch(this.#wheel, onReports);
    this.#host = {
      clock,
      random,
      wheel: this.#wheel,
      stretch: () => 1 + this.#doubt.level,
      afterReads,
      emit: (key, report, isUrgent, nowMs) => {
        this.#losses.onReport(key, report);
        this.#batch.add(report, isUrgent, nowMs);
      },
      evidence: (addr) =>
        this.#processes?.evidence(addr) ?? { state: "unknown", detail: "process monitoring is off" },
      onAlive: (addr) => this.#processes?.relearn(addr),
      onRun: () => (this.#runs += 1),
      onLateness: (lateMs, nowMs) => this.#lateness.add(lateMs, nowMs),
      onFinished: (watch) => this.#end(watch),
    };
  }

  assign(nodes: readonly ScheduledNode[]): void {
    if (this.#isClosed) return;
    const wanted = new Map(
      nodes.flatMap((node) => node.checks.map((check) => [watchKey(node, check), { node, check }])),
    );
    for (const [key, watch] of this.#watches) {
      const want = wanted.get(key);
      if (want === undefined) {
        if (watch.isAssigned) watch.release();
      } else if (!isSameCheck(watch.target, want.node, want.check)) this.#end(watch);
    }
    const starting = [...wanted.keys()].filter((key) => this.#watches.get(key)?.isAssigned !== true).length;
    for (const [key, { node, check }] of wanted) {
      (this.#watches.get(key) ?? this.#open(key, node, check)).assign(check, spreadMs(starting));
    }
    this.#keepPulse();
    this.#learn(nodes);
  }

  probe(node: ScheduledNode, durationMs: number): void {
    if (this.#isClosed) return;
    for (const check of node.checks) {
      const key = watchKey(node, check);
      const known = this.#watches.get(key);
      (known ?? this.#open(key, node, check)).probe(durationMs);
    }
    this.#keepPulse();
  }

  runOnce(node: ScheduledNode, check: CheckConfig): Promise<Observation> {
    return lookOnce({
      clock: this.#clock,
      afterReads: this.#host.afterReads,
      timeoutMs: check.timeoutMs * this.#host.stretch(),
      openCheck: () => this.#makeCheck(node, check, () => {}),
    });
  }

  latest(): readonly ObservationReport[] {
    return [...this.#watches.values()].flatMap((watch) => (watch.last === null ? [] : [watch.last]));
  }

  selfDoubt(): ObserverOverload {
    return this.#doubt;
  }

  stats(): ScheduleStats {
    const nowMs = this.#clock.monotonicMs();
    return {
      checks: this.#watches.size,
      runs: this.#runs,
      latenessP50Ms: this.#lateness.percentile(0.5, nowMs),
      latenessP99Ms: this.#lateness.percentile(0.99, nowMs),
      stalls: this.#stalls,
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
    this.#doubtSource?.close();
  }

  #open(key: string, node: ScheduledNode, config: CheckConfig): Watch {
    const { epoch, clusterType } = node;
    const target = { node: node.node, epoch, clusterType, config };
    const watch = new Watch(this.#host, target, (onConnectionLost) =>
      this.#makeCheck(node, config, onConnectionLost),
    );
    this.#watches.set(key, watch);
    return watch;
  }

  #end(watch: Watch): void {
    this.#watches.delete(watchKey(watch.target, watch.target.config));
    watch.close();
  }

  #makeCheck(node: ScheduledNode, config: CheckConfig, onConnectionLost: () => void): HealthCheck {
    const address = parseAddress(node.node.addr);
    return this.#options.createCheck({
      node: node.node,
      address,
      reach: address,
      clusterType: node.clusterType,
      config,
      execChecks: this.#options.execChecks,
      extensions: this.#options.extensions ?? {},
      onConnectionLost,
    });
  }

  /** Which nodes stand on this host, and which hosts there are besides. */
  #learn(nodes: readonly ScheduledNode[]): void {
    let local: ReturnType<typeof readLocalHosts> | undefined;
    const remote = new Map<string, RemoteTarget>();
    const addresses = new Set<string>();
    for (const { node, zone } of nodes) {
      const address = knownAddress(node.addr);
      if (address === null) continue;
      const host = hostOf(address);
      addresses.add(node.addr);
      local ??= readLocalHosts();
      if (!isLocalHost(host, local)) remote.set(nodeKey(node), { host, zone: zone ?? null });
    }
    this.#losses.setTargets(remote);
    this.#processes?.watch([...addresses]);
  }

  // How we are ourselves

  #keepPulse(): void {
    if (this.#pulse.tick !== -1 || this.#watches.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    this.#setPulse(nowMs);
    if (this.#selfCheck.tick === -1) this.#wheel.set(this.#selfCheck, nowMs + SELF_CHECK_MS);
  }

  #setPulse(nowMs: number): void {
    this.#wheel.set(this.#pulse, nowMs + PULSE_MS);
    this.#pulseDueMs = this.#wheel.dueMsOf(this.#pulse);
  }

  #onPulse(): void {
    const nowMs = this.#clock.monotonicMs();
    this.#loopDelay.add(nowMs - this.#pulseDueMs, nowMs);
    if (this.#watches.size > 0) this.#setPulse(nowMs);
  }

  #onSelfCheck(): void {
    const nowMs = this.#clock.monotonicMs();
    const signs = this.#doubtSource?.sample() ?? { cpuPressure: -1, canaryMs: null };
    const loopDelayP99Ms = this.#loopDelay.percentile(0.99, nowMs);
    const seen = { ...signs, loopDelayP99Ms, massLoss: this.#losses.massLoss(nowMs) };
    this.#doubt = stepSelfDoubt(this.#doubt, seen, this.#options.selfDoubtRules);
    if (this.#watches.size > 0 || this.#doubt.level > 0)
      this.#wheel.set(this.#selfCheck, nowMs + SELF_CHECK_MS);
  }
}
