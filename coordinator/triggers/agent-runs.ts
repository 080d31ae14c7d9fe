import type { Clock } from "../../common/async/clock.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { NOTHING_DONE } from "../../triggers/actions/action.js";
import type { ActionOutcome } from "../../triggers/actions/action.js";
import { compareStarts } from "../../triggers/order.js";
import type { RunEnd, RunStart } from "../../triggers/order.js";
import type { Replica } from "../replica/replica.js";
import type { AgentSession, Fleet } from "../fleet/fleet.js";
import { mayAccessCluster } from "../fleet/declaration-rules.js";
import type { RunRecord } from "../state/model.js";
import { runHostName, openRuns, runSlotOf } from "../state/triggers/run-records.js";
import { eventJson, eventVariables } from "./environment.js";
import { endOf, triggerOf } from "./run-end.js";

/** Between two attempts to record that a run begins, or how it ended. Milliseconds. */
const AGAIN_MS = 500;

type AgentRunsOptions = {
  readonly replica: Replica;
  readonly isLeader: () => boolean;
  readonly fleet: Pick<Fleet, "sessions" | "run" | "listen">;
  /** Its wall clock is the leader's. */
  readonly clock: Clock;
  readonly logger: Logger;
  /** As with runs on coordinators. */
  readonly owner: string;
  readonly headline?: (afterIndex: number) => string;
};

/**
 * Has agents execute the runs that are theirs, while this coordinator leads. A run is committed as started before its agent
 * hears of it, and the agent begins each start once, however often it is told. So whatever is not known to have ended is
 * told again: by a new leader, and on each new stream. Runs of agents that are away wait.
 */
export class AgentRuns {
  readonly #options: AgentRunsOptions;
  /** What was said on the streams that there are now. Key: run; value: the entry that began it. */
  readonly #told = new Map<string, number>();
  /** Runs that an entry is proposed for. */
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
        onStream: (agentId) => this.#tellAgain(agentId),
        onRunEnded: (agentId, end) => this.#ended(agentId, end),
      }),
    ];
  }

  /** Looks for what is to be done; also after gaining leadership. */
  wake(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = null;
    if (this.#isClosed) return;
    const { replica, isLeader, fleet, clock } = this.#options;
    if (!isLeader()) {
      this.#told.clear();
      return;
    }
    let sessions: ReadonlyMap<string, AgentSession> | null = null;
    let nextAtMs = Infinity;
    const nowMs = clock.wallMs();
    const busy = new Set<string>();
    for (const run of openRuns(replica.state.runs)) {
      if (run.host?.kind !== "agent" || (run.outcome !== "pending" && run.outcome !== "started")) continue;
      const place = runSlotOf(run);
      if (busy.has(place)) continue;
      busy.add(place);
      if (this.#proposing.has(run.id)) continue;
      if (run.outcome === "started" && this.#told.get(run.id) === run.startIndex) continue;
      if (run.outcome === "pending" && run.notBeforeMs > nowMs) {
        nextAtMs = Math.min(nextAtMs, run.notBeforeMs);
        continue;
      }
      sessions ??= new Map(fleet.sessions().map((session) => [session.id, session]));
      const session = sessions.get(run.host.id);
      if (session?.isConnected !== true) continue;
      if (run.outcome === "started") this.#tell(run, session);
      else void this.#start(run);
    }
    if (nextAtMs < Infinity) this.#wakeIn(nextAtMs - nowMs);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelTimer?.();
    for (const unsubscribe of this.#subscriptions) unsubscribe();
  }

  async #start(run: RunRecord): Promise<void> {
    await this.#propose(run, { type: "startRun", runId: run.id });
  }

  #tell(run: RunRecord, session: AgentSession): void {
    const { replica, fleet, headline } = this.#options;
    const runOn = triggerOf(replica, run)?.runOn;
    const commands = runOn?.kind === "agents" ? runOn.commands.map(({ name }) => name) : [];
    const error = obstacleTo(run, session, commands);
    if (error !== null) {
      void this.#finish(run, { ...NOTHING_DONE, isSuccess: false, error });
      return;
    }
    const isTold = fleet.run(session.id, {
      start: startOf(run),
      commands,
      // The headline is about all clusters.
      env: eventVariables(run, session.clusters === undefined ? headline?.(run.event.index) : ""),
      input: eventJson(run),
    });
    if (isTold && run.startIndex !== undefined) this.#told.set(run.id, run.startIndex);
  }

  #tellAgain(agentId: string): void {
    const { runs } = this.#options.replica.state;
    for (const id of this.#told.keys()) {
      const host = runs.get(id)?.host;
      if (host === undefined || host.id === agentId) this.#told.delete(id);
    }
    this.wake();
  }

  #ended(agentId: string, { start, outcome }: RunEnd): void {
    const { replica, isLeader } = this.#options;
    if (!isLeader()) return;
    const place = `${start.trigger} ${runHostName({ kind: "agent", id: agentId })}`;
    const run = [...openRuns(replica.state.runs)].find(
      (each) => each.outcome === "started" && runSlotOf(each) === place,
    );
    if (run === undefined || this.#proposing.has(run.id)) return;
    if (compareStarts(startOf(run), start) === 0) void this.#finish(run, outcome);
    // It was busy with one that had been given up, and took no other.
    else this.#tellAgain(agentId);
  }

  async #finish(run: RunRecord, outcome: ActionOutcome): Promise<void> {
    const { replica, clock, logger } = this.#options;
    const end = endOf(run, triggerOf(replica, run), outcome, clock.wallMs());
    if (!(await this.#propose(run, end))) return;
    const { id, cluster, trigger, host } = run;
    this.#told.delete(id);
    const { isSuccess, error, exitCode } = outcome;
    const what = { run: id, cluster, trigger, agent: host?.id, is_success: isSuccess };
    logger.info("trigger.run_finished", { ...what, exit_code: exitCode, error });
  }

  /** One at a time for each run. What cannot be recorded now is asked for again. Never rejects. */
  async #propose(run: RunRecord, command: Parameters<Replica["propose"]>[0]): Promise<boolean> {
    const { replica, owner, logger } = this.#options;
    this.#proposing.add(run.id);
    try {
      const { result } = await replica.propose(command, owner);
      return result.isAccepted;
    } catch (thrown) {
      logger.info("trigger.run_not_recorded", { run: run.id, error: messageOf(thrown) });
      this.#told.delete(run.id);
      this.#wakeIn(AGAIN_MS);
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

/** Why an agent is not told of a run; null: it is. */
function obstacleTo(
  { cluster }: RunRecord,
  session: AgentSession,
  commands: readonly string[],
): string | null {
  // Its labels are its own word, and an event tells where the nodes are.
  if (!mayAccessCluster(session, cluster))
    return `The certificate of agent "${session.id}" does not cover cluster "${cluster}": issue one that does, or exclude the agent with the labels in run_on`;
  // Older agents would not even answer.
  const unknown = commands.find((name) => session.commands?.includes(name) !== true);
  if (unknown === undefined) return null;
  return `Agent "${session.id}" has no command "${unknown}": add it to agent.commands in the agent's configuration file`;
}

function startOf(run: RunRecord): RunStart {
  const { cluster, trigger } = run;
  return {
    trigger: runSlotOf({ cluster, trigger }),
    atMs: Math.trunc(run.startedAtMs ?? 0),
    index: run.startIndex ?? 0,
  };
}
