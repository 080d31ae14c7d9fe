import { ClusterduckError } from "../../../common/errors.js";
import { validateNodeAttributes } from "../../../common/config/node-attributes.js";
import { validateTags } from "../../../common/config/schema/tags.js";
import { tagsField } from "../../../common/model/tags.js";
import { nodeKey } from "../../../common/model/node.js";
import type { NodeRef, Overlay, OverlayKind } from "../../../common/model/node.js";
import type { SetNodeIntentRequest } from "../../../proto/gen/clusterduck/v1/control_pb.js";
import type { Command } from "../../state/commands.js";
import type { NodeRecord, RequestRecord } from "../../state/model.js";
import { hasFlappedRecently } from "../../state/nodes/damping.js";
import type { Requester } from "../../replica/replica.js";
import { clusterNodes } from "../../state/state.js";
import type { ControlContext, ControlHandlers } from "../context.js";
import {
  selectNodes,
  readNodeRef,
  requireCluster,
  requireNode,
  readExpiry,
  readReason,
} from "../rpc/arguments.js";
import { requesterOf, oncePerRequest, proposeFor, requireFeature } from "../rpc/propose.js";
import { removeAfterSwitchovers } from "../rpc/removal.js";
import { nodeView } from "../views/node.js";
import { lookUpWithBarrier } from "../rpc/read-barrier.js";
import { allows } from "../../state/features.js";

type NodeMethods = ControlHandlers<"listNodes" | "addNode" | "removeNode" | "setNodeIntent">;

/** Each intent either sets an override, or clears overrides of certain kinds. */
const INTENTS: Readonly<
  Record<string, { readonly set: OverlayKind } | { readonly end: readonly OverlayKind[] }>
> = {
  enable: { end: ["disabled", "drain", "maintenance", "spare"] },
  disable: { set: "disabled" },
  drain: { set: "drain" },
  undrain: { end: ["drain"] },
  maintenance: { set: "maintenance" },
  "end-maintenance": { end: ["maintenance"] },
  spare: { set: "spare" },
};
/** Per cluster. Without a limit, a caller could add nodes until the coordinators run out of memory. */
const NODES_MAX = 10_000;

/** The control methods that list, add and remove nodes, and set their overrides (`Overlay`). */
export function nodeMethods(context: ControlContext): NodeMethods {
  const { replica } = context;
  const respond = ({ index, node }: NodeChangeResult) => ({
    node: nodeView(node, context),
    index: BigInt(index),
  });
  return {
    listNodes: async (request) => {
      const nodes = selectNodes(replica.state, request);
      return { nodes: nodes.map((node) => nodeView(node, context)), index: BigInt(replica.state.index) };
    },

    addNode: async (request, call) => {
      const requester = requesterOf(request, call);
      const node = readNodeRef(request.node);
      const attributes = validateNodeAttributes(request.attributes ?? {});
      const { isIdempotent } = request;
      const tags = validateTags(request.tags);
      if (tags.length > 0) await requireFeature(context, "tags", "tags");
      const command = { type: "addNode", node, attributes, ...tagsField(tags), isIdempotent } as const;
      const added = (result: NodeChangeResult) => ({
        ...respond(result),
        isUnchanged: result.node.epoch !== result.index,
      });
      return oncePerRequest(replica, requester, command.type, {
        execute: async () => {
          await lookUpWithBarrier(replica, () => requireCluster(replica.state, node.cluster));
          const { length } = clusterNodes(replica.state, node.cluster);
          if (length >= NODES_MAX)
            throw new ClusterduckError(
              "CONFLICT",
              `Cannot add a node: cluster "${node.cluster}" already has ${length} nodes`,
              {
                hint: "List further nodes in the configuration file, or delete unused ones with duckctl nodes remove",
              },
            );
          return added(await proposeNodeChange(context, requester, command));
        },
        replay: (first) => added(recordedResult(context, node, first)),
      });
    },

    removeNode: async (request, call) => {
      const requester = requesterOf(request, call);
      const node = readNodeRef(request.node);
      const command = { type: "removeNode", node, reason: "removed by an operator" } as const;
      return oncePerRequest(replica, requester, command.type, {
        execute: async () => {
          await lookUpWithBarrier(replica, () => requireNode(replica.state, node));
          const remove = () => proposeFor(context, requester, command);
          return removeAfterSwitchovers(context, { ...request, target: node, by: requester.by }, remove);
        },
        replay: ({ index }) => ({ index: BigInt(index) }),
      });
    },

    setNodeIntent: async (request, call) => {
      const requester = requesterOf(request, call);
      const node = readNodeRef(request.node);
      // An "unchanged" response creates no log entry, so it must be based on the latest state.
      await replica.readBarrier();
      return oncePerRequest(replica, requester, "setOverlay", {
        execute: async () => {
          const record = requireNode(replica.state, node);
          const nowMs = context.clock.wallMs();
          const overlay = overlayFor(request, record, nowMs);
          const endsPenalties =
            request.intent === "enable" &&
            (record.requestFailures?.phase === "ejected" ||
              (hasFlappedRecently(record, nowMs) && allows(replica.state, "rankedRotation")));
          if (isSameOverlay(overlay, record.overlay) && !endsPenalties) {
            return { ...respond({ index: replica.state.index, node: record }), isUnchanged: true };
          }
          const command = {
            type: "setOverlay",
            node,
            overlay,
            ...(endsPenalties && { endsPenalties }),
          } as const;
          return respond(await proposeNodeChange(context, requester, command));
        },
        replay: (first) => respond(recordedResult(context, node, first)),
      });
    },
  };
}

