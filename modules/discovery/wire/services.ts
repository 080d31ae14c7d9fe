/** Sends service discovery data (each cluster's routable nodes) to agents as protobuf deltas. */
import { createHash } from "node:crypto";
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import { memoizeByObject } from "../../../common/memoize.js";
import type { FencingToken } from "../../../common/model/delivery.js";
import type { ServiceNode, ServiceNodes, Services } from "../../../common/model/discovery/services.js";
import { isSameTags, tagsField } from "../../../common/model/tags.js";
import { fromName, fromUint64, toUint64 } from "../../../common/wire/values.js";

type Message = Init<typeof pb.ServicesSchema>;

/** Encodes the delta from `before` to `after`, or the full list if `before` is null. */
export function encodeServices(position: FencingToken, before: Services | null, after: Services): Message {
  const known = before ?? new Map<string, ServiceNodes>();
  const changed = [...after].flatMap(([cluster, nodes]) => {
    const old = known.get(cluster);
    if (old === nodes) return [];
    const updated = [...nodes.values()].filter((node) => !isSame(old?.get(node.addr), node));
    const removed = [...(old?.keys() ?? [])].filter((addr) => !nodes.has(addr));
    const isChanged = old === undefined || updated.length > 0 || removed.length > 0;
    return isChanged ? [{ cluster, nodes: updated.map(toNode), removed }] : [];
  });
  return {
    term: toUint64(position.term),
    index: toUint64(position.index),
    isFull: before === null,
    changed,
    removed: [...known.keys()].filter((cluster) => !after.has(cluster)),
  };
}

export function hasServiceChanges({ isFull, changed, removed }: Message): boolean {
  return isFull === true || (changed?.length ?? 0) > 0 || (removed?.length ?? 0) > 0;
}

/** Applies a message to `before`. @throws ClusterduckError INVALID_ARGUMENT */
export function decodeServices(
  before: Services,
  wire: pb.Services,
): { readonly position: FencingToken; readonly services: Services } {
  const services = new Map(wire.isFull ? [] : before);
  for (const cluster of wire.removed) services.delete(cluster);
  for (const change of wire.changed) {
    const cluster = fromName(change.cluster, "a service's cluster");
    const nodes = new Map(services.get(cluster));
    for (const addr of change.removed) nodes.delete(addr);
    for (const node of change.nodes) nodes.set(fromName(node.addr, "a service's address"), fromNode(node));
    services.set(cluster, nodes);
  }
  const position = { term: fromUint64(wire.term, "the term"), index: fromUint64(wire.index, "the index") };
  return { position, services };
}

/** A hash that does not depend on the order of clusters and nodes. */
export const servicesDigest = memoizeByObject((services: Services): string => {
  const parts = [...services].map(([cluster, nodes]) => `${JSON.stringify(cluster)} ${digestOfNodes(nodes)}`);
  return hashOf(parts.sort().join("\n"));
});

export function isSameNodes(left: ServiceNodes | undefined, right: ServiceNodes | undefined): boolean {
  if (left === right) return true;
  if (left?.size !== right?.size || left === undefined || right === undefined) return false;
  return [...left.values()].every((node) => isSame(right.get(node.addr), node));
}

const digestOfNodes = memoizeByObject((nodes: ServiceNodes): string => {
  // Without tags, this is the digest that older versions compute.
  const lines = [...nodes.values()].map((node) => JSON.stringify([...fieldsOf(node), ...(node.tags ?? [])]));
  return hashOf(lines.sort().join("\n"));
});

export function hashOf(text: string): string {
  return createHash("sha256").update(text).digest("base64url").slice(0, 22);
}

function toNode({ tags = [], ...node }: ServiceNode): Omit<pb.ServiceNode, "$typeName"> {
  return { ...node, tags: [...tags] };
}

function fromNode(wire: pb.ServiceNode): ServiceNode {
  const { addr, ip, weight, isBackup, isActive, isPrimary, isReplica, networkIdentity } = wire;
  return {
    addr,
    ip,
    weight,
    isBackup,
    isActive,
    isPrimary,
    isReplica,
    networkIdentity,
    ...tagsField(wire.tags),
  };
}

function isSame(left: ServiceNode | undefined, right: ServiceNode): boolean {
  if (left === undefined || left === right) return left === right;
  const fields = fieldsOf(right);
  return isSameTags(left.tags, right.tags) && fieldsOf(left).every((field, at) => field === fields[at]);
}

function fieldsOf(node: ServiceNode): readonly unknown[] {
  const { addr, ip, weight, isBackup, isActive, isPrimary, isReplica, networkIdentity } = node;
  return [addr, ip, weight, isBackup, isActive, isPrimary, isReplica, networkIdentity];
}
