import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { failedOutcome } from "../../common/triggers/actions/action.js";
import type { ActionOutcome } from "../../common/triggers/actions/action.js";
import { compareStarts } from "../../common/triggers/order.js";
import type { RunEnd, RunStart } from "../../common/triggers/order.js";
import type { Replica } from "../replica/replica.js";
import type { AgentSession, Fleet } from "../fleet/fleet.js";
import { mayAccessCluster } from "../fleet/fleet.js";
import type { RunRecord } from "../state/model.js";
import { triggerOf } from "../state/triggers/run-config.js";
import { runHostName, openRuns, slotOf } from "../state/triggers/run-records.js";
import { eventJson, eventVariables } from "./environment.js";
import { finishCommandOf, runLogFields } from "./run-attempts.js";

/** The delay before another attempt to commit a run's start or result. */
const PROPOSE_RETRY_MS = 500;

type AgentRunsOptions = {
  readonly replica: Replica;
  readonly isLeader: () => boolean;
  readonly fleet: Pick<Fleet, "sessions" | "run" | "listen">;
  /** The leader's clock, which decides when a run is due. */
  readonly clock: Clock;
  readonly logger: Logger;
  /** Identifies this coordinator process. Runs are started under this name. */
  readonly owner: string;
  readonly headline?: (afterIndex: number) => string;
};

/**
 * Dispatches runs to agents while this coordinator is the leader. A run is committed as started before it is sent, and
 * the agent deduplicates starts. So every unfinished run can safely be sent again, by a new leader and on each new
 * stream. Runs for disconnected agents wait.
 */
export class AgentRunDispatcher {
  readonly #options: AgentRunsOptions;
  /** The runs that were sent on the current streams. Key: run ID. Value: the attempt's `startIndex`. */
  readonly #sent = new Map<string, number>();
  /** The IDs of runs with a proposal in flight. */
  readonly #proposing = new Set<string>();
  readonly #subscriptions: readonly (() => void)[];
  #isClosed = false;
  #cancelTimer: (() => void) | null = null;

