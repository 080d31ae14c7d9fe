import type { Clock } from "../../common/async/clock.js";
import type { NodeAttributes, NodeRef } from "../../common/model/node.js";
import type { SourceProblem } from "../../common/model/source-problem.js";
import { tagsField } from "../../common/model/tags.js";

export type ListedNode = NodeRef & {
  /** Validated. May include `disabled` and `spare`. */
  readonly attributes: NodeAttributes;
  /** Validated. Absent if there are none. */
  readonly tags?: readonly string[];
  /** Whether the node's process runs. Absent if the source cannot know. */
  readonly isRunning?: boolean;
};

export function withoutProcessState({ cluster, addr, attributes, tags }: ListedNode): ListedNode {
  return { cluster, addr, attributes, ...tagsField(tags) };
}

/** A source's complete list of nodes, and the problems of the entries that it left out. */
export type NodeListing = {
  readonly nodes: readonly ListedNode[];
  readonly problems: readonly SourceProblem[];
};

export type SourceContext = {
  readonly clock: Clock;
  /** Stops the source. */
  readonly signal: AbortSignal;
  /** The source's last list, also from before a restart of the agent. */
  readonly previous: () => readonly ListedNode[];
  /** The addresses of the configured coordinators. */
  readonly coordinators: () => readonly string[];
};

/**
 * A node source. It yields a listing at the start and whenever the listing may have changed, until the signal aborts.
 * It throws if it cannot get the complete list. Its last list then stays in effect, and it is started again.
 */
export type WatchSource = (context: SourceContext) => AsyncIterable<NodeListing>;
