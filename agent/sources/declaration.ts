/** Combines the nodes of the agent's file, its supervised servers and its sources into one declaration. Pure. */
import { isDeepStrictEqual } from "node:util";
import type { AgentConfig } from "../../common/config/schema/agent.js";
import { nodeKey } from "../../common/model/node.js";
import { DECLARATION_LIMITS } from "../../common/model/source-problem.js";
import type { SourceProblem } from "../../common/model/source-problem.js";
import { tagsField } from "../../common/model/tags.js";
import { counted } from "../../common/text/plural.js";
import { truncate } from "../../common/text/truncate.js";
import { withoutProcessState } from "./source.js";
import type { ListedNode, NodeListing } from "./source.js";

/** What a source contributes. `nodes` is null if it has never responded. */
export type SourceListing = {
  readonly name: string;
  readonly nodes: readonly ListedNode[] | null;
  readonly problems: readonly SourceProblem[];
};

export type NodeDeclaration = NodeListing & {
  /** A source has never responded, so nodes that the agent declared before it started may be missing. */
  readonly isPartial: boolean;
};

/** Keeps the declaration within a coordinator's message size limit. A larger one would disconnect the agent. */
const SOURCE_CHARS_MAX = 2 ** 20;
/** A coordinator also limits the number of fields in a message, so even a short tag counts this much. */
const TAG_CHARS_MIN = 32;
const TEXT_MAX_CHARS = 500;

/** Of several entries for one node, the first counts: `own`, then the sources in their order. */
export function buildDeclaration(
  own: AgentConfig["nodes"],
  sources: readonly SourceListing[],
): NodeDeclaration {
  const nodes = new Map<string, ListedNode>();
  const origins = new Map<string, string>();
  for (const { cluster, addr, attributes, tags, isDisabled, isSpare } of own) {
    const flags = { ...(isDisabled ? { disabled: true } : {}), ...(isSpare ? { spare: true } : {}) };
    nodes.set(nodeKey({ cluster, addr }), {
      cluster,
      addr,
      attributes: { ...attributes, ...flags },
      ...tagsField(tags),
    });
  }
  const problems = sources.flatMap((source) => source.problems);
  let chars = 0;
  let omitted = 0;
  for (const source of sources) {
    for (const node of source.nodes ?? []) {
      const key = nodeKey(node);
      if (nodes.has(key)) {
        const origin = origins.get(key) ?? "agent.nodes or a supervised server";
        const message = `Node ${key} of source ${source.name} is already declared by ${origin}, whose attributes apply`;
        problems.push({ cluster: node.cluster, message, hint: "Remove one of the two entries" });
        continue;
      }
      if (chars <= SOURCE_CHARS_MAX) chars += key.length + charsOf(node);
      if (nodes.size >= DECLARATION_LIMITS.nodes || chars > SOURCE_CHARS_MAX) {
        omitted += 1;
        continue;
      }
      nodes.set(key, node);
      origins.set(key, `source ${source.name}`);
    }
  }
  if (omitted > 0) {
    const message = `The sources list ${counted(omitted, "node")} too many: an agent declares at most ${DECLARATION_LIMITS.nodes} nodes, with 1 MiB of attributes and tags`;
    problems.push({ cluster: "", message, hint: "Distribute the nodes over several agents" });
  }
  return {
    nodes: [...nodes.values()],
    problems: limited(problems),
    isPartial: sources.some((source) => source.nodes === null),
  };
}

function charsOf({ attributes, tags = [] }: ListedNode): number {
  return tags.reduce(
    (sum, tag) => sum + Math.max(tag.length, TAG_CHARS_MIN),
    JSON.stringify(attributes).length,
  );
}

/** Whether the declarations differ at most in which containers are stopped. */
export function isSameExceptStops(left: NodeDeclaration, right: NodeDeclaration): boolean {
  const withoutStops = (each: NodeDeclaration): NodeDeclaration => ({
    ...each,
    nodes: each.nodes.map(({ isStopped: _isStopped, ...node }) => node),
  });
  return isSameDeclaration(withoutStops(left), withoutStops(right));
}

/** Ignores `isRunning`, which coordinators learn from reports. */
export function isSameDeclaration(left: NodeDeclaration, right: NodeDeclaration): boolean {
  const sent = (each: NodeDeclaration): NodeDeclaration => ({
    ...each,
    nodes: each.nodes.map(withoutProcessState),
  });
  return isDeepStrictEqual(sent(left), sent(right));
}

/** Problems of whole sources come first, and those that may not apply come last. */
function limited(problems: readonly SourceProblem[]): readonly SourceProblem[] {
  const rank = ({ cluster, needsOtherHosts }: SourceProblem): number =>
    needsOtherHosts === true ? 2 : Number(cluster !== "");
  return problems
    .toSorted((left, right) => rank(left) - rank(right))
    .slice(0, DECLARATION_LIMITS.problems)
    .map((problem) => ({
      ...problem,
      cluster: truncate(problem.cluster, TEXT_MAX_CHARS),
      message: truncate(problem.message, TEXT_MAX_CHARS),
      hint: truncate(problem.hint, TEXT_MAX_CHARS),
    }));
}
