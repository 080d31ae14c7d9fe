import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";

import { AGENT_MODULES } from "../../bin/src/agent-modules.js";
import { COORDINATOR_MODULES } from "../../bin/src/coordinator-modules.js";
import { systemClock } from "../../common/async/clock.js";
import { parseConfigText } from "../../common/config/load.js";
import { createLogger } from "../../common/logging/logger.js";
import type { Logger } from "../../common/logging/logger.js";
import { systemRandom } from "../../common/async/random.js";
import { startCoordinator } from "../../coordinator/main/coordinator.js";
import type { RunningCoordinator } from "../../coordinator/main/coordinator.js";
import type { CoordinatorOptions } from "../../coordinator/main/options.js";
import { startEmbedded } from "../../coordinator/main/dev/embedded.js";
import { DATA_PARENT } from "./data-parent.js";
import { runDuckctl } from "./duckctl.js";
import type { CliResult } from "./duckctl.js";
import { freePort } from "./free-port.js";
import { until } from "./until.js";

export { runDuckctl };

/** An in-process coordinator with free ports and its own folder, and a duckctl that connects to it. */
export type TestTier = {
  readonly coordinator: RunningCoordinator;
  readonly folder: string;
  readonly duckctl: (...args: readonly string[]) => Promise<CliResult>;
  /** Repeats a duckctl command until `isDone` accepts the result. @throws Error with the last result after a minute. */
  readonly eventually: (
    args: readonly string[],
    isDone: (result: CliResult) => boolean,
  ) => Promise<CliResult>;
  /** Restarts the coordinator with the same folder and gRPC address. */
  readonly restart: (yaml?: string) => Promise<void>;
  readonly stop: () => Promise<void>;
};

type TierOptions = {
  /** The `clusters:` section. `FOLDER` is replaced by the tier's folder. */
  readonly yaml: string;
  readonly withAgent?: boolean;
  readonly logger?: Logger;
  /** Further keys of the `agent:` section, in YAML flow style. */
  readonly agent?: string;
  readonly env?: Readonly<Record<string, string | undefined>>;
};

export async function startTestTier(options: TierOptions): Promise<TestTier> {
  const folder = mkdtempSync(join(DATA_PARENT, "clusterduck-tier-"));
  // Not port 0: during a restart, the system could give that port to another process.
  const listen = `127.0.0.1:${await freePort()}`;
  let coordinator = await start(options, folder, options.yaml, listen).catch((thrown: unknown) => {
    rmSync(folder, { recursive: true, force: true, maxRetries: 20 });
    throw thrown;
  });
  const duckctl = (...args: readonly string[]): Promise<CliResult> =>
    runDuckctl(args, { env: { DUCK_SERVER: coordinator.grpcAddress } });
  return {
    get coordinator() {
      return coordinator;
    },
    folder,
    duckctl,
    eventually: async (args, isDone) => {
      let result: CliResult;
      return until(
        async () => isDone((result = await duckctl(...args))) && result,
        () => `duckctl ${args.join(" ")} says what is awaited: ${JSON.stringify(result)}`,
      );
    },
    restart: async (yaml = options.yaml) => {
      await coordinator.stop();
      coordinator = await start(options, folder, yaml, listen);
    },
    stop: async () => {
      await coordinator.stop();
      rmSync(folder, { recursive: true, force: true, maxRetries: 20 });
    },
  };
}

export function testLogger(): Logger {
  return createLogger({ program: "test", write: showError });
}

/** Prints only errors. Tests can query the coordinator for the other log lines. */
function showError(line: string): void {
  if (line.startsWith('{"level":"error"')) process.stderr.write(line);
}

function start(
  options: TierOptions,
  folder: string,
  yaml: string,
  listen: string,
): Promise<RunningCoordinator> {
  const text = `${yaml.replaceAll("FOLDER", folder)}
coordinator: {id: c1, data_dir: ${folder}/coordinator, listen: "${listen}", http: "127.0.0.1:0"}
agent: {id: a1, state_dir: ${folder}/agent, ${(options.agent ?? "").replaceAll("FOLDER", folder)}}
`;
  const env = options.env ?? { PATH: process.env["PATH"] };
  const coordinatorOptions: CoordinatorOptions = {
    modules: COORDINATOR_MODULES,
    file: { text, config: parseConfigText(text, join(folder, "clusterduck.yaml"), env) },
    clock: systemClock,
    random: systemRandom,
    logger: options.logger ?? testLogger(),
    env,
    onFailure: (error) => {
      throw error;
    },
  };
  return options.withAgent === true
    ? startEmbedded(coordinatorOptions, AGENT_MODULES)
    : startCoordinator(coordinatorOptions);
}
