import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import { groupBy } from "../../common/group-by.js";
import type { Logger } from "../../common/logging/logger.js";
import type { Replica } from "../replica/replica.js";
import { stableJson } from "../state/state.js";
import { openIncidents } from "../state/triggers/incidents.js";
import { dueAlerts } from "./due-alerts.js";
import type { DueAlert } from "./due-alerts.js";

/** A tenth of the time for which an alert is valid, so that it survives failed requests and an election. Milliseconds. */
const RESEND_EVERY_MS = 30_000;

export type AlertResenderOptions = {
  readonly replica: Pick<Replica, "state" | "readBarrier">;
  readonly isLeader: () => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
};

export type ResendFailure = {
  readonly cluster: string;
  readonly trigger: string;
  readonly error: string;
  /** When the failures began, in Unix milliseconds. */
  readonly sinceMs: number;
};

type Batch = readonly [DueAlert, ...DueAlert[]];

/**
 * Repeats alerts while this coordinator is the leader, because Alertmanager keeps them only in memory. A trigger run
 * sends each change; the repeats write nothing to the log.
 */
export class AlertResender {
  readonly #options: AlertResenderOptions;
  readonly #closing = new AbortController();
  /** The requests in flight. This map and `#failures` are keyed by the receiver's configuration. */
  readonly #sending = new Map<string, Promise<void>>();
  readonly #failures = new Map<string, ResendFailure>();
  #cancelTimer: (() => void) | null = null;
  #wasLeader = false;

  constructor(options: AlertResenderOptions) {
    this.#options = options;
    void this.resend();
  }

  /** The receivers whose last resend failed, and for which this coordinator still has alerts to resend. */
  failures(): readonly ResendFailure[] {
    if (this.#failures.size === 0) return [];
    return [...this.#batches()].flatMap(([key, [{ cluster, trigger }]]) => {
      const failure = this.#failures.get(key);
      return failure === undefined ? [] : { ...failure, cluster, trigger };
    });
  }

  /** Resends now and restarts the interval. Call it when leadership changes. Never rejects. */
  async resend(): Promise<void> {
    const { replica, clock, logger, isLeader } = this.#options;
    if (this.#closing.signal.aborted) return;
    this.#cancelTimer?.();
    this.#cancelTimer = clock.after(RESEND_EVERY_MS, () => void this.resend());
    const isNewLeader = isLeader() && !this.#wasLeader;
    this.#wasLeader = isLeader();
    const hasAlerts = this.#batches().size > 0;
    try {
      // With stale state, a new leader would miss alerts, and a deposed one would fire alerts that are resolved.
      if (isNewLeader || hasAlerts) await replica.readBarrier();
    } catch (thrown) {
      if (hasAlerts) logger.warn("trigger.resend_skipped", { error: messageOf(thrown) });
      return;
    }
    const batches = this.#batches();
    for (const key of this.#failures.keys()) if (!batches.has(key)) this.#failures.delete(key);
    // A receiver that hangs delays no other receiver.
    for (const [key, batch] of batches) {
      if (this.#sending.has(key)) continue;
      this.#sending.set(
        key,
        this.#send(key, batch).finally(() => this.#sending.delete(key)),
      );
    }
    await Promise.all(this.#sending.values());
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#cancelTimer?.();
    await Promise.all(this.#sending.values());
  }

  /** The alerts to resend, grouped by receiver, so that clusters with the same receiver share its requests. */
  #batches(): ReadonlyMap<string, Batch> {
    const { replica, clock, isLeader } = this.#options;
    if (!isLeader() || this.#closing.signal.aborted) return new Map();
    return groupBy(dueAlerts(replica.state, clock.wallMs()), ({ action }) => stableJson(action));
  }

  async #send(key: string, batch: Batch): Promise<void> {
    const { replica, clock, logger } = this.#options;
    const open = openIncidents(replica.state);
    const conditions = [...replica.state.conditions.keys()];
    const error = await this.#post(batch);
    if (this.#closing.signal.aborted) return;
    const { cluster, trigger } = batch[0];
    const before = this.#failures.get(key);
    if (error !== "") {
      if (error !== before?.error) logger.warn("trigger.resend_failed", { cluster, trigger, error });
      this.#failures.set(key, { cluster, trigger, error, sinceMs: before?.sinceMs ?? clock.wallMs() });
    } else if (this.#failures.delete(key)) logger.info("trigger.resend_recovered", { cluster, trigger });
    // Our firing alert may have arrived after the resolution that a run sent in the meantime.
    const isOutdated =
      open.some(({ id }) => replica.state.incidents.get(id)?.closedAtMs !== null) ||
      conditions.some((each) => !replica.state.conditions.has(each));
    const current = isOutdated ? this.#batches().get(key) : undefined;
    if (current !== undefined) await this.#send(key, current);
  }

  /** Posts a batch to its Alertmanager. Resolves to the error, or to an empty string on success. */
  async #post(batch: Batch): Promise<string> {
    try {
      const { postAlerts } = await import("../../common/triggers/actions/alertmanager.js");
      const alerts = batch.map(({ alert }) => alert);
      const context = { clock: this.#options.clock, signal: this.#closing.signal };
      return (await postAlerts(batch[0].action, alerts, context)).error;
    } catch (thrown) {
      return messageOf(thrown);
    }
  }
}