  constructor(options: AgentRunsOptions) {
    this.#options = options;
    const { replica, fleet } = options;
    this.#subscriptions = [
      replica.onApplied(({ command }) => {
        if (command !== null) this.wake();
      }),
      replica.onReplaced(() => this.wake()),
      fleet.listen({
        onStream: (agentId) => this.#resendTo(agentId),
        onRunEnded: (agentId, end) => this.#onRunEnded(agentId, end),
      }),
    ];
  }

  /** Starts and sends the runs that are due. Also call it after becoming the leader. */
  wake(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    if (this.#isClosed) return;
    const { replica, isLeader, fleet, clock } = this.#options;
    if (!isLeader()) return this.#sent.clear();
    let sessions: ReadonlyMap<string, AgentSession> | null = null;
    let nextAtMs = Infinity;
    const nowMs = clock.wallMs();
    const busySlots = new Set<string>();
    for (const run of openRuns(replica.state.runs)) {
      if (run.host?.kind !== "agent") continue;
      const slot = slotOf(run);
      if (busySlots.has(slot)) continue;
      busySlots.add(slot);
      if (this.#proposing.has(run.id)) continue;
      if (run.outcome === "started" && this.#sent.get(run.id) === run.startIndex) continue;
      if (run.outcome === "pending" && run.notBeforeMs > nowMs) {
        nextAtMs = Math.min(nextAtMs, run.notBeforeMs);
        continue;
      }
      sessions ??= new Map(fleet.sessions().map((session) => [session.id, session]));
      const session = sessions.get(run.host.id);
      if (session?.isConnected !== true) continue;
      if (run.outcome === "started") this.#send(run, session);
      else void this.#propose(run, { type: "startRun", runId: run.id });
    }
    if (nextAtMs < Infinity) this.#wakeIn(nextAtMs - nowMs);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer?.();
    for (const unsubscribe of this.#subscriptions) unsubscribe();
  }

  #send(run: RunRecord, session: AgentSession): void {
    const { replica, fleet, headline } = this.#options;
    const runOn = triggerOf(replica, run)?.runOn;
    const commands = runOn?.kind === "agents" ? runOn.commands.map(({ name }) => name) : [];
    const error = dispatchError(run, session, commands);
    if (error !== null) return void this.#finish(run, { ...failedOutcome(error), retryAfterMs: null });
    const isSent = fleet.run(session.id, {
      start: startOf(run),
      commands,
      // The headline covers all clusters, so an agent that is restricted to some clusters does not get it.
      env: eventVariables(run, session.clusters === undefined ? headline?.(run.event.index) : ""),
      input: eventJson(run),
    });
    if (isSent && run.startIndex !== undefined) this.#sent.set(run.id, run.startIndex);
  }

  #resendTo(agentId: string): void {
    const { runs } = this.#options.replica.state;
    for (const id of this.#sent.keys()) {
      const host = runs.get(id)?.host;
      if (host === undefined || host.id === agentId) this.#sent.delete(id);
    }
    this.wake();
  }

  #onRunEnded(agentId: string, { start, outcome }: RunEnd): void {
    const { replica, isLeader } = this.#options;
    if (!isLeader()) return;
    const slot = `${start.trigger} ${runHostName({ kind: "agent", id: agentId })}`;
    const run = [...openRuns(replica.state.runs)].find(
      (each) => each.outcome === "started" && slotOf(each) === slot,
    );
    if (run === undefined || this.#proposing.has(run.id)) return;
    if (compareStarts(startOf(run), start) === 0) void this.#finish(run, outcome);
    // The result is from an abandoned attempt. The agent ignored the current one while it was busy.
    else this.#resendTo(agentId);
  }

  async #finish(run: RunRecord, outcome: ActionOutcome): Promise<void> {
    const { replica, clock, logger } = this.#options;
    const end = finishCommandOf(run, triggerOf(replica, run), outcome, clock.wallMs());
    if (!(await this.#propose(run, end))) return;
    this.#sent.delete(run.id);
    logger.info("trigger.run_finished", { ...runLogFields(run, outcome), agent: run.host?.id });
  }

  /** Returns whether the command was accepted, and schedules a retry if the proposal fails. Never rejects. */
  async #propose(run: RunRecord, command: Parameters<Replica["propose"]>[0]): Promise<boolean> {
    const { replica, owner, logger } = this.#options;
    this.#proposing.add(run.id);
    try {
      const { result } = await replica.propose(command, owner);
      return result.isAccepted;
    } catch (thrown) {
      logger.info("trigger.run_not_recorded", { run: run.id, error: messageOf(thrown) });
      this.#sent.delete(run.id);
      this.#wakeIn(PROPOSE_RETRY_MS);
      return false;
    } finally {
      this.#proposing.delete(run.id);
      if (this.#cancelTimer === null) this.wake();
    }
  }

  #wakeIn(durationMs: number): void {
    this.#cancelTimer?.();
    this.#cancelTimer = this.#isClosed
      ? null
      : this.#options.clock.after(Math.max(1, durationMs), () => this.wake());
  }
}

/** Why the run cannot be sent to the agent. Null if it can. */
function dispatchError(
  { cluster }: RunRecord,
  session: AgentSession,
  commands: readonly string[],
): string | null {
  // An agent chooses its own labels, so they grant no access to an event, which contains node addresses.
  if (!mayAccessCluster(session, cluster))
    return `The certificate of agent "${session.id}" does not cover cluster "${cluster}": issue one that does, or exclude the agent with the labels in run_on`;
  // Checked here, because older agents do not respond to a request for an unknown command.
  const unknown = commands.find((name) => session.commands?.includes(name) !== true);
  if (unknown === undefined) return null;
  return `Agent "${session.id}" has no command "${unknown}": add it to agent.commands in the agent's configuration file`;
}

function startOf(run: RunRecord): RunStart {
  const { cluster, trigger } = run;
  return {
    trigger: slotOf({ cluster, trigger }),
    atMs: Math.trunc(run.startedAtMs ?? 0),
    index: run.startIndex ?? 0,
  };
}
