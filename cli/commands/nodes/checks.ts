import { ObservationSchema } from "../../../proto/gen/clusterduck/v1/model_pb.js";
import type { Observation } from "../../../proto/gen/clusterduck/v1/model_pb.js";
import { EXIT } from "../../../common/exit-code.js";
import type { CliIo } from "../../io.js";
import { CHECK_LIST, outcomeName } from "../../output/listings.js";
import { resolveNode, resolveScope } from "../../input/node-argument.js";
import { paintState } from "../../output/paint.js";
import { isTableFormat, printList } from "../../output/print.js";
import type { Listing } from "../../output/print.js";
import type { CommandContext, DuckctlCommand } from "../command.js";

const OBSERVATIONS: Listing<typeof ObservationSchema> = {
  schema: ObservationSchema,
  none: "No checks were run",
  name: (observation) => observation.check,
  columns: (io: CliIo) => ({
    CHECK: (each) => each.check,
    OUTCOME: (each) => paintState(outcomeName(each.outcome), io),
    LATENCY: (each) => `${each.latencyMs.toFixed(1)}ms`,
    REASON: (each) => each.reason || "-",
    DETAIL: (each) => each.detail,
  }),
};

/** `duckctl checks`: lists health checks and runs them on demand. */
export function addCheckCommands(checks: DuckctlCommand, context: CommandContext): void {
  checks
    .listCommand("list health checks with each observer's latest result")
    .argument("[cluster-or-node]")
    .argument("[addr]")
    .sessionAction(async (session, first: string | undefined, second?: string) => {
      const request = await resolveScope(session, first, second);
      const response = await session.control.listChecks(request, session.call);
      printList(session, CHECK_LIST, response.checks);
    });

  checks
    .command("run")
    .argument("<cluster-or-node>")
    .argument("[addr]")
    .option("--check <id>", "only this check")
    .description("run a node's health checks now from the coordinator; does not change its state")
    .sessionAction(
      async (session, first: string, second: string | undefined, options: { check?: string }) => {
        const node = await resolveNode(session, first, second);
        const response = await session.control.runCheck({ node, check: options.check ?? "" }, session.call);
        printList(session, OBSERVATIONS, response.observations);
        if (isTableFormat(session)) for (const each of response.observations) printRemarks(each, session.io);
        if (response.observations.some(({ outcome }) => outcomeName(outcome) !== "passed"))
          context.exit(EXIT.degraded);
      },
    );
}

function printRemarks({ check, warnings, output }: Observation, io: CliIo): void {
  for (const warning of warnings) io.err(`warning: check ${check}: ${warning}\n`);
  if (output !== "") io.out(`\nOutput of check ${check}:\n  ${output.trimEnd().replaceAll("\n", "\n  ")}\n`);
}
