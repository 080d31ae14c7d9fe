import { Option } from "commander";

import {
  assertNoNewConflicts,
  sharedAddressWarnings,
} from "../../common/config/proxies/balancer-conflicts.js";
import type { DaemonProgram, RunRequest } from "../../common/daemon/command-line.js";
import { addGenTlsCommand } from "../../common/daemon/gen-tls.js";
import { parseAddress } from "../../common/model/address.js";
import { counted } from "../../common/text/plural.js";
import type { CoordinatorModule } from "../module.js";
import { addMaintenanceCommands } from "../offline/maintenance-commands.js";
import { addStatusCommand } from "../offline/status-command.js";
import { addTierCommands } from "../offline/tier-commands.js";
import { addSetupCommands } from "../setup/commands.js";
import type { EmbeddedAgentModules } from "./dev/embedded.js";

const PROGRAM = "duck-coordinator";

/** Loads the lists of modules, which only a running coordinator needs. */
export type ModuleLists = {
  readonly coordinator: () => Promise<readonly CoordinatorModule[]>;
  /** For `--dev`. */
  readonly agent: () => Promise<EmbeddedAgentModules>;
};

/** The command line of duck-coordinator. */
export const coordinatorDaemon = (lists: ModuleLists): DaemonProgram => ({
  name: PROGRAM,
  description:
    "The clusterduck coordinator: stores the replicated state, decides node health, runs Redis failovers and updates load balancers",
  paths: ({ coordinator }) => ({ ...coordinator, stateDir: coordinator.dataDir }),
  summary: ({ coordinator, replicated }) => {
    assertNoNewConflicts(replicated);
    const clusters = Object.values(replicated.clusters);
    const nodes = clusters.reduce((sum, cluster) => sum + cluster.nodes.length, 0);
    const balancers = Object.keys(replicated.balancers).length;
    return {
      line: `coordinator "${coordinator.id}", ${counted(clusters.length, "cluster")}, ${counted(nodes, "node")}, ${counted(balancers, "load balancer")}`,
      warnings: sharedAddressWarnings(replicated),
    };
  },
  reloadOptions: [
    new Option("-y, --yes", "confirm a change that removes a cluster, most of its nodes, or its primary"),
    new Option(
      "--keep",
      "keep the running clusters and load balancers, and ignore the file's edits to them",
    ).conflicts("yes"),
  ],
  runOptions: [new Option("--dev", "also run an agent in this process; without -c, run the demo")],
  needsNoFile: (options) =>
    options["dev"] === true && !process.argv.some((argument) => /^(-c|--config)/.test(argument)),
  run: (request) => run(request, lists),
  addCommands: (context) => {
    addSetupCommands(context);
    addStatusCommand(context);
    addMaintenanceCommands(context);
    addTierCommands(context);
    addGenTlsCommand(context, {
      role: "member",
      section: "coordinator",
      settings: ({ coordinator }) => ({
        ...coordinator,
        hosts: [coordinator.advertise, coordinator.raft.advertise].flatMap((text) => {
          const address = text === null ? null : parseAddress(text);
          return address?.kind === "tcp" ? [address.host] : [];
        }),
      }),
    });
  },
});

/** Imports the coordinator lazily, because `status`, `reload` and the other commands do not need it. */
async function run({ file, start, pidFile, logger, options }: RunRequest, lists: ModuleLists): Promise<void> {
  const modules = await lists.coordinator();
  if (start === null) {
    const { runExample } = await import("./dev/run-example.js");
    await runExample(PROGRAM, pidFile, modules, await lists.agent());
    return;
  }
  const hasAgent = options["dev"] === true;
  const { configSource, runCoordinatorService } = await import("./service.js");
  await runCoordinatorService({
    program: PROGRAM,
    modules,
    config: { source: configSource(file), start },
    env: process.env,
    pidFile,
    logger,
    start: hasAgent
      ? async (settings) => (await import("./dev/embedded.js")).startEmbedded(settings, await lists.agent())
      : (await import("./coordinator.js")).startCoordinator,
    hasAgent,
  });
}
