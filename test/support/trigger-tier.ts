import type { ClusterConfig } from "../../common/config/schema/cluster.js";
import type { NotifyAction } from "../../common/config/schema/triggers/notify.js";
import { EMPTY_OUTCOME } from "../../common/triggers/actions/action.js";
import type { ActionOutcome } from "../../common/triggers/actions/action.js";
import { bodiesFor } from "../../common/triggers/notices/bodies.js";
import { noticeOf } from "../../common/triggers/notices/notice.js";
import type { RunRecord } from "../../coordinator/state/model.js";
import { actionsOf, triggerOf } from "../../coordinator/state/triggers/run-config.js";
import { openRuns, slotOf } from "../../coordinator/state/triggers/run-records.js";
import { eventJson } from "../../coordinator/triggers/environment.js";
import { finishCommandOf } from "../../coordinator/triggers/run-attempts.js";
import { IncidentTier } from "./incident-tier.js";

export function pagerOf(key: string): NotifyAction {
  return {
    type: "notify",
    via: "pagerduty",
    url: "http://127.0.0.1:1/",
    routing_key: key,
    timeoutMs: 10_000,
    retries: 20,
  };
}

/** Executes runs with the outcomes that a test chooses, and models what PagerDuty and a trigger's target then hold. */
export class TriggerTier extends IncidentTier {
  readonly attempts: RunRecord[] = [];
  readonly delivered: RunRecord["event"][] = [];
  /** The open alerts, as routing key and deduplication key. */
  readonly pages = new Set<string>();

  configure(...clusters: readonly ClusterConfig[]): void {
    const config = { clusters: Object.fromEntries(clusters.map((each) => [each.name, each])), balancers: {} };
    this.propose({ type: "applyConfig", config, yaml: "", source: "api", fileHash: "", ifRevision: null });
  }

  connect(id: string): void {
    const agent = {
      id,
      bootId: "b",
      host: id,
      zone: "",
      labels: {},
      version: "1",
      proxies: [],
      commands: ["write"],
    };
    this.propose({ type: "agentFound", agent });
  }

  /** Advances the clock. Each second, the first run of each queue is attempted if it is due. */
  work(spanMs: number, outcome: ActionOutcome = EMPTY_OUTCOME): void {
    for (let passedMs = 0; passedMs < spanMs; passedMs += 1_000) {
      this.wait(1_000);
      const open = [...openRuns(this.machine.view.runs)].reverse();
      for (const run of new Map(open.map((each) => [`${slotOf(each)} ${each.action}`, each])).values())
        if (run.outcome === "pending" && run.notBeforeMs <= this.atMs) this.start(run).end(outcome);
    }
  }

  /** Starts a run, by default the oldest open one. It takes effect when it ends with a success. */
  start(pending = [...openRuns(this.machine.view.runs)][0]) {
    const state = this.machine.view;
    this.propose({ type: "startRun", runId: pending?.id ?? "" });
    const run = state.runs.get(pending?.id ?? "");
    if (run === undefined) throw new Error("No run is open");
    const trigger = triggerOf({ state }, run);
    this.attempts.push(run);
    const end = (outcome: ActionOutcome, more: { readonly isLost?: true } = {}): void => {
      if (outcome.isSuccess) this.delivered.push(run.event);
      for (const action of outcome.isSuccess ? actionsOf(run, trigger) : [])
        if (action.type === "notify" && action.via === "pagerduty") this.#page(action.routing_key ?? "", run);
      this.propose({ ...finishCommandOf(run, triggerOf({ state }, run), outcome, this.atMs), ...more });
    };
    return { end };
  }

  #page(key: string, run: RunRecord): void {
    const input = eventJson(run);
    for (const body of bodiesFor("pagerduty", key, noticeOf(input), input) as Record<string, string>[]) {
      if (body["event_action"] === "trigger") this.pages.add(`${key} ${body["dedup_key"]}`);
      if (body["event_action"] === "resolve") this.pages.delete(`${key} ${body["dedup_key"]}`);
    }
  }
}
