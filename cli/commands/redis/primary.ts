/** `nodes promote` and `nodes resync`: the operator's decisions about Redis roles. */
import { ClusterduckError } from "../../../common/errors.js";
import type { NodeRef } from "../../../common/model/node.js";
import { counted } from "../../../common/text/plural.js";
import { FailoverSchema, ResyncNodeResponseSchema } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { nodeCommand, resolveNode } from "../../input/node-argument.js";
import { printOne } from "../../output/print.js";
import type { CliSession } from "../../client/session.js";
import { assertAnswer } from "../../input/confirm.js";
import type { DuckctlCommand } from "../command.js";

type PromoteFlags = { readonly dryRun?: true; readonly force?: true };
type ResyncFlags = { readonly dryRun?: true; readonly yes?: true };

export function addPrimaryCommands(nodes: DuckctlCommand): void {
  nodeCommand(nodes, "promote")
    .description(
      "make a Redis replica the primary of its cluster; no write is lost if the old primary is running",
    )
    .option("--dry-run", "only show what would be done, or what prevents it")
    .option(
      "--force",
      "promote even if the old primary may still accept writes, or another node has newer data or may hold confirmed writes",
    )
    .sessionAction(async (session, first: string, second: string | undefined, flags: PromoteFlags) =>
      promote(session, await resolveNode(session, first, second), flags),
    );

  nodeCommand(nodes, "resync")
    .description("discard a Redis node's data without a backup, and make it a replica of the primary")
    .option("--dry-run", "only show what would be discarded")
    .option("-y, --yes", "do not ask for confirmation")
    .sessionAction(async (session, first: string, second: string | undefined, flags: ResyncFlags) =>
      resync(session, await resolveNode(session, first, second), flags),
    );
}

async function promote(session: CliSession, node: NodeRef, flags: PromoteFlags): Promise<void> {
  const { io, format, control, call } = session;
  const isDryRun = flags.dryRun === true;
  const { failover } = await control.promoteNode({ node, isDryRun, isForced: flags.force === true }, call);
  if (failover === undefined) return io.out(`${node.addr} is already the primary of ${node.cluster}\n`);
  const { from, to, cluster, note, pauseMs, kind, lostBytes } = failover;
  if (isDryRun) {
    const loss =
      lostBytes === undefined
        ? "Writes that it has not received would be lost"
        : `At least ${counted(Number(lostBytes), "byte")} of writes would be lost`;
    io.out(
      from === ""
        ? `${to} would become the primary of ${cluster} as soon as the old primary is fenced. ${loss}\n`
        : `${to} would replace ${from} as the primary of ${cluster}. Writes would pause until it has caught up, for at most one second\n`,
    );
    return io.err("Nothing was done (--dry-run)\n");
  }
  printOne({ io, format }, FailoverSchema, failover, failover.id, () =>
    [
      `${to} is now the primary of ${cluster}${from === "" || from === to ? "" : `, replacing ${from}`}`,
      pauseMs === undefined || kind !== "switchover" ? "" : `; writes paused for ${pauseMs.toFixed(0)} ms`,
      note === "" ? "" : `\nwarning: ${note}`,
      "\n",
    ].join(""),
  );
}

async function resync(session: CliSession, node: NodeRef, flags: ResyncFlags): Promise<void> {
  const { io, format, control, call } = session;
  let response = await control.resyncNode({ node, isDryRun: true }, call);
  const impact = `${counted(Number(response.keys), "key")} of ${node.addr}`;
  if (!response.isUnchanged && flags.dryRun !== true) {
    if (flags.yes !== true)
      await confirm(session, node, `This replaces the ${impact} with the data of ${response.primary}`);
    response = await control.resyncNode({ node }, call);
  }
  const { primary, isUnchanged } = response;
  printOne({ io, format }, ResyncNodeResponseSchema, response, node.addr, () =>
    isUnchanged
      ? `${node.addr} already replicates from ${primary}\n`
      : `${flags.dryRun === true ? "Would replace" : "Replacing"} the ${impact} with the data of ${primary}\n`,
  );
  if (flags.dryRun === true) io.err("Nothing was done (--dry-run)\n");
}

async function confirm({ io }: CliSession, { cluster }: NodeRef, impact: string): Promise<void> {
  if (io.prompt === null)
    throw new ClusterduckError("INVALID_ARGUMENT", `${impact}, and needs confirmation`, {
      hint: "To keep these keys, save them first with BGSAVE and copy the file. To discard them, repeat the command with --yes",
    });
  assertAnswer(await io.prompt(`${impact}. Type the cluster's name to continue: `), cluster);
}
