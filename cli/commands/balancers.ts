import type { Command } from "commander";

import { shortGeneration } from "../../common/display/balancer-text.js";
import { BalancerSchema } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { BALANCER_LIST, BALANCER_STATS, perProxy } from "../output/listings.js";
import { printData, printList, printOne } from "../output/print.js";
import { balancerLines } from "./balancer-lines.js";
import { defineBootstrap } from "./balancer-bootstrap.js";
import { defineBalancerReload } from "./balancer-reload.js";
import { inSession } from "./command.js";
import type { CommandContext } from "./command.js";
import { notFound } from "./print-named.js";
import type { CliSession } from "../client/session.js";

/** `duckctl balancers`: inspects, reloads and rolls back load balancers. */
export function addBalancerCommands(balancers: Command, context: CommandContext): void {
  defineBootstrap(balancers.command("bootstrap"), context);

  balancers
    .command("list")
    .alias("ls")
    .argument("[balancer]")
    .description("list load balancers and the state of each proxy")
    .action((name: string | undefined, _options, command: Command) =>
      inSession(context, command, (session) => printBalancers(session, BALANCER_LIST, name)),
    );

  balancers
    .command("get")
    .argument("<balancer>")
    .description("show a load balancer with its proxies and warnings")
    .action((name: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const { io } = session;
        const [balancer] = (await session.control.listBalancers({ name }, session.call)).balancers;
        if (balancer === undefined) throw notFound("balancer", name, []);
        const { type, clusters, wantedGeneration, warnings } = balancer;
        const lines = [
          `${name}: ${type} for ${clusters.join(", ")}, desired generation ${shortGeneration(wantedGeneration)}`,
          ...(balancer.proxies.length === 0
            ? ["no proxy runs this load balancer"]
            : balancerLines(balancer, io)),
          ...warnings.map((warning) => `warning: ${warning}`),
        ];
        printOne(io, session.format, {
          schema: BalancerSchema,
          message: balancer,
          name,
          toText: () => `${lines.join("\n")}\n`,
        });
      }),
    );

  defineBalancerReload(balancers.command("reload"), context);

  balancers
    .command("stats")
    .argument("[balancer]")
    .description("show connections, requests and errors of each proxy since its workers started")
    .action((name: string | undefined, _options, command: Command) =>
      inSession(context, command, (session) => printBalancers(session, BALANCER_STATS, name)),
    );

  balancers
    .command("rollback")
    .argument("<balancer>")
    .option("--undo", "cancel the rollback and apply the configured settings")
    .description("roll its proxies back to the previous settings, without changing the configuration")
    .action((name: string, { undo }: { undo?: true }, command: Command) =>
      inSession(context, command, async ({ control, call, io, format }) => {
        const isUndone = undo === true;
        const response = await control.rollBackBalancer({ name, isUndone }, call);
        const revision = Number(response.revision);
        if (format === "json" || format === "yaml")
          printData(io, format, { balancer: name, revision, isUndone });
        else if (format === "name") io.out(`${name}\n`);
        else if (isUndone) io.out(`load balancer ${name} is applying the settings of revision ${revision}\n`);
        else io.out(`load balancer ${name} is rolling back to the settings before revision ${revision}\n`);
      }),
    );

  balancers
    .command("config")
    .argument("<balancer>")
    .option(
      "--diff <file>",
      "show how a clusterduck configuration file would change it; - for standard input",
    )
    .description("print the rendered proxy configuration")
    .action((name: string, { diff }: { diff?: string }, command: Command) =>
      inSession(context, command, async (session) => {
        if (diff !== undefined) {
          const { printBalancerDiff } = await import("./balancer-diff.js");
          return printBalancerDiff(session, name, diff);
        }
        const response = await session.control.listBalancers({ name, withConfig: true }, session.call);
        const [balancer] = response.balancers;
        if (balancer === undefined) throw notFound("balancer", name, []);
        for (const warning of balancer.warnings) session.io.err(`warning: ${warning}\n`);
        printOne(session.io, session.format, {
          schema: BalancerSchema,
          message: balancer,
          name: balancer.name,
          toText: () => balancer.config,
        });
      }),
    );
}

/** A table has one row per proxy. The other formats have one entry per load balancer. */
async function printBalancers(
  { control, call, io, format }: CliSession,
  listing: typeof BALANCER_LIST,
  name = "",
): Promise<void> {
  const { balancers } = await control.listBalancers({ name }, call);
  printList(io, format, listing, format === "table" || format === "wide" ? perProxy(balancers) : balancers);
}
