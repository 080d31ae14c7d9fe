/** A replica of the state on a durable log, as a process that tests can kill. Uses JSON lines on stdin and stdout. */
import { createInterface } from "node:readline";
import { systemClock } from "../../common/async/clock.js";
import { silentLogger } from "../../common/logging/logger.js";
import type { NodeAttributes } from "../../common/model/node.js";
import { openSingleMemberLog } from "../../coordinator/log/embedded/open-raft-log.js";
import { ensureInitialised, openReplica } from "../../coordinator/replica/log-replica.js";
import { clusterOf } from "./cluster-config.js";
import type { NodeChange } from "./kill-rounds.js";

export type ChildRequest = { readonly id: number } & (
  | { readonly change: NodeChange }
  | { readonly wants: "nodes" }
);
export type ChildReply =
  | { readonly id: "ready" }
  | { readonly id: number; readonly nodes?: readonly (readonly [string, NodeAttributes])[] }
  | { readonly id: number; readonly refused: string };

const CLUSTER = "web";
const dir = process.argv[2];
if (dir === undefined) throw new Error("Usage: replica-program DIRECTORY");

const log = await openSingleMemberLog({
  dir,
  memberId: "c1",
  clock: systemClock,
  logger: silentLogger,
  segmentBytes: 256 * 1024,
  reserveBytes: 0,
});
const replica = await openReplica({
  log,
  clock: systemClock,
  logger: silentLogger,
  snapshotEntries: 200,
  onFailure: (error) => {
    throw error;
  },
});
await ensureInitialised(replica);
const clusters = { [CLUSTER]: clusterOf({ name: CLUSTER, type: "redis" }) };
await replica.propose(
  {
    type: "applyConfig",
    config: { clusters, balancers: {} },
    yaml: "",
    source: "file",
    fileHash: "1",
    ifRevision: null,
  },
  "file",
);
reply({ id: "ready" });

createInterface({ input: process.stdin }).on(
  "line",
  (line) => void handleRequest(JSON.parse(line) as ChildRequest),
);

async function handleRequest(request: ChildRequest): Promise<void> {
  const { id } = request;
  if ("wants" in request) {
    reply({ id, nodes: [...replica.state.nodes.values()].map(({ addr, attributes }) => [addr, attributes]) });
    return;
  }
  const { change } = request;
  const node = { cluster: CLUSTER, addr: change.addr };
  const { result } = await replica.propose(
    change.kind === "add"
      ? { type: "addNode", node, attributes: change.attributes, isIdempotent: false }
      : { type: "removeNode", node, reason: "test" },
    "api:test",
  );
  reply(result.isAccepted ? { id } : { id, refused: result.message });
}

function reply(message: ChildReply): void {
  process.stdout.write(`${JSON.stringify(message)}\n`);
}
