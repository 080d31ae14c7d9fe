/** Converts the pool servers that an agent must run, and its reports on them, to and from protobuf. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { PoolOrders, PoolServerReport } from "../../common/model/pool.js";
import { fromName, fromText, fromUint64, invalidMessage, toUint64 } from "../../common/wire/values.js";

export function encodePoolOrders({ index, servers }: PoolOrders): Init<typeof pb.PoolOrdersSchema> {
  return { index: toUint64(index), servers: servers.map((server) => ({ ...server })) };
}

/** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodePoolOrders({ index, servers }: pb.PoolOrders): PoolOrders {
  return {
    index: fromUint64(index, "the index of orders"),
    servers: servers.map(({ id, cluster, command, isSpare, isReplaced }) => ({
      id: fromFileName(id, "a server's ID"),
      cluster: fromFileName(cluster, "a server's cluster"),
      command: fromName(command, "a server's command"),
      isSpare,
      isReplaced,
    })),
  };
}

/** Prevents path traversal: the agent, often running as root, uses the value in file names. */
function fromFileName(value: string, what: string): string {
  if (value.includes("/") || value.includes("\0"))
    throw invalidMessage(`${what} is not valid in a file name`);
  return fromName(value, what);
}

export function encodePoolReports(
  reports: ReadonlyMap<string, PoolServerReport>,
): Init<typeof pb.PoolWordsSchema> {
  return { servers: [...reports].map(([id, report]) => ({ id, ...report })) };
}

/**
 * Decodes reports by server ID. Undefined before the agent's first orders. @throws ClusterduckError INVALID_ARGUMENT
 */
export function decodePoolReports(
  wire: pb.PoolWords | undefined,
): ReadonlyMap<string, PoolServerReport> | undefined {
  if (wire === undefined) return undefined;
  return new Map(
    wire.servers.map(({ id, addr, error }) => [
      fromName(id, "a server's ID"),
      { addr: fromText(addr), error: fromText(error) },
    ]),
  );
}
