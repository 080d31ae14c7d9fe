import { relative } from "node:path";

import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import type { RunRequest } from "../../../common/daemon/command-line.js";
import { packageRoot } from "../../../common/package-root.js";
import { runCoordinatorService } from "../service.js";
import { waitForFailoverReadiness, startExample } from "./example.js";
import { startEmbedded } from "./embedded.js";
import { installCommand } from "./example-services.js";
import { greeting } from "./greeting.js";

/** How long the greeting waits for the first node states and for Redis replication. Milliseconds. */
const READY_MS = 30_000;

/** Runs `duck-coordinator --dev` without a configuration file. */
export async function runExample(
  program: string,
  { pidFile, logger }: Pick<RunRequest, "pidFile" | "logger">,
): Promise<void> {
  const root = packageRoot();
  const example = await startExample(root, process.env);
  const { grpc, http } = example.ports;
  process.stdout.write(`Starting the demo. The web UI will be at http://127.0.0.1:${http}/\n`);
  const commands = {
    // npx finds duckctl only in the checkout.
    duckctl: relative(root, process.cwd()) === "" ? "npx duckctl" : "duckctl",
    server: grpc === CONFIG_DEFAULTS.coordinator.grpc.port ? null : `127.0.0.1:${grpc}`,
    install: installCommand,
  };
  try {
    await runCoordinatorService({
      program,
      config: example.file,
      env: example.env,
      pidFile,
      logger,
      start: startEmbedded,
      hasAgent: true,
      // Wait until the exercises in the greeting will work.
      onStarted: (coordinator) => {
        Promise.all([
          coordinator.waitForFirstStates(READY_MS),
          example.redis.length === 0 ? null : waitForFailoverReadiness(coordinator.grpcAddress, READY_MS),
        ])
          .then(([undecided, redis]) =>
            process.stdout.write(greeting(example, { undecided, redis }, commands)),
          )
          // The demo was stopped before it was ready.
          .catch(() => undefined);
      },
    });
  } finally {
    await example.stop();
  }
}
