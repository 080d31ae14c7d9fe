import type { Clock } from "../../common/async/clock.js";
import type { NodeAttributes, NodeRef } from "../../common/model/node.js";
import type { SourceProblem } from "../../common/model/source-problem.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import { counted } from "../../common/text/plural.js";

export type ListedNode = NodeRef & {
  /** Validated. May include `disabled` and `spare`. */
  readonly attributes: NodeAttributes;
  /** Validated. Absent if there are none. */
  readonly tags?: readonly string[];
  /** Whether the node's process runs. Absent if the source cannot know. */
  readonly isRunning?: boolean;
  /** The node's container has given up its address. Unlike `isRunning`, this holds until the source reports otherwise. */
  readonly isStopped?: true;
};

export function withoutProcessState({ isRunning: _isRunning, ...node }: ListedNode): ListedNode {
  return node;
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

/** @param nodes The list that stays in effect. Null if the source has never responded. */
export function sourceFailure(
  name: string,
  nodes: readonly ListedNode[] | null,
  thrown: unknown,
): SourceProblem {
  const kept =
    nodes === null
      ? "Nodes that it listed earlier are kept"
      : `Its last list is kept (${counted(nodes.length, "node")})`;
  return {
    cluster: "",
    message: `Cannot read source ${name}: ${messageOf(thrown)}. ${kept}`,
    hint:
      (thrown instanceof ClusterduckError && thrown.hint) ||
      "Check that the agent's user can read the source's path",
  };
}
