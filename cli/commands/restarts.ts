import { systemClock } from "../../common/async/clock.js";
import { ClusterduckError } from "../../common/errors.js";
import { RESTART_PARALLEL_MAX } from "../../common/model/restart.js";
import { RestartSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { Restart } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { isTransientError } from "../client/reconnect.js";
import type { CliSession } from "../client/session.js";
import { countOption } from "../input/options.js";
import {
  describeRestart,
  describeRestartedNode,
  failedOutputs,
  RESTART_LIST,
  summarizeRestart,
} from "../output/describe-restart.js";
import { printList, printOne } from "../output/print.js";
import type { DuckctlCommand } from "./command.js";

const POLL_INTERVAL_MS = 500;
/** How long the progress may be unavailable, as during a leader election, before duckctl gives up. */
const UNAVAILABLE_MAX_MS = 300_000;
const NO_WAIT = ["--no-wait", "return immediately, without showing the progress"] as const;

type RestartOptions = {
  readonly command: string;
  readonly parallel?: number;
  readonly healthTimeout?: number;
  readonly drainTimeout?: number;
  readonly reason?: string;
  readonly dryRun?: true;
  readonly wait: boolean;
};

/** `duckctl clusters restart` */
export function addClusterRestartCommand(clusters: DuckctlCommand): void {
  clusters
    .command("restart")
    .argument("<cluster>")
    .description("rolling restart: drain each node, run a command on its host, and wait until it is healthy")
    .details("Exits with code 1 if the restart stops.")
    .requiredOption("--command <name>", "an entry in agent.commands of the nodes' agents")
    .addOption(
      countOption(
        "--parallel <count>",
        "how many nodes restart concurrently (default: 1)",
        1,
        RESTART_PARALLEL_MAX,
      ),
    )
    .durationOption("--health-timeout <duration>", "how long a node may take to become healthy (default: 5m)")
    .durationOption(
      "--drain-timeout <duration>",
      "how long open connections may take to finish (default: 30s)",
    )
    .option("--reason <text>", "a reason, shown with the restart and in the audit log")
    .option("--dry-run", "only show the plan")
    .option(...NO_WAIT)
    .sessionAction((session, cluster: string, options: RestartOptions) => start(session, cluster, options));
}

/** `duckctl restarts`: shows and controls the rolling restarts that `clusters restart` starts. */
export function addRestartCommands(restarts: DuckctlCommand): void {
  restarts
    .listCommand("list rolling restarts, newest first")
    .argument("[cluster]")
    .sessionAction(async (session, cluster?: string) => {
      const response = await session.control.listRestarts({ cluster: cluster ?? "" }, session.call);
      printList(session, RESTART_LIST, response.restarts);
    });

  restarts
    .command("show")
    .argument("<cluster>")
    .description("show the newest rolling restart of a cluster, node by node")
    .option("--wait", "show the progress until the restart ends")
    .sessionAction(async (session, cluster: string, options: { readonly wait?: true }) => {
      const response = await session.control.listRestarts({ cluster }, session.call);
      const restart = present(response.restarts[0], cluster);
      if (options.wait === true) await follow(session, restart, "completed");
      else print(session, restart, describeRestart);
    });

  const addControl = (action: string, description: string, goal: string): void => {
    restarts
      .command(action)
      .argument("<cluster>")
      .description(description)
      .option(...NO_WAIT)
      .sessionAction(async (session, cluster: string, options: { readonly wait: boolean }) => {
        const response = await session.control.controlRestart({ cluster, action }, session.call);
        const restart = present(response.restart, cluster);
        if (options.wait) await follow(session, restart, goal);
        else print(session, restart, summarizeRestart);
      });
  };
  addControl("pause", "finish the nodes in progress, and begin no others", "paused");
  addControl("resume", "continue a paused or stopped restart; a failed node is restarted again", "completed");
  addControl(
    "cancel",
    "end a restart after the commands that have started; repeat to end it immediately",
    "cancelled",
  );
}

async function start(session: CliSession, cluster: string, options: RestartOptions): Promise<void> {
  const { command, parallel = 1, healthTimeout, drainTimeout, reason = "" } = options;
  const isDryRun = options.dryRun === true;
  const request = {
    cluster,
    command,
    parallel,
    reason,
    isDryRun,
    healthTimeoutMs: healthTimeout,
    drainTimeoutMs: drainTimeout,
  };
  const restart = present((await session.control.startRestart(request, session.call)).restart, cluster);
  for (const warning of restart.warnings) session.io.err(`warning: ${warning}\n`);
  if (isDryRun) {
    print(session, restart, describeRestart);
    session.io.err("Nothing was done (--dry-run)\n");
  } else if (options.wait) await follow(session, restart, "completed");
  else print(session, restart, summarizeRestart);
}

/** Prints the progress until the restart is idle. @throws ClusterduckError COMMAND_FAILED unless its status is `goal`. */
async function follow(session: CliSession, first: Restart, goal: string): Promise<void> {
  const { io } = session;
  const { cluster } = first;
  const lines = new Map<number, string>();
  let restart = first;
  try {
    for (;;) {
      for (const [at, node] of restart.nodes.entries()) {
        const line = describeRestartedNode(node);
        const isUntouched = !lines.has(at) && node.phase === "pending" && node.detail === "";
        if (isUntouched || lines.get(at) === line) continue;
        lines.set(at, line);
        io.err(line);
      }
      if (isIdle(restart) || (goal === "paused" && restart.status === "running")) break;
      restart = await poll(session, restart);
    }
  } finally {
    if (io.signal.aborted)
      io.err(`The restart continues. To follow it: duckctl restarts show ${cluster} --wait\n`);
  }
  print(session, restart, summarizeRestart);
  const { status, problem } = restart;
  if (status === goal || status === "completed") return;
  io.err(failedOutputs(restart));
  const hint = `duckctl restarts resume ${cluster}, or duckctl restarts cancel ${cluster}`;
  throw new ClusterduckError(
    "COMMAND_FAILED",
    `The rolling restart of cluster "${cluster}" is ${status}${problem === "" ? "" : `: ${problem}`}`,
    status === "stopped" || status === "paused" ? { hint } : {},
  );
}

function isIdle({ status, nodes }: Restart): boolean {
  const isBusy = nodes.some(
    ({ phase }) => phase === "draining" || phase === "restarting" || phase === "recovering",
  );
  return status !== "running" && !isBusy;
}

async function poll({ control, call, io }: CliSession, { id, cluster }: Restart): Promise<Restart> {
  const deadlineMs = io.nowMs() + UNAVAILABLE_MAX_MS;
  for (;;) {
    await systemClock.sleep(POLL_INTERVAL_MS, io.signal);
    io.signal.throwIfAborted();
    try {
      const { restarts } = await control.listRestarts({ cluster }, call);
      const restart = restarts.find((each) => each.id === id);
      return present(restart, cluster);
    } catch (thrown) {
      if (io.nowMs() >= deadlineMs || !isTransientError(thrown)) throw thrown;
    }
  }
}

function print({ io, format }: CliSession, restart: Restart, toText: (restart: Restart) => string): void {
  printOne({ io, format }, RestartSchema, restart, restart.cluster, () => toText(restart));
}

/** @throws ClusterduckError NOT_FOUND */
function present(restart: Restart | undefined, cluster: string): Restart {
  if (restart !== undefined) return restart;
  throw new ClusterduckError("NOT_FOUND", `No rolling restart of cluster "${cluster}" is recorded`, {
    hint: `duckctl clusters restart ${cluster} --command NAME`,
  });
}
