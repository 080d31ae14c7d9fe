import { formatDuration } from "../../common/text/duration.js";
import { ClusterduckError } from "../../common/errors.js";
import { counted } from "../../common/text/plural.js";
import {
  DrainAgentResponseSchema,
  UndrainAgentResponseSchema,
} from "../../proto/gen/clusterduck/v1/control_pb.js";
import type { DrainedNode, HostDrain } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { printOne } from "../output/print.js";
import { isTransientError } from "../client/reconnect.js";
import type { CliSession } from "../client/session.js";
import { systemClock } from "../../common/async/clock.js";
import { nodeKey } from "../../common/model/node.js";
import type { DuckctlCommand } from "./command.js";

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
export function addDrainCommands(agents: DuckctlCommand): void {
  agents
    .command("drain")
    .argument("<agent-or-host>")
    .description(
      "drain a host for maintenance: switch over its Redis primaries, stop new traffic and wait for connections to finish",
    )
    .option("--dry-run", "only show what would happen")
    .option("--reason <text>", "a reason, shown with the nodes and in the audit log")
    .durationOption("--for <duration>", "undrain automatically after this time, for example 2h")
    .durationOption("--within <duration>", "how long to wait for the drain to finish", "10m")
    .durationOption(
      "--drain-timeout <duration>",
      "how long to wait for requests that no proxy counts (default: 30s)",
    )
    .option("--force", "drain even if a cluster loses its last node or its primary")
    .sessionAction((session, host: string, options: DrainOptions) => drain(session, host, options));

  agents
    .command("undrain")
    .argument("<agent-or-host>")
    .description("undo a host drain; other overrides on its nodes stay")
    .sessionAction(async (session, host: string) => {
      const result = await session.control.undrainAgent({ id: host }, session.call);
      const nodes = result.nodes.map((node) => `${nodeKey(node)} undrained\n`).join("");
      const text = `${nodes}the host of agent ${result.id} is undrained\n`;
      printOne(session, UndrainAgentResponseSchema, result, result.id, () => text);
    });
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
    drainTimeoutMs: options.drainTimeout,
  };
  const result = await control.drainAgent(request, call);
  const print = (text: string): void => (isDryRun ? io.out(text) : io.err(text));
  if (format === "table" || format === "wide") {
    for (const node of result.nodes) print(`${nodeKey(node)}: ${describePlannedStep(node)}\n`);
    for (const warning of [...result.losses, ...result.warnings]) io.err(`warning: ${warning}\n`);
    if (isDryRun) io.err("Nothing was done (--dry-run)\n");
  }
  const drained = isDryRun ? result.nodes : await waitForDrain(session, result.id, options.within);
  printOne({ io, format }, DrainAgentResponseSchema, { ...result, nodes: drained }, result.id, () =>
    isDryRun ? "" : `the host of agent ${result.id} is drained\n`,
  );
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
      if (printed.get(nodeKey(node)) !== progress) io.err(`${nodeKey(node)}: ${progress}\n`);
      printed.set(nodeKey(node), progress);
    }
    if (drain?.isEmpty === true) return drain.nodes;
    if (drain !== null && isPastDeadline) {
      const remaining = drain.nodes.filter(({ state }) => state !== "empty");
      throw new ClusterduckError(
        "COMMAND_FAILED",
        `The host of agent "${id}" is still draining after ${formatDuration(timeoutMs)}: ${remaining.map((node) => `${nodeKey(node)} ${describeProgress(node)}`).join("; ")}`,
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
