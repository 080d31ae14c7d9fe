import type { Command } from "commander";

import { ObservationSchema } from "../../proto/gen/clusterduck/v1/model_pb.js";
import type { Observation } from "../../proto/gen/clusterduck/v1/model_pb.js";
import { EXIT } from "../../common/exit-code.js";
import type { CliIo } from "../io.js";
import { CHECK_LIST, outcomeName } from "../output/listings.js";
import { resolveNode, resolveScope } from "../input/node-argument.js";
import { paintState } from "../output/paint.js";
import { printList } from "../output/print.js";
import type { Listing } from "../output/print.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

const OBSERVATIONS: Listing<typeof ObservationSchema> = {
  schema: ObservationSchema,
  none: "No checks were run",
  name: (observation) => observation.check,
  columns: (io: CliIo) => [
    { header: "CHECK", value: (each) => each.check },
    { header: "OUTCOME", value: (each) => paintState(outcomeName(each.outcome), io) },
    { header: "LATENCY", value: (each) => `${each.latencyMs.toFixed(1)}ms` },
    { header: "REASON", value: (each) => each.reason || "-" },
    { header: "DETAIL", value: (each) => each.detail },
  ],
};

/** `duckctl checks`: lists health checks and runs them on demand. */
export function addCheckCommands(checks: Command, context: CommandContext): void {
  checks
    .command("list")
    .alias("ls")
    .argument("[cluster-or-node]")
    .argument("[addr]")
    .description("list health checks with each observer's latest result")
    .action((first: string | undefined, second: string | undefined, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const request = await resolveScope(session, first, second);
        const response = await session.control.listChecks(request, session.call);
        printList(session.io, session.format, CHECK_LIST, response.checks);
      }),
    );

  checks
    .command("run")
    .argument("<cluster-or-node>")
    .argument("[addr]")
    .option("--check <id>", "only this check")
    .description("run a node's health checks now from the coordinator; does not change its state")
    .action((first: string, second: string | undefined, options: { check?: string }, command: Command) =>
      inSession(context, command, async (session) => {
        const node = await resolveNode(session, first, second);
        const response = await session.control.runCheck({ node, check: options.check ?? "" }, session.call);
        printList(session.io, session.format, OBSERVATIONS, response.observations);
        if (response.observations.some(hasFailed)) context.exit(EXIT.degraded);
      }),
    );
}

function hasFailed(observation: Observation): boolean {
  return outcomeName(observation.outcome) !== "passed";
}
