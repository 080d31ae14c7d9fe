import { EXIT } from "../../../common/exit-code.js";
import { FailoverSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { describeFailover } from "../../output/describe-failover.js";
import { FAILOVER_LIST } from "../../output/listings.js";
import { printList, printOne } from "../../output/print.js";
import { printReadiness } from "../../output/print-readiness.js";
import type { CommandContext, DuckctlCommand } from "../command.js";
import { byId } from "../print-named.js";

/** `duckctl failovers`: the history of Redis failovers, and the readiness check. */
export function addFailoverCommands(failovers: DuckctlCommand, context: CommandContext): void {
  failovers
    .listCommand("list failovers and switchovers, newest first")
    .argument("[cluster]")
    .sessionAction(async (session, cluster?: string) => {
      const response = await session.control.listFailovers({ cluster: cluster ?? "" }, session.call);
      printList(session, FAILOVER_LIST, response.failovers);
    });

  failovers
    .command("check")
    .argument("<cluster>")
    .description("check whether an automatic failover would work, and which node it would promote")
    .sessionAction(async (session, cluster: string) => {
      const report = await session.control.checkFailover({ cluster }, session.call);
      printReadiness(session.io, session.format, report);
      if (!report.isReady) context.exit(EXIT.degraded);
    });

  failovers
    .command("show")
    .argument("[id]", "an ID from `failovers list` (default: the newest)")
    .description("show a failover: its reason, outage, data loss, backups and steps")
    .sessionAction(async (session, id?: string) => {
      const { failovers: all } = await session.control.listFailovers({ cluster: "" }, session.call);
      const failover = byId(all, id, { kind: "failover", none: "No failovers are recorded" });
      printOne(session, FailoverSchema, failover, failover.id, () => describeFailover(failover));
    });
}
