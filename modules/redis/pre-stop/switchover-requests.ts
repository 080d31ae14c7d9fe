import { nodeKey } from "../../../common/model/node.js";
import type { NodeKey, NodeRef } from "../../../common/model/node.js";
import type { SwitchoverResponse } from "../../../common/model/redis/switchover.js";
import { fromNodeRef } from "../../../common/wire/values.js";
import type { SwitchoverResult } from "../../../proto/gen/clusterduck/v1/agent_pb.js";

type OnResponse = (response: SwitchoverResponse) => void;

/** The switchover requests of one stream that wait for a response. */
export class SwitchoverRequests {
  /** False for an older coordinator, which would never respond. */
  isSupported = false;
  readonly #lane: { set(key: string, node: NodeRef): void };
  readonly #waiting = new Map<NodeKey, Set<OnResponse>>();

  constructor(lane: { set(key: string, node: NodeRef): void }) {
    this.#lane = lane;
  }

  /** Sends a request unless one is pending for this node. `onResponse` is not called if the stream ends first. */
  request(node: NodeRef, onResponse: OnResponse): void {
    const key = nodeKey(node);
    const waiting = this.#waiting.get(key);
    this.#waiting.set(key, (waiting ?? new Set<OnResponse>()).add(onResponse));
    if (waiting === undefined) this.#lane.set(key, node);
  }

  onResult({ node, outcome, message, hint, primary }: SwitchoverResult): void {
    const key = nodeKey(fromNodeRef(node));
    const waiting = this.#waiting.get(key) ?? [];
    this.#waiting.delete(key);
    const response: SwitchoverResponse =
      outcome === "done" || outcome === "unavailable"
        ? { outcome, primary }
        : { outcome: "refused", message, hint };
    for (const onResponse of waiting) onResponse(response);
  }
}
