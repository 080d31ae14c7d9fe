import { CLUSTER_LIST } from "../../output/listings.js";
import { printList } from "../../output/print.js";
import type { DuckctlCommand } from "../command.js";
import { printNamed } from "../print-named.js";
import { addClusterRestartCommand } from "../restarts.js";

export function addClusterCommands(clusters: DuckctlCommand): void {
  clusters.listCommand("list clusters").sessionAction(async (session) => {
    const response = await session.control.listClusters({}, session.call);
    printList(session, CLUSTER_LIST, response.clusters);
  });

  clusters
    .command("get")
    .argument("<cluster>")
    .description("show one cluster")
    .sessionAction(async (session, name: string) => {
      const response = await session.control.listClusters({}, session.call);
      printNamed(session, CLUSTER_LIST, response.clusters, { kind: "cluster", name });
    });

  addClusterRestartCommand(clusters);
}
