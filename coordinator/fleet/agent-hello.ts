import { validateNodeAttributes } from "../../common/config/node-attributes.js";
import { isMaskable, secretValuesField } from "../../common/config/secrets/variables.js";
import { validateTags } from "../../common/config/schema/tags.js";
import { messageOf } from "../../common/errors.js";
import { canonicalAddress } from "../../common/model/address.js";
import type { ApplyOutcome } from "../../common/model/delivery.js";
import { nodeKey } from "../../common/model/node.js";
import type { NodeAttributes, NodeRef } from "../../common/model/node.js";
import { DECLARATION_LIMITS } from "../../common/model/source-problem.js";
import type { SourceProblem } from "../../common/model/source-problem.js";
import { tagsField } from "../../common/model/tags.js";
import { ERROR_MAX_CHARS } from "../../common/wire/bundle.js";
import { fromText, fromName, fromNodeRef, fromUint64, invalidMessage } from "../../common/wire/values.js";
import type { Declaration, Hello } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { AgentDescription } from "../state/model.js";

export type DeclaredNode = NodeRef & {
  readonly attributes: NodeAttributes;
  readonly tags?: readonly string[];
  readonly isStopped?: true;
  readonly secretValues?: readonly string[];
};

/** The nodes that an agent declares, in its hello or later. */
export type AgentDeclaration = {
  readonly nodes: readonly DeclaredNode[];
  /** A source of the agent has never responded, so `nodes` may lack nodes that the agent declared before it started. */
  readonly isPartial?: boolean;
  readonly sourceProblems?: readonly SourceProblem[];
};

/** The validated first message of an agent's stream. */
export type AgentHello = AgentDescription &
  AgentDeclaration & {
    /** The configuration generation that each of the agent's proxies currently has. */
    readonly proxies: readonly ApplyOutcome[];
    /** How long an update of each proxy may take. Key: balancer. Milliseconds. */
    readonly updateTimeouts?: ReadonlyMap<string, number>;
    readonly addresses: readonly string[];
    /** Addresses that the agent's host had earlier and does not have now. */
    readonly formerAddresses: readonly string[];
    readonly networkIdentity: string;
    readonly assignmentRevision: number;
    readonly firstSequence: number;
    /** The ID of the installation that the agent belongs to. Empty if it has not connected to one yet. */
    readonly clusterId: string;
    /** Names of the commands that triggers may run on the agent's host. */
    readonly commands: readonly string[];
    /** Names of the commands with which the agent may start pool servers. */
    readonly serverCommands: readonly string[];
    /** The agent has left its servers to another agent with this ID. */
    readonly isStandby?: boolean;
    /** The message without its nodes and proxies. Modules read their own fields from it. */
    readonly wire: Hello;
  };

const AGENT_ID = /^[A-Za-z0-9][A-Za-z0-9._:@-]{0,127}$/;
const LIST_MAX = 1_000;
const TEXT_MAX_CHARS = 512;

