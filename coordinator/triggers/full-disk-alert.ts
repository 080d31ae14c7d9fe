/** Notifies the receivers when a full disk has stopped all decisions. It bypasses the log, which cannot record a run. */
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Clock } from "../../common/async/clock.js";
import { repeatWithPause } from "../../common/async/repeat.js";
import type { NotifyAction } from "../../common/config/schema/triggers/notify.js";
import { messageOf, tryOr } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { failedOutcome } from "../../common/triggers/actions/action.js";
import type { ActionOutcome } from "../../common/triggers/actions/action.js";
import type { FullDiskReport } from "../../common/triggers/notices/full-disk.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Replica } from "../replica/replica.js";
import type { StateView } from "../state/model.js";
import { stableJson } from "../state/state.js";
import { incidentTriggers } from "../state/triggers/incidents.js";

const POLL_MS = 5_000;
/** How long the fault or its end must last to be reported. Longer than an election. */
const SETTLE_MS = 10_000;
/** The interval of retries, and of the repeats that Alertmanager needs. */
const REPEAT_MS = 30_000;
/** An empty file fits on a full disk. Its name lets a restarted coordinator resolve the alert. */
const MARKER = "full-disk-alert-";

type FullDiskAlertOptions = {
  readonly coordinatorId: string;
  readonly log: {
    readonly leadership: ReplicatedLog["leadership"];
    readonly status: () => Pick<ReturnType<ReplicatedLog["status"]>, "trouble">;
  };
  readonly replica: Pick<Replica, "state">;
  readonly dataDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Default: a real request. */
  readonly send?: typeof sendReport;
};

/** The latest message to one receiver. `nextAtMs` is when to send it again (monotonic), or Infinity if never. */
type AlertDelivery = { readonly receiver: NotifyAction; phase: FullDiskReport["phase"]; nextAtMs: number };

export class FullDiskAlert {
  readonly #options: FullDiskAlertOptions;
  readonly #closing = new AbortController();
  readonly #stopPolling: () => void;
  readonly #deliveries = new Map<string, AlertDelivery>();
  /** When the open alert began, in Unix milliseconds. Null if there is none. */
  #sinceMs: number | null = null;
  #observed: { readonly isFull: boolean; readonly atMs: number };

  constructor(options: FullDiskAlertOptions) {
    this.#options = options;
    this.#observed = { isFull: false, atMs: options.clock.monotonicMs() };
    const marker = tryOr(() => readdirSync(options.dataDir), []).find((name) => name.startsWith(MARKER));
    this.#sinceMs = Number(marker?.slice(MARKER.length)) || null;
    this.#stopPolling = repeatWithPause(options.clock, POLL_MS, () => this.#poll());
  }

  close(): void {
    this.#closing.abort();
    this.#stopPolling();
  }

  async #poll(): Promise<void> {
    const { log, replica, clock, dataDir, coordinatorId: coordinator } = this.#options;
    const { leaderId, isLeader } = log.leadership();
    const isFull =
      log.status().trouble?.kind === "disk-full" && (isLeader || leaderId === null || this.#sinceMs !== null);
    if (isFull !== this.#observed.isFull) this.#observed = { isFull, atMs: clock.monotonicMs() };
    if (clock.monotonicMs() - this.#observed.atMs < SETTLE_MS || (!isFull && this.#sinceMs === null)) return;
    const sinceMs = (this.#sinceMs ??= Math.round(clock.wallMs()));
    const marker = join(dataDir, `${MARKER}${sinceMs}`);
    if (isFull) tryOr(() => writeFileSync(marker, ""), undefined);
    if (isFull || this.#deliveries.size === 0) {
      for (const receiver of dueReceivers(replica.state, Math.max(0, clock.wallMs() - sinceMs))) {
        const key = stableJson(receiver);
        if (!this.#deliveries.has(key))
          this.#deliveries.set(key, { receiver, phase: "full", nextAtMs: -Infinity });
      }
    }
    const report = { phase: isFull ? "full" : "resolved", coordinator, sinceMs } as const;
    const deliveries = [...this.#deliveries.values()];
    await Promise.all(deliveries.map((each) => this.#deliver(each, report)));
    if (isFull || deliveries.some(({ nextAtMs }) => nextAtMs < Infinity)) return;
    tryOr(() => rmSync(marker), undefined);
    this.#deliveries.clear();
    this.#sinceMs = null;
  }

  async #deliver(delivery: AlertDelivery, report: FullDiskReport): Promise<void> {
    const { clock, logger, send = sendReport } = this.#options;
    const { receiver, phase, nextAtMs } = delivery;
    if (phase === report.phase && clock.monotonicMs() < nextAtMs) return;
    const outcome = await send(receiver, report, { clock, signal: this.#closing.signal }).catch(
      (thrown: unknown) => failedOutcome(messageOf(thrown)),
    );
    if (!outcome.isSuccess)
      logger.warn("trigger.disk_alert_failed", { via: receiver.via, error: outcome.error });
    const isSettled = outcome.isSuccess || outcome.isPartial === true || outcome.retryAfterMs === null;
    const expires = receiver.via === "alertmanager" && report.phase === "full";
    delivery.phase = report.phase;
    delivery.nextAtMs = isSettled && !expires ? Infinity : clock.monotonicMs() + REPEAT_MS;
  }
}

/** The receivers of all clusters. No acknowledgement can be committed, so each escalation happens at its time. */
function dueReceivers(state: StateView, openMs: number): readonly NotifyAction[] {
  return Object.keys(state.config.value.clusters)
    .flatMap((cluster) => incidentTriggers(state, cluster))
    .filter(({ escalateAfterMs = 0 }) => escalateAfterMs <= openMs)
    .flatMap(({ actions }) => actions.filter((action) => action.type === "notify"));
}

async function sendReport(
  receiver: NotifyAction,
  disk: FullDiskReport,
  context: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<ActionOutcome> {
  const { runAction } = await import("../../common/triggers/run-action.js");
  const unused = {
    run: "",
    trigger: "",
    attempt: 1,
    cluster: "",
    index: 0,
    activeAddrs: [],
    allAddrs: [],
    node: null,
  };
  const input = JSON.stringify({ ...unused, type: "disk", atMs: Math.round(context.clock.wallMs()), disk });
  return runAction(receiver, { ...context, key: `disk_${disk.sinceMs}_${disk.phase}`, env: {}, input });
}
