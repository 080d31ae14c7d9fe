import { watch } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../common/async/clock.js";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import { isRunning } from "../../common/process/processes.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { PROCESS_CHECK } from "../../common/model/assignment.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { tagsField } from "../../common/model/tags.js";
import { processReport } from "./process-report.js";
import type { ServerNote } from "./server-notes.js";
import { ServerNotes } from "./server-notes.js";
import { IdleClock } from "../../common/async/idle-clock.js";
import { pollPause } from "../../common/async/repeat.js";

export type HostServersOptions = {
  readonly stateDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Called when the set of servers to declare as nodes has changed. */
  readonly onChange: () => void;
  /** Called after each poll with the process state of each declared server. */
  readonly onReports: (reports: readonly ObservationReport[]) => void;
};

/** Watches the records (`ServerNote`) of this host's supervised servers, so the agent can declare them as nodes. */
export class HostServers {
  readonly #options: HostServersOptions;
  readonly #notes: ServerNotes;
  readonly #idle: IdleClock;
  #serving: readonly ServerNote[];
  /** The latest process report of each server, by server name. */
  #reports: ReadonlyMap<string, ObservationReport> = new Map();

  constructor(options: HostServersOptions) {
    this.#options = options;
    this.#idle = new IdleClock(options.clock);
    this.#notes = new ServerNotes(options.stateDir);
    this.#serving = this.#readServing();
  }

  nodes(commands: AgentConfig["commands"]): AgentConfig["nodes"] {
    return this.#serving.map(({ cluster, addr, order, tags }) => ({
      cluster,
      addr,
      attributes: {},
      ...tagsField(order === undefined ? tags : commands[order.command]?.tags),
      isDisabled: false,
      isSpare: order?.isSpare === true,
    }));
  }

  all(): readonly ServerNote[] {
    return this.#notes.all().filter(isLive);
  }

  async run(signal: AbortSignal): Promise<void> {
    const { logger } = this.#options;
    try {
      this.#notes.makeFolder();
      const watcher = watch(this.#notes.dir, { signal }, () => this.#poll());
      watcher.on("error", () => undefined);
    } catch (thrown) {
      // Polling still finds the notes, a little later.
      logger.warn("servers.not_watched", { reason: messageOf(thrown) });
    }
    while (!signal.aborted) {
      this.#poll();
      // Polling is needed too: no file changes when a server exits while its supervisor is dead or hangs.
      await pollPause(this.#idle, PROCESS_CHECK.everyMs, signal);
    }
  }

  #readServing(): readonly ServerNote[] {
    return this.all().filter(({ phase }) => phase === "serving" || phase === "restarting");
  }

  #poll(): void {
    const serving = this.#readServing();
    const nodesOf = (notes: readonly ServerNote[]) =>
      notes.map(({ cluster, addr, tags }) => [cluster, addr, tags]);
    const hasChanged = !isDeepStrictEqual(nodesOf(serving), nodesOf(this.#serving));
    this.#serving = serving;
    if (serving.length > 0) this.#idle.wake();
    if (hasChanged) this.#options.onChange();
    this.#reports = new Map(serving.map((note) => [note.name, this.#buildReport(note)]));
    if (serving.length > 0) this.#options.onReports([...this.#reports.values()]);
  }

  #buildReport(note: ServerNote): ObservationReport {
    const { name, phase, server } = note;
    const hasProcessExited = phase === "restarting" || server === null || !isRunning(server);
    return processReport(note, hasProcessExited, this.#reports.get(name), this.#options.clock.monotonicMs());
  }
}

/** Whether the server runs or will be restarted. The agent itself supervises pool servers. */
function isLive({ keeper, server, order }: ServerNote): boolean {
  return order !== undefined || isRunning(keeper) || (server !== null && isRunning(server));
}
