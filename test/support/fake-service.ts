import type { HealthCheck, CheckContext } from "../../agent/checks/check.js";
import type { Clock } from "../../common/async/clock.js";
import type { CheckConfig } from "../../common/config/checks/index.js";
import type { ScheduledNode } from "../../common/model/assignment.js";
import type { Observation, CheckReason } from "../../common/model/observation.js";

/**
 * How the service responds. `silent` holds requests until `resume()`, like a stopped process. `lost` holds them until
 * `answerLost()`. A `Reason` fails the check with that reason.
 */
export type FakeMode = "passing" | "silent" | "lost" | CheckReason;

/** A simulated service on a virtual clock, with a factory for its health checks. */
export class FakeService {
  mode: FakeMode = "passing";
  latencyMs = 1;
  /** The start time of each check run. */
  readonly startedMs: number[] = [];
  readonly contexts: CheckContext[] = [];
  closed = 0;
  aborted = 0;
  outstanding = 0;
  mostOutstanding = 0;
  /** While set, `createCheck` throws this error. */
  broken: Error | null = null;
  readonly #clock: Clock;
  readonly #waiting = new Set<() => void>();
  readonly #lost = new Set<() => void>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  readonly createCheck = (context: CheckContext): HealthCheck => {
    if (this.broken !== null) throw this.broken;
    this.contexts.push(context);
    return { run: (signal) => this.#run(signal), close: () => (this.closed += 1) };
  };

  /** Simulates SIGCONT: responds to all requests that were held in `silent` mode. */
  resume(): void {
    this.mode = "passing";
    for (const respond of [...this.#waiting]) respond();
  }

  /** Responds to all requests that were held in `lost` mode. */
  answerLost(): void {
    for (const respond of [...this.#lost]) respond();
  }

  #run(signal: AbortSignal): Promise<Observation> {
    const startedMs = this.#clock.monotonicMs();
    this.startedMs.push(startedMs);
    this.outstanding += 1;
    this.mostOutstanding = Math.max(this.mostOutstanding, this.outstanding);
    const mode = this.mode;
    return new Promise((resolve) => {
      let isFinished = false;
      const finish = (observation: Observation): void => {
        if (isFinished) return;
        isFinished = true;
        this.#waiting.delete(respond);
        this.#lost.delete(respond);
        this.outstanding -= 1;
        signal.removeEventListener("abort", onAbort);
        resolve(observation);
      };
      const respond = (): void =>
        finish({ outcome: "passed", latencyMs: this.#clock.monotonicMs() - startedMs });
      const onAbort = (): void => {
        this.aborted += 1;
        finish({ outcome: "failed", reason: "closed", detail: "given up", latencyMs: 0 });
      };
      signal.addEventListener("abort", onAbort);
      if (mode === "passing") this.#clock.after(this.latencyMs, respond);
      else if (mode === "silent") this.#waiting.add(respond);
      else if (mode === "lost") this.#lost.add(respond);
      else {
        this.#clock.after(this.latencyMs, () => {
          finish({ outcome: "failed", reason: mode, detail: mode, latencyMs: this.latencyMs });
        });
      }
    });
  }
}

export function fakeCheckConfig(overrides: Partial<CheckConfig> = {}): CheckConfig {
  return {
    id: "basic",
    type: "basic",
    options: {},
    everyMs: 1_000,
    timeoutMs: 1_000,
    fall: 3,
    rise: 2,
    ...overrides,
  };
}

export function fakeNode(addr = "10.0.0.1:6379", overrides: Partial<ScheduledNode> = {}): ScheduledNode {
  const node = { cluster: "cache", addr };
  return { node, epoch: 1, clusterType: "redis", checks: [fakeCheckConfig()], ...overrides };
}
