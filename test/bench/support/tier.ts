import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { freePort } from "../../support/free-port.js";
import { startBuiltDaemon } from "./program.js";
import type { BenchProcess } from "./program.js";

/** One coordinator process, and the configuration file that it shares with a local agent. */
export type BenchTier = {
  readonly folder: string;
  readonly configFile: string;
  /** The coordinator's gRPC address. */
  readonly address: string;
  readonly httpAddress: string;
  readonly coordinator: BenchProcess;
  /** Starts a local agent. `stop` also stops it. */
  readonly startAgent: (prefix?: readonly string[]) => Promise<BenchProcess>;
  readonly stop: () => Promise<void>;
};

export type BenchTierOptions = {
  /** The checkout whose programs are run. Default: this one. */
  readonly checkout?: string;
  /** Extra keys for the `agent` section, in YAML flow style with a leading comma. */
  readonly agentKeys?: string;
};

/**
 * Starts a coordinator in a new temporary folder.
 * @param yaml The clusters. `FOLDER` is replaced by that folder.
 */
export async function startBenchTier(yaml: string, options: BenchTierOptions = {}): Promise<BenchTier> {
  const { checkout, agentKeys = "" } = options;
  const folder = await mkdtemp(join(tmpdir(), "duck-bench-"));
  const configFile = join(folder, "clusterduck.yaml");
  const address = `127.0.0.1:${await freePort()}`;
  const httpAddress = `127.0.0.1:${await freePort()}`;
  await writeFile(
    configFile,
    `${yaml.replaceAll("FOLDER", folder)}
coordinator: {id: c1, data_dir: ${folder}/coordinator, listen: "${address}", http: "${httpAddress}"}
agent: {id: a1, coordinators: ["${address}"], state_dir: ${folder}/agent${agentKeys}}
`,
  );
  const programs: BenchProcess[] = [];
  const start = async (
    name: Parameters<typeof startBuiltDaemon>[0],
    prefix: readonly string[] = [],
  ): Promise<BenchProcess> => {
    const program = await startBuiltDaemon(name, configFile, prefix, checkout);
    programs.push(program);
    return program;
  };
  const stop = async (): Promise<void> => {
    for (const program of programs.reverse()) await program.stop();
    await rm(folder, { recursive: true, force: true });
  };
  try {
    const coordinator = await start("duck-coordinator");
    const startAgent = (prefix: readonly string[] = []): Promise<BenchProcess> => start("duck-agent", prefix);
    return { folder, configFile, address, httpAddress, coordinator, startAgent, stop };
  } catch (thrown) {
    await stop();
    throw thrown;
  }
}
