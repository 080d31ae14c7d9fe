import { relative } from "node:path";
import { Option } from "commander";

import { CONFIG_DEFAULTS } from "../../common/config/defaults.js";
import type { DaemonProgram, RunRequest } from "../../common/daemon/command-line.js";
import { addGenTlsCommand } from "../../common/daemon/gen-tls.js";
import { packageRoot } from "../../common/package-root.js";
import { startCoordinator } from "./coordinator.js";
import { startEmbedded } from "./dev/embedded.js";
import { startExample } from "./dev/example.js";
import { installCommand } from "./dev/example-services.js";
import { greeting } from "./dev/greeting.js";
import { addMaintenanceCommands } from "../offline/maintenance-commands.js";
import { configSource, runCoordinatorService } from "./service.js";
import { addStatusCommand } from "../offline/status-command.js";
import { addTierCommands } from "../offline/tier-commands.js";

const PROGRAM = "duck-coordinator";
/** How long the example's services have for their first state before people are told to look, milliseconds. */
const FIRST_STATES_MS = 10_000;

/** What the program duck-coordinator is made of. */
export const coordinatorDaemon: DaemonProgram = {
  name: PROGRAM,
  description: "Keeps the replicated state, decides which nodes are usable, and acts on it",
  places: ({ coordinator }) => ({
    pidFile: coordinator.pidFile,
    logDir: coordinator.logDir,
    stateDir: coordinator.dataDir,
  }),
  summary: ({ coordinator, replicated }) => {
    const clusters = Object.values(replicated.clusters);
    const nodes = clusters.reduce((sum, cluster) => sum + cluster.nodes.length, 0);
    const balancers = Object.keys(replicated.balancers).length;
    return {
      line: `coordinator "${coordinator.id}", ${clusters.length} clusters, ${nodes} nodes, ${balancers} balancers`,
      warnings: [],
    };
  },
  reloadOptions: [new Option("-y, --yes", "also when clusters go, most of the nodes of one, or its primary")],
  runOptions: [
    new Option("--dev", "with an agent in the same process; without -c also with an example to look at"),
  ],
  needsNoFile: (options) =>
    options["dev"] === true && !process.argv.some((word) => /^(-c|--config)/.test(word)),
  run,
  addCommands: (context) => {
    addStatusCommand(context);
    addMaintenanceCommands(context);
    addTierCommands(context);
    addGenTlsCommand(context, {
      role: "member",
      section: "coordinator",
      settings: ({ coordinator }) => coordinator,
    });
  },
};

async function run({ file, config, pidFile, logger, options }: RunRequest): Promise<void> {
  if (config === null) {
    await runExample({ pidFile, logger });
    return;
  }
  const hasAgent = options["dev"] === true;
  await runCoordinatorService({
    program: PROGRAM,
    config: configSource(file),
    env: process.env,
    pidFile,
    logger,
    start: hasAgent ? startEmbedded : startCoordinator,
    hasAgent,
  });
}

async function runExample({ pidFile, logger }: Pick<RunRequest, "pidFile" | "logger">): Promise<void> {
  const root = packageRoot();
  const example = await startExample(root, process.env);
  const { grpc, http } = example.ports;
  process.stdout.write(`In some seconds http://127.0.0.1:${http}/ shows what runs here.\n\n`);
  const words = {
    // npx finds the programs of the folder that it is called in.
    duckctl: relative(root, process.cwd()) === "" ? "npx duckctl" : "duckctl",
    server: grpc === CONFIG_DEFAULTS.coordinator.grpc.port ? null : `127.0.0.1:${grpc}`,
    install: installCommand,
  };
  try {
    await runCoordinatorService({
      program: PROGRAM,
      config: example.file,
      env: example.env,
      pidFile,
      logger,
      start: startEmbedded,
      hasAgent: true,
      // What it asks people to try works from the first moment on.
      onStarted: (coordinator) => {
        coordinator
          .firstStates(FIRST_STATES_MS)
          .then((unseen) => process.stdout.write(greeting(example, unseen, words)))
          // It stops before it was ready.
          .catch(() => undefined);
      },
    });
  } finally {
    await example.stop();
  }
}
