import type { Command } from "commander";

import { CLUSTER_LIST } from "../output/listings.js";
import { printList } from "../output/print.js";
import { inSession } from "./command.js";
import { printNamed } from "./print-named.js";
import { addClusterRestartCommand } from "./restarts.js";
import type { CommandContext } from "./command.js";

export function addClusterCommands(clusters: Command, context: CommandContext): void {
  clusters
    .command("list")
    .alias("ls")
    .description("list clusters")
    .action((_options, command: Command) =>
      inSession(context, command, async (session) => {
        const response = await session.control.listClusters({}, session.call);
        printList(session.io, session.format, CLUSTER_LIST, response.clusters);
      }),
    );

  clusters
    .command("get")
    .argument("<cluster>")
    .description("show one cluster")
    .action((name: string, _options, command: Command) =>
      inSession(context, command, async (session) => {
        const response = await session.control.listClusters({}, session.call);
        printNamed(session, CLUSTER_LIST, response.clusters, { kind: "cluster", name });
      }),
    );

  addClusterRestartCommand(clusters, context);
}
