import { join, relative } from "node:path";

import { CONFIG_DEFAULTS } from "../../../common/config/defaults.js";
import { packageRoot } from "../../../common/package-root.js";
import type { CoordinatorModule } from "../../module.js";
import type { RunningCoordinator } from "../coordinator.js";
import { runCoordinatorService } from "../service.js";
import { createDemoLogger } from "./demo-log.js";
import { startEmbedded } from "./embedded.js";
import type { EmbeddedAgentModules } from "./embedded.js";
import { followEventLines } from "./event-lines.js";
import { startExample } from "./example.js";
import { installCommand, withSbin } from "./example-services.js";
import { greeting } from "./greeting.js";
import { waitForDemo } from "./readiness.js";

/** Runs `duck-coordinator --dev` without a configuration file. */
export async function runExample(
  program: string,
  pidFile: string | null,
  modules: readonly CoordinatorModule[],
  agentModules: EmbeddedAgentModules,
): Promise<void> {
  const root = packageRoot();
  // The coordinator also runs HAProxy, to validate its configuration.
  process.env["PATH"] = withSbin(process.env["PATH"]);
  const example = await startExample(root, process.env);
  const { grpc, http } = example.ports;
  process.stdout.write(`Starting the demo. The web UI will be at http://127.0.0.1:${http}/\n`);
  const options = {
    // npx finds duckctl only in the checkout.
    duckctl: relative(root, process.cwd()) === "" ? "npx duckctl" : "duckctl",
    server: grpc === CONFIG_DEFAULTS.coordinator.grpc.port ? null : `127.0.0.1:${grpc}`,
    install: installCommand,
    logFile: join(example.folder, "demo.log"),
  };
  try {
    const logger = createDemoLogger(program, options.logFile, (line) => void process.stderr.write(line));
    /** Ctrl-C also stops the demo's servers, so `stopping` must end the output before their failures appear. */
    const narrate = async (coordinator: RunningCoordinator, stopping: AbortSignal): Promise<void> => {
      try {
        const state = await waitForDemo(example, coordinator);
        process.stdout.write(greeting(example, state, options));
        for await (const line of followEventLines(coordinator.grpcAddress, state, stopping))
          process.stdout.write(line);
      } catch (error) {
        if (!stopping.aborted) logger.error("demo.output_failed", { error });
      }
    };
    await runCoordinatorService({
      program,
      modules,
      config: example.file,
      env: example.env,
      pidFile,
      logger,
      // The demo's ports and programs may differ from those of its last run.
      start: (settings) => startEmbedded({ ...settings, isAgreed: true }, agentModules),
      hasAgent: true,
      onStarted: (coordinator, stopping) => void narrate(coordinator, stopping),
    });
  } finally {
    await example.stop();
  }
}
