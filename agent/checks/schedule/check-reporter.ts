import type { Clock } from "../../../common/async/clock.js";
import type { CheckConfig } from "../../../common/config/checks/index.js";
import { nodeKey, type NodeKey, type NodeRef } from "../../../common/model/node.js";
import type { Observation, ObservationReport } from "../../../common/model/observation.js";
import type { ProcessEvidence } from "./processes/process-watcher.js";
import { extendStreak, NO_STREAK, outcomeClass, type Streak } from "./streak.js";
import { isSuspicious, isUrgent, mayBeExit, patienceMs } from "./watch-rules.js";

export type ReporterHost = {
  readonly clock: Clock;
  emit(key: NodeKey, report: ObservationReport, isUrgent: boolean, nowMs: number): void;
  /** Whether the local process that listens on `addr` still runs. */
  evidence(addr: string): ProcessEvidence;
  /** The check has started to pass, so another process may be listening on `addr`. */
  onAlive(addr: string): void;
};

export interface ReporterOwner {
  readonly config: CheckConfig;
  /** Called when the node's process has exited although the check is not failing yet. */
  startRun(nowMs: number): void;
}

/** A process closes its sockets just before it exits. These are the delays between polls for the exit. */
const EXIT_POLLS_MS = [1, 2, 3, 5, 10, 20, 40, 80] as const;

/** Turns one check's observations into reports: counts consecutive results, and adds evidence of a process exit. */
export class CheckReporter {
  readonly #host: ReporterHost;
  readonly #owner: ReporterOwner;
  readonly #node: NodeRef;
  readonly #nodeKey: NodeKey;
  /** Updated in place, like a watch's cadence. */
  readonly #streak: Streak = { ...NO_STREAK };
  #last: ObservationReport | null = null;
  #exit: ProcessEvidence | null = null;
  #hasReportedOverdue = false;
  #cancelExitPoll: (() => void) | null = null;

  constructor(host: ReporterHost, owner: ReporterOwner, node: NodeRef) {
    this.#host = host;
    this.#owner = owner;
    this.#node = node;
    this.#nodeKey = nodeKey(node);
  }

  get streak(): Streak {
    return this.#streak;
  }

  /** The report of the last finished run. */
  get last(): ObservationReport | null {
    return this.#last;
  }

  report(observation: Observation, nowMs: number): void {
    const { config } = this.#owner;
    const previous = this.#last;
    const outcome = outcomeClass(observation.outcome);
    if (outcome !== null) this.#hasReportedOverdue = false;
    if (outcome === "passing") {
      this.stopExitPolling();
      if (this.#streak.outcome !== "passing") this.#host.onAlive(this.#node.addr);
    }
    Object.assign(this.#streak, extendStreak(this.#streak, observation, nowMs));
    // A refusal shows that still nothing listens, so the socket list need not be read again.
    const isRefused = observation.outcome === "failed" && observation.reason === "refused";
    const knownExit = isRefused && previous?.hasProcessExited === true ? this.#exit : null;
    const evidence = knownExit ?? (mayBeExit(observation) ? this.#host.evidence(this.#node.addr) : null);
    this.#exit = evidence?.state === "exited" ? evidence : null;
    if (evidence?.state === "running" && isSuspicious(this.#streak, config)) this.#pollForExit(0);
    const hasProcessExited = evidence?.state === "exited";
    const reported = hasProcessExited ? withExit(observation, evidence.detail) : observation;
    this.#last = this.#createReport(reported, { hasProcessExited, isDoubt: false }, nowMs);
    const isNewExit = hasProcessExited && previous?.hasProcessExited !== true;
    const isChange = isUrgent(previous?.observation ?? null, observation, this.#streak, config);
    const mayWaitMs = patienceMs(previous?.observation ?? null, observation, this.#streak, config);
    this.#host.emit(
      this.#nodeKey,
      mayWaitMs === 0 ? this.#last : { mayWaitMs, ...this.#last },
      isNewExit || isChange,
      nowMs,
    );
  }

  /** Warns that a response is late, at most once until the next pass or failure. The streak is unchanged. */
  reportOverdue(waitedMs: number, nowMs: number): void {
    if (this.#hasReportedOverdue || this.#streak.outcome === "failing") return;
    this.#hasReportedOverdue = true;
    const detail = `no response for ${Math.round(waitedMs)} ms`;
    const observation = { outcome: "inconclusive", reason: "slow", detail, latencyMs: waitedMs } as const;
    const report = this.#createReport(observation, { hasProcessExited: false, isDoubt: true }, nowMs);
    this.#host.emit(this.#nodeKey, report, true, nowMs);
  }

  /** Returns whether the node's process has exited. If it still runs, starts to poll for its exit. */
  detectExit(): boolean {
    const { state } = this.#host.evidence(this.#node.addr);
    if (state === "running") this.#pollForExit(0);
    return state === "exited";
  }

  stopExitPolling(): void {
    this.#cancelExitPoll?.();
    this.#cancelExitPoll = null;
  }

  #pollForExit(attempt: number): void {
    this.stopExitPolling();
    const waitMs = EXIT_POLLS_MS[attempt];
    if (waitMs === undefined) return;
    this.#cancelExitPoll = this.#host.clock.after(waitMs, () => {
      this.#cancelExitPoll = null;
      const { state, detail } = this.#host.evidence(this.#node.addr);
      if (state === "running") this.#pollForExit(attempt + 1);
      else if (state === "exited") this.#onExited(detail);
    });
  }

  /** Reports the last failure again, with the evidence of the exit. */
  #onExited(detail: string): void {
    const nowMs = this.#host.clock.monotonicMs();
    if (this.#last === null || this.#streak.outcome !== "failing") return this.#owner.startRun(nowMs);
    if (this.#last.hasProcessExited || !mayBeExit(this.#last.observation)) return;
    const observation = withExit(this.#last.observation, detail);
    this.#last = { ...this.#last, observation, hasProcessExited: true, takenAtMs: nowMs };
    this.#host.emit(this.#nodeKey, this.#last, true, nowMs);
  }

  #createReport(
    observation: Observation,
    { hasProcessExited, isDoubt }: { readonly hasProcessExited: boolean; readonly isDoubt: boolean },
    takenAtMs: number,
  ): ObservationReport {
    const { count: consecutive, refusals } = this.#streak;
    const check = this.#owner.config.id;
    return {
      node: this.#node,
      check,
      observation,
      consecutive,
      refusals,
      takenAtMs,
      hasProcessExited,
      isDoubt,
    };
  }
}

/** Appends the evidence of the exit to the detail of a failure. */
function withExit(observation: Observation, detail: string): Observation {
  return observation.outcome === "failed"
    ? { ...observation, detail: `${observation.detail}; ${detail}` }
    : observation;
}
