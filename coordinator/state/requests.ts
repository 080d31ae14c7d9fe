/** Deduplicates commands by request ID, so that a client can safely retry a change. */
import { nodeKey } from "../../common/model/node.js";
import { MAX_REQUESTS, REQUEST_TTL_MS } from "./bounds.js";
import type { Command } from "./commands.js";
import { refused } from "./context.js";
import type { ApplyContext } from "./context.js";
import type { CommandResult, NodeRecord, RequestRecord, StateView } from "./model.js";

/** The result for a request ID that was already applied. Null if the ID is new. */
export function resultOfDuplicate(
  { requests }: Pick<StateView, "requests">,
  requestId: string,
  type: Command["type"],
): CommandResult | null {
  const first = requests.get(requestId);
  if (first === undefined) return null;
  if (first.type === type) return first.result;
  if (first.type === "closeRequest")
    return refused("CONFLICT", "Nothing was changed: this request was already rejected");
  return refused(
    "CONFLICT",
    `Request ID "${requestId}" was already used for another change (${first.type} at index ${first.index}): use a new ID for each change`,
  );
}

/** Stores a result and evicts old ones. Age is measured by log timestamps, so all coordinators evict the same. */
export function rememberRequest(
  { state, index, atMs }: ApplyContext,
  requestId: string,
  { command, result }: { readonly command: Command; readonly result: CommandResult },
): void {
  const { requests, nodes } = state;
  const isNodeCommand = command.type === "addNode" || command.type === "setOverlay";
  const node = isNodeCommand && result.isAccepted ? nodes.get(nodeKey(command.node)) : undefined;
  const record: RequestRecord = { index, atMs, type: command.type, result };
  requests.set(requestId, node === undefined ? record : { ...record, node: withoutUserData(node) });
  for (const [id, oldest] of requests) {
    if (requests.size <= MAX_REQUESTS && oldest.atMs + REQUEST_TTL_MS > atMs) break;
    requests.delete(id);
  }
}

/** Attributes and tags may be large, and there may be thousands of requests. */
function withoutUserData({ tags: _tags, secretValues: _secrets, ...node }: NodeRecord): NodeRecord {
  return { ...node, attributes: {} };
}
