import type { Command } from "commander";

import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError } from "../../common/errors.js";
import { counted } from "../../common/text/plural.js";
import {
  DrainAgentResponseSchema,
  UndrainAgentResponseSchema,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { DrainedNode, HostDrain } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { durationOption } from "../input/options.js";
import { printOne } from "../output/print.js";
import { isTransientError } from "../client/reconnect.js";
import type { CliSession } from "../client/session.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";
import { systemClock } from "../../common/async/clock.js";

const DEFAULT_WAIT_MS = 600_000;
const POLL_INTERVAL_MS = 500;

type DrainOptions = {
  readonly reason?: string;
  readonly for?: number;
  readonly within: number;
  readonly drainTimeout?: number;
  readonly force?: true;
  readonly dryRun?: true;
};

/** `duckctl agents drain` and `undrain`: take a host out of service for maintenance, and put it back. */
export function addDrainCommands(agents: Command, context: CommandContext): void {
  agents
    .command("drain")
    .argument("<agent-or-host>")
    .description(
      "drain a host for maintenance: switch over its Redis primaries, stop new traffic and wait for connections to finish",
    )
    .option("--dry-run", "only show what would happen")
    .option("--reason <text>", "a reason, shown with the nodes and in the audit log")
    .addOption(durationOption("--for <duration>", "undrain automatically after this time, for example 2h"))
    .addOption(
      durationOption("--within <duration>", "how long to wait for the drain to finish").default(
        DEFAULT_WAIT_MS,
        "10m",
      ),
    )
    .addOption(
      durationOption(
        "--drain-timeout <duration>",
        "how long to wait for requests that no proxy counts (default: 30s)",
      ),
    )
    .option("--force", "drain even if a cluster loses its last node or its primary")
    .action((host: string, options: DrainOptions, command: Command) =>
      inSession(context, command, (session) => drain(session, host, options)),
    );

  agents
    .command("undrain")
    .argument("<agent-or-host>")
    .description("undo a host drain; other overrides on its nodes stay")
    .action((host: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const result = await session.control.undrainAgent({ id: host }, session.call);
        printOne(session.io, session.format, {
          schema: UndrainAgentResponseSchema,
          message: result,
          name: result.id,
          toText: () =>
            `${result.nodes.map((node) => `${nameOf(node)} undrained\n`).join("")}the host of agent ${result.id} is undrained\n`,
        });
      }),
    );
}

async function drain(session: CliSession, host: string, options: DrainOptions): Promise<void> {
  const { control, call, io, format } = session;
  const isDryRun = options.dryRun === true;
  const request = {
    id: host,
    reason: options.reason ?? "",
    durationMs: options.for ?? 0,
    isForced: options.force === true,
    isDryRun,
    ...(options.drainTimeout === undefined ? {} : { drainTimeoutMs: options.drainTimeout }),
  };
  const result = await control.drainAgent(request, call);
  const print = (text: string): void => (isDryRun ? io.out(text) : io.err(text));
  if (format === "table" || format === "wide") {
    for (const node of result.nodes) print(`${nameOf(node)}: ${describePlannedStep(node)}\n`);
    for (const warning of [...result.losses, ...result.warnings]) io.err(`warning: ${warning}\n`);
    if (isDryRun) io.err("Nothing was done (--dry-run)\n");
  }
  const drained = isDryRun ? result.nodes : await waitForDrain(session, result.id, options.within);
  printOne(io, format, {
    schema: DrainAgentResponseSchema,
    message: { ...result, nodes: drained },
    name: result.id,
    toText: () => (isDryRun ? "" : `the host of agent ${result.id} is drained\n`),
  });
}

/** The states are wire values: "kept" means left unchanged, "leads" is a Redis primary, "empty" is drained. */
function describePlannedStep({ state, problem }: DrainedNode): string {
  if (state === "kept") return `unchanged, ${problem}`;
  return state === "leads" ? "switches over to a replica first" : "receives no new traffic";
}

/** Polls and prints progress. The drain continues if the wait ends. @throws ClusterduckError COMMAND_FAILED */
async function waitForDrain(
  { control, call, io }: CliSession,
  id: string,
  timeoutMs: number,
): Promise<HostDrain["nodes"]> {
  const deadlineMs = io.nowMs() + timeoutMs;
  const printed = new Map<string, string>();
  for (;;) {
    const isPastDeadline = io.nowMs() >= deadlineMs;
    const agents = await control.listAgents({}, call).then(
      (result) => result.agents,
      (thrown: unknown) => {
        // The drain continues while the coordinators are unavailable, so keep polling.
        if (isPastDeadline || !isTransientError(thrown)) throw thrown;
        return null;
      },
    );
    const drain = agents === null ? null : agents.find((agent) => agent.id === id)?.drain;
    if (drain === undefined)
      throw new ClusterduckError(
        "CONFLICT",
        `The drain of the host of agent "${id}" was cancelled or has expired`,
        { hint: "duckctl audit list" },
      );
    for (const node of drain?.nodes ?? []) {
      const progress = describeProgress(node);
      if (printed.get(nameOf(node)) !== progress) io.err(`${nameOf(node)}: ${progress}\n`);
      printed.set(nameOf(node), progress);
    }
    if (drain?.isEmpty === true) return drain.nodes;
    if (drain !== null && isPastDeadline) {
      const remaining = drain.nodes.filter(({ state }) => state !== "empty");
      throw new ClusterduckError(
        "COMMAND_FAILED",
        `The host of agent "${id}" is still draining after ${formatDuration(timeoutMs)}: ${remaining.map((node) => `${nameOf(node)} ${describeProgress(node)}`).join("; ")}`,
        {
          hint: `the drain continues; repeat the command to wait longer, or cancel it with duckctl agents undrain ${id}`,
        },
      );
    }
    await systemClock.sleep(POLL_INTERVAL_MS, io.signal);
  }
}

function describeProgress({ state, connections, problem }: DrainedNode): string {
  if (state === "leads") return problem === "" ? "still the primary" : `still the primary: ${problem}`;
  if (state === "empty") return connections === undefined ? "receives no new traffic" : "drained";
  if (problem !== "") return `draining: ${problem}`;
  const count = connections ?? 0n;
  return count === 0n ? "draining" : `draining, ${counted(Number(count), "connection")} open`;
}

function nameOf({ cluster, addr }: { readonly cluster: string; readonly addr: string }): string {
  return `${cluster}/${addr}`;
}