/** A node as it was right after the change at log index `index`. */
type NodeChangeResult = { readonly index: number; readonly node: NodeRecord };

function recordedResult({ replica }: ControlContext, ref: NodeRef, first: RequestRecord): NodeChangeResult {
  const { index, node } = first;
  const current = replica.state.nodes.get(nodeKey(ref));
  if (node === undefined) return { index, node: requireNode(replica.state, ref) };
  return { index, node: { ...node, attributes: current?.attributes ?? {}, ...tagsField(current?.tags) } };
}

/** Commits a command and returns the node as it was right then. Later commands may already have changed it. */
async function proposeNodeChange(
  context: ControlContext,
  requester: Requester,
  command: Extract<Command, { readonly type: "addNode" | "setOverlay" }>,
): Promise<NodeChangeResult> {
  const { replica } = context;
  const key = nodeKey(command.node);
  const nodeByIndex = new Map<number, NodeRecord>();
  const unsubscribe = replica.onApplied(({ position, command: applied }) => {
    const isNodeChange = applied?.type === "addNode" || applied?.type === "setOverlay";
    if (!isNodeChange || nodeKey(applied.node) !== key) return;
    const record = replica.state.nodes.get(key);
    if (record !== undefined) nodeByIndex.set(position.index, record);
  });
  try {
    const index = await proposeFor(context, requester, command);
    const node = nodeByIndex.get(index);
    if (node !== undefined) return { index, node };
    const first = replica.state.requests.get(requester.requestId);
    if (first !== undefined) return recordedResult(context, command.node, first);
    return { index, node: requireNode(replica.state, command.node) };
  } finally {
    unsubscribe();
  }
}

function isSameOverlay(left: Overlay | null, right: Overlay | null): boolean {
  return left?.kind === right?.kind && left?.reason === right?.reason && left?.untilMs === right?.untilMs;
}

function overlayFor(request: SetNodeIntentRequest, record: NodeRecord, nowMs: number): Overlay | null {
  const intent = Object.hasOwn(INTENTS, request.intent) ? INTENTS[request.intent] : undefined;
  if (intent === undefined) {
    throw new ClusterduckError(
      "INVALID_ARGUMENT",
      `Unknown intent ${JSON.stringify(request.intent)}: expected one of ${Object.keys(INTENTS).join(", ")}`,
    );
  }
  const untilMs = readExpiry(request, nowMs);
  const reason = readReason(request);
  if ("end" in intent) {
    return record.overlay !== null && intent.end.includes(record.overlay.kind) ? null : record.overlay;
  }
  return { kind: intent.set, reason, untilMs };
}
