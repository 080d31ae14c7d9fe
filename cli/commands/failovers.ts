import type { Command } from "commander";

import { EXIT } from "../../common/exit-code.js";
import { FailoverSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { byId } from "../input/by-id.js";
import { describeFailover } from "../output/describe-failover.js";
import { FAILOVER_LIST } from "../output/listings.js";
import { printList, printOne } from "../output/print.js";
import { printReadiness } from "../output/print-readiness.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";

/** `duckctl failovers`: the history of Redis failovers, and the readiness check. */
export function addFailoverCommands(failovers: Command, context: CommandContext): void {
  failovers
    .command("list")
    .alias("ls")
    .argument("[cluster]")
    .description("list failovers and switchovers, newest first")
    .action((cluster: string | undefined, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const response = await session.control.listFailovers({ cluster: cluster ?? "" }, session.call);
        printList(session.io, session.format, FAILOVER_LIST, response.failovers);
      }),
    );

  failovers
    .command("check")
    .argument("<cluster>")
    .description("check whether an automatic failover would work, and which node it would promote")
    .action((cluster: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const report = await session.control.checkFailover({ cluster }, session.call);
        printReadiness(session.io, session.format, report);
        if (!report.isReady) context.exit(EXIT.degraded);
      }),
    );

  failovers
    .command("show")
    .argument("[id]", "an ID from `failovers list` (default: the newest)")
    .description("show a failover: its reason, outage, data loss, backups and steps")
    .action((id: string | undefined, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const { failovers: all } = await session.control.listFailovers({ cluster: "" }, session.call);
        const failover = byId(all, id, { kind: "failover", none: "No failovers are recorded" });
        printOne(session.io, session.format, {
          schema: FailoverSchema,
          message: failover,
          name: failover.id,
          toText: () => describeFailover(failover),
        });
      }),
    );
}
