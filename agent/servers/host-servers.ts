import { watch } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import type { Clock } from "../../common/async/clock.js";
import type { AgentConfig } from "../../common/config/model.js";
import { isRunning } from "../../common/process/processes.js";
import { messageOf } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import { PROCESS_CHECK } from "../../common/model/assignment.js";
import type { Observation, ObservationReport } from "../../common/model/observation.js";
import type { ServerNote } from "./server-notes.js";
import { ServerNotes } from "./server-notes.js";

export type HostServersOptions = {
  readonly stateDir: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Other servers than before are nodes of their clusters. */
  readonly onChange: () => void;
  /** Whether each of those runs, after every look. */
  readonly onReports: (reports: readonly ObservationReport[]) => void;
};

const RUNS: Observation = { outcome: "passed", latencyMs: 0 };
const EXITED: Observation = {
  outcome: "failed",
  reason: "closed",
  detail: "its process has exited",
  latencyMs: 0,
};

/** The servers that `duck-agent run` keeps alive on this host, as the agent declares them. */
export class HostServers {
  readonly #options: HostServersOptions;
  readonly #notes: ServerNotes;
  #serving: readonly ServerNote[];
  /** Key: the server's name. */
  #reports: ReadonlyMap<string, ObservationReport> = new Map();

  constructor(options: HostServersOptions) {
    this.#options = options;
    this.#notes = new ServerNotes(options.stateDir);
    this.#serving = this.#nowServing();
  }

  nodes(): AgentConfig["nodes"] {
    return this.#serving.map(({ cluster, addr, order }) => ({
      cluster,
      addr,
      attributes: {},
      isDisabled: false,
      isSpare: order?.isSpare === true,
    }));
  }

  all(): readonly ServerNote[] {
    return this.#notes.all().filter(isKept);
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.#options;
    try {
      this.#notes.makeFolder();
      const watcher = watch(this.#notes.dir, { signal }, () => this.#look());
      watcher.on("error", () => undefined);
    } catch (thrown) {
      // Notes are then found a little later.
      logger.warn("servers.not_watched", { reason: messageOf(thrown) });
    }
    while (!signal.aborted) {
      this.#look();
      // No change of a file tells that a server has ended whose keeper is gone, or stands still.
      await clock.sleep(PROCESS_CHECK.everyMs, signal);
    }
  }

  #nowServing(): readonly ServerNote[] {
    return this.all().filter(({ phase }) => phase === "serving" || phase === "restarting");
  }

  #look(): void {
    const serving = this.#nowServing();
    const places = (notes: readonly ServerNote[]) => notes.map(({ cluster, addr }) => [cluster, addr]);
    const isNews = !isDeepStrictEqual(places(serving), places(this.#serving));
    this.#serving = serving;
    if (isNews) this.#options.onChange();
    this.#reports = new Map(serving.map((note) => [note.name, this.#reportOn(note)]));
    if (serving.length > 0) this.#options.onReports([...this.#reports.values()]);
  }

  #reportOn({ name, cluster, addr, phase, server }: ServerNote): ObservationReport {
    const hasProcessExited = phase === "restarting" || server === null || !isRunning(server);
    const before = this.#reports.get(name);
    return {
      node: { cluster, addr },
      check: PROCESS_CHECK.id,
      observation: hasProcessExited ? EXITED : RUNS,
      consecutive: before?.hasProcessExited === hasProcessExited ? before.consecutive + 1 : 1,
      refusals: 0,
      hasProcessExited,
      isDoubt: false,
      takenAtMs: this.#options.clock.monotonicMs(),
    };
  }
}

/** Somebody will start it again, or it runs on though its keeper was killed. What the tier wants, the agent keeps. */
function isKept({ keeper, server, order }: ServerNote): boolean {
  return order !== undefined || isRunning(keeper) || (server !== null && isRunning(server));
}
