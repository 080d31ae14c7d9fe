import { mkdtempSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { ServiceClient } from "../../common/grpc/service.js";
import { ControlService } from "../../proto/gen/clusterduck/v1/control_pb.js";
import { atEnd } from "./at-end.js";
import { DATA_PARENT } from "./data-parent.js";
import { runProgram } from "./program.js";
import type { RunningProgram } from "./program.js";

/** A process of the built duck-coordinator, with its own folder. */
export type CoordinatorProgram = {
  readonly folder: string;
  readonly file: string;
  readonly program: RunningProgram;
  readonly grpc: string;
  readonly http: string;
  readonly control: ServiceClient<typeof ControlService>;
  /** Lists the node addresses of the cluster `web`. */
  readonly addrs: () => Promise<readonly string[]>;
};

/** @param coordinator The keys of the `coordinator` section. By default the system chooses free ports. */
export function coordinatorYaml(
  clusters: string,
  coordinator = 'listen: "127.0.0.1:0", http: "127.0.0.1:0"',
): string {
  return `${clusters}\ncoordinator: {id: c1, data_dir: data, ${coordinator}}\nagent: {id: a1, state_dir: agent}\n`;
}

export function temporaryFolder(context: Pick<TestContext, "after">): string {
  const folder = mkdtempSync(join(DATA_PARENT, "duck-hostile-"));
  // The process that runs triggers outlives its coordinator and may still write a file during the removal.
  // Unlike `rmSync`, `rm` lists the folder again when it retries.
  atEnd(context, () => rm(folder, { recursive: true, force: true, maxRetries: 10 }));
  return folder;
}

/**
 * Starts a coordinator and waits until it is ready. It is killed when the test ends.
 * @param wrapper See `runProgram`.
 */
export async function startCoordinatorProgram(
  context: Pick<TestContext, "after">,
  yaml: string,
  folder = temporaryFolder(context),
  wrapper: readonly string[] = [],
  flags: readonly string[] = [],
): Promise<CoordinatorProgram> {
  const file = join(folder, "clusterduck.yaml");
  writeFileSync(file, yaml);
  const program = runProgram("duck-coordinator", [...flags, "-c", file], process.env, wrapper);
  atEnd(context, () => program.kill());
  const started = await program.event((line) => line.event === "coordinator.started");
  const grpc = String(started["grpc"]);
  const client = createGrpcClient(ControlService, grpc);
  atEnd(context, () => client.close());
  return {
    folder,
    file,
    program,
    grpc,
    http: String(started["http"]),
    control: client.call,
    addrs: async () => (await client.call.listNodes({ cluster: "web" })).nodes.map(({ addr }) => addr),
  };
}
