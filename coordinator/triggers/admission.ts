/** Admission control for trigger runs: limits how many commands and requests run concurrently. */
/** Limits the commands that started within `STARTUP_MS`, because a starting process needs CPU time. */
const MAX_STARTING_COMMANDS = 32;
/** A command that runs for longer than this is assumed to be mostly idle. */
const STARTUP_MS = 1_000;
/** Limits all running commands, because each needs memory. It is higher so that hung ones do not block others. */
const MAX_COMMANDS = 64;
/** Each request needs a socket. The limit is high because many clusters may share one unresponsive receiver. */
const MAX_REQUESTS = 512;

/** Which limit a run counts against. */
export type RunCost = "command" | "request";

export type AdmittedRuns<Run> = {
  readonly runs: readonly Run[];
  /** When more runs may start even if none finishes. Null if only a finished run frees capacity. */
  readonly retryInMs: number | null;
};

/** Selects the ready runs that fit, oldest first. Separate limits keep commands and requests independent. */
export function admitRuns<Run>(
  ready: readonly Run[],
  admission: {
    readonly inFlight: Iterable<{ readonly cost: RunCost; readonly sinceMs: number }>;
    readonly costOf: (run: Run) => RunCost;
    readonly nowMs: number;
  },
): AdmittedRuns<Run> {
  const { inFlight, costOf, nowMs } = admission;
  const running = [...inFlight];
  const commands = running.filter(({ cost }) => cost === "command");
  const starts = commands.map(({ sinceMs }) => sinceMs).filter((sinceMs) => nowMs - sinceMs < STARTUP_MS);
  const freeCommands = MAX_COMMANDS - commands.length;
  const capacity = {
    command: Math.max(0, Math.min(MAX_STARTING_COMMANDS - starts.length, freeCommands)),
    request: Math.max(0, MAX_REQUESTS - (running.length - commands.length)),
  };
  const runs = ready.filter((run) => capacity[costOf(run)]-- > 0);
  const isHeldBack = capacity.command < 0 && freeCommands > 0;
  const oldestMs = starts.length === 0 ? nowMs : Math.min(...starts);
  return { runs, retryInMs: isHeldBack ? oldestMs + STARTUP_MS - nowMs : null };
}
