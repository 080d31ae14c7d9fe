/** An observer that probes services like the real scheduler: a jittered interval, and fast retries after a failure. */
import type { Random } from "../../../common/async/random.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef } from "../../../common/model/node.js";
import type { Observation, ObservationReport } from "../../../common/model/observation.js";
import { BAD_STATUS, PASSED, REFUSED, TIMED_OUT, aReport } from "../../support/decision-fixtures.js";
import type { EventQueue } from "./timeline.js";

export type SimulatedService = {
  readonly node: NodeRef;
  /** A `late` service responds after up to three seconds. */
  mode: "answers" | "late" | "errors" | "hangs" | "dead";
  /** A supervisor reports the exit of the process to the local agent. */
  readonly isSupervised: boolean;
  /** When `mode` last changed. */
  changedAtMs: number;
};

export type SimulatedObserverOptions = {
  readonly timeline: EventQueue;
  readonly random: Random;
  /** The probability that a check of a live service times out. */
  readonly lossRate: () => number;
  /** The observer's overload level. It stretches timeouts, and the interval between checks of passing services. */
  readonly doubtLevel: () => number;
  /** Whether the observer is partitioned, so that all its checks time out. */
  readonly isCutOff: () => boolean;
  /** The network delay of a report. */
  readonly delayMs: () => number;
  readonly deliver: (reports: readonly ObservationReport[]) => void;
};

const EVERY_MS = 1_000;
const TIMEOUT_MS = 1_000;
const LATE_MAX_MS = 3_000;
const FAST_RETRY_MS = 250;
const REFUSED_RETRY_MS = 105;

type Watch = {
  readonly service: SimulatedService;
  isAssigned: boolean;
  probedUntilMs: number;
  isPassing: boolean;
  consecutive: number;
  refusals: number;
  refusedAtMs: number;
  /** The number of the latest scheduled check. Timers with an older number do nothing. 0 if none is scheduled. */
  plan: number;
};

export class SimulatedObserver {
  readonly #options: SimulatedObserverOptions;
  readonly #watches = new Map<string, Watch>();
  #isStopped = false;

  constructor(options: SimulatedObserverOptions) {
    this.#options = options;
  }

  assign(services: readonly SimulatedService[]): void {
    const wanted = new Set(services.map((service) => nodeKey(service.node)));
    for (const [key, watch] of this.#watches) watch.isAssigned = wanted.has(key);
    for (const service of services) {
      const watch = this.#watchOf(service);
      watch.isAssigned = true;
      if (watch.plan === 0) this.#scheduleCheck(watch, this.#options.random() * EVERY_MS);
    }
  }

  probe(service: SimulatedService, durationMs: number): void {
    const watch = this.#watchOf(service);
    watch.probedUntilMs = this.#options.timeline.nowMs + durationMs;
    this.#scheduleCheck(watch, 1);
  }

  /** Checks the service immediately, because its connection broke. */
  connectionLost(service: SimulatedService, hasExited: boolean): void {
    const watch = this.#watches.get(nodeKey(service.node));
    if (watch === undefined || watch.plan === 0) return;
    const delayMs = 1 + this.#options.random() * 4;
    this.#scheduleCheck(watch, delayMs, hasExited);
  }

  stop(): void {
    this.#isStopped = true;
  }

  #watchOf(service: SimulatedService): Watch {
    const key = nodeKey(service.node);
    const known = this.#watches.get(key);
    if (known !== undefined) return known;
    const watch: Watch = {
      service,
      isAssigned: false,
      probedUntilMs: 0,
      isPassing: false,
      consecutive: 0,
      refusals: 0,
      refusedAtMs: Number.NEGATIVE_INFINITY,
      plan: 0,
    };
    this.#watches.set(key, watch);
    return watch;
  }

  #scheduleCheck(watch: Watch, delayMs: number, hasExited = false): void {
    const plan = (watch.plan += 1);
    this.#options.timeline.in(delayMs, () => {
      if (this.#isStopped || watch.plan !== plan) return;
      this.#check(watch, plan, hasExited);
    });
  }

  #check(watch: Watch, plan: number, hasExited: boolean): void {
    const { timeline, random } = this.#options;
    const isWanted = watch.isAssigned || watch.probedUntilMs > timeline.nowMs;
    if (!isWanted) {
      watch.plan = 0;
      return;
    }
    const startedAtMs = timeline.nowMs;
    const stretch = 1 + this.#options.doubtLevel();
    const timeoutMs = TIMEOUT_MS * stretch;
    const responseMs = random() * (watch.service.mode === "late" ? LATE_MAX_MS : 3);
    const outcome = responseMs > timeoutMs ? TIMED_OUT : this.#observe(watch);
    const durationMs = outcome === TIMED_OUT ? timeoutMs : responseMs;
    timeline.in(durationMs, () => {
      if (!this.#isStopped) this.#report(watch, outcome, hasExited && outcome === REFUSED);
    });
    const isMissed = outcome !== PASSED;
    const isRefused = outcome === REFUSED && watch.refusals < 2;
    const isQuick = (isMissed && watch.consecutive < 4) || watch.probedUntilMs > startedAtMs;
    const everyMs = EVERY_MS * (isMissed || watch.consecutive < 2 ? 1 : stretch);
    const nextMs = isRefused
      ? REFUSED_RETRY_MS
      : isQuick
        ? FAST_RETRY_MS * stretch
        : everyMs * (0.9 + 0.2 * random());
    if (watch.plan === plan) this.#scheduleCheck(watch, nextMs);
  }

  #observe(watch: Watch): Observation {
    if (this.#options.isCutOff()) return TIMED_OUT;
    if (watch.service.mode === "hangs") return TIMED_OUT;
    if (watch.service.mode === "dead") return REFUSED;
    if (watch.service.mode === "errors") return BAD_STATUS;
    return this.#options.random() < this.#options.lossRate() ? TIMED_OUT : PASSED;
  }

  #report(watch: Watch, observation: Observation, hasProcessExited: boolean): void {
    const { timeline } = this.#options;
    const isPassing = observation === PASSED;
    watch.consecutive = watch.isPassing === isPassing ? watch.consecutive + 1 : 1;
    watch.isPassing = isPassing;
    if (observation !== REFUSED) watch.refusals = 0;
    else if (timeline.nowMs - watch.refusedAtMs >= 100 || watch.refusals === 0) {
      watch.refusals += 1;
      watch.refusedAtMs = timeline.nowMs;
    }
    const { consecutive, refusals } = watch;
    const report = aReport(watch.service.node, observation, timeline.nowMs, {
      consecutive,
      refusals,
      hasProcessExited,
    });
    timeline.in(this.#options.delayMs(), () => {
      if (!this.#isStopped) this.#options.deliver([report]);
    });
  }
}