/** Validates and decodes a hello. @throws ClusterduckError INVALID_ARGUMENT, naming the invalid field. */
export function decodeHello(wire: Hello): AgentHello {
  if (!AGENT_ID.test(wire.agentId)) {
    throw invalidMessage(
      `the agent's ID is ${JSON.stringify(wire.agentId.slice(0, 200))}, expected 1 to 128 letters, digits or any of . _ : @ -`,
    );
  }
  assertAtMost(wire.proxies.length, LIST_MAX, "proxies");
  assertAtMost(wire.addresses.length, LIST_MAX, "addresses");
  assertAtMost(wire.formerAddresses.length, LIST_MAX, "former addresses");
  assertAtMost(wire.commands.length, LIST_MAX, "commands");
  assertAtMost(Object.keys(wire.labels).length, LIST_MAX, "labels");
  assertAtMost(wire.serverCommands.length, LIST_MAX, "commands");
  for (const text of [
    ...Object.values(wire).filter((value) => typeof value === "string"),
    ...wire.addresses,
    ...wire.formerAddresses,
    ...wire.commands,
    ...wire.serverCommands,
    ...Object.entries(wire.labels).flat(),
  ]) {
    assertAtMost(text.length, TEXT_MAX_CHARS, "characters in a text");
  }
  return {
    id: wire.agentId,
    bootId: fromName(wire.bootId, "the agent's boot ID"),
    host: wire.host,
    zone: wire.zone,
    labels: { ...wire.labels },
    version: wire.version,
    ...decodeDeclaration(wire),
    proxies: wire.proxies.map((proxy) => ({
      balancer: fromName(proxy.balancer, "a proxy's balancer"),
      wantedGeneration: fromText(proxy.appliedGeneration),
      appliedGeneration: fromText(proxy.appliedGeneration),
      observedGeneration: fromText(proxy.observedGeneration),
      error: fromText(proxy.error, ERROR_MAX_CHARS),
      warnings: [],
      method: "unchanged",
      durationMs: 0,
      fencing: { term: 0, index: 0 },
    })),
    updateTimeouts: new Map(wire.proxies.map(({ balancer, updateTimeoutMs }) => [balancer, updateTimeoutMs])),
    addresses: wire.addresses,
    formerAddresses: wire.formerAddresses,
    networkIdentity: wire.networkIdentity,
    assignmentRevision: fromUint64(wire.assignmentRevision, "the assignment's revision"),
    firstSequence: Math.max(1, fromUint64(wire.firstSequence, "the first sequence number")),
    clusterId: wire.clusterId,
    commands: wire.commands,
    serverCommands: wire.serverCommands,
    ...(wire.isStandby ? { isStandby: true } : {}),
    wire: { ...wire, nodes: [], proxies: [], sourceProblems: [] },
  };
}

/** @throws ClusterduckError INVALID_ARGUMENT */
export function decodeDeclaration(wire: Hello | Declaration): AgentDeclaration {
  assertAtMost(wire.nodes.length, DECLARATION_LIMITS.nodes, "nodes");
  const nodes = wire.nodes.map((declared) => {
    const node = fromNodeRef(declared.node);
    return {
      cluster: node.cluster,
      addr: canonicalAddress(node.addr),
      ...validateProperties(node, declared),
      ...(declared.isStopped && { isStopped: true as const }),
    };
  });
  return {
    nodes: [...new Map(nodes.map((node) => [nodeKey(node), node])).values()],
    isPartial: wire.hasPartialNodes,
    sourceProblems: wire.sourceProblems.slice(0, DECLARATION_LIMITS.problems).map((problem) => ({
      cluster: fromText(problem.cluster),
      message: fromText(problem.message),
      hint: fromText(problem.hint),
      needsOtherHosts: problem.needsOtherHosts,
    })),
  };
}

/** Twice the size of a node's attributes, because one secret can contain another. */
const SECRET_CHARS_MAX = 16_384;

/** Declared attributes and tags are validated by the same rules as those in the configuration file. */
function validateProperties(
  node: NodeRef,
  { attributes = {}, secretValues, tags }: Hello["nodes"][number],
): Omit<DeclaredNode, keyof NodeRef> {
  assertAtMost(secretValues.join("").length, SECRET_CHARS_MAX, "characters of secrets in one node");
  try {
    return {
      attributes: validateNodeAttributes(attributes),
      ...tagsField(validateTags(tags)),
      ...secretValuesField(secretValues.filter(isMaskable)),
    };
  } catch (thrown) {
    throw invalidMessage(`node "${nodeKey(node)}": ${messageOf(thrown)}`);
  }
}

function assertAtMost(count: number, countMax: number, what: string): void {
  if (count > countMax)
    throw invalidMessage(`the agent's Hello has ${count} ${what}, expected at most ${countMax}`);
}
