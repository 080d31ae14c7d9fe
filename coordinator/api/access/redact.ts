import type { DescField, DescMessage } from "@bufbuild/protobuf";
import type { Grant } from "../../../common/auth/roles.js";
import {
  BalancerSchema,
  ClusterSummarySchema,
  ProblemSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";

type MessageInit = Readonly<Record<string, unknown>>;

/**
 * Removes from a response what the caller may not see. Guests get no fields marked `debug_redact` in the proto files,
 * because they may hold secrets. A caller limited to some clusters gets no messages about other clusters.
 */
export function redact(grant: Grant, desc: DescMessage, response: MessageInit): MessageInit {
  if (grant.role !== "guest" && grant.clusters === null) return response;
  const redacted: Record<string, unknown> = {};
  for (const field of desc.fields) {
    const value = response[field.localName];
    if (value !== undefined && !isHidden(grant, field, response))
      redacted[field.localName] = redactField(grant, field, value);
  }
  return redacted;
}

function redactField(grant: Grant, field: DescField, value: unknown): unknown {
  // Well-known types (timestamps, JSON structs) have nothing to redact.
  if (field.message?.typeName.startsWith("google.protobuf.") === true) return value;
  if (field.fieldKind === "message" && field.oneof === undefined)
    return redact(grant, field.message, value as MessageInit);
  if (field.fieldKind !== "list" || field.listKind !== "message") return value;
  const { message } = field;
  return (value as readonly MessageInit[])
    .filter((each) => isMessageVisible(grant, message, each))
    .map((each) => redact(grant, message, each));
}

function isHidden({ role, clusters }: Grant, field: DescField, { clusters: owners }: MessageInit): boolean {
  if (field.proto.options?.debugRedact !== true) return false;
  // A load balancer's configuration text reveals every cluster that it serves.
  const isShared = field.parent === BalancerSchema && clusters !== null;
  return (
    role === "guest" || (isShared && !(owners as readonly string[]).every((name) => clusters.includes(name)))
  );
}

/** The clusters that a message belongs to, for types without a `cluster` field. Empty means visible to all. */
const CLUSTERS_OF = new Map<DescMessage, (message: MessageInit) => readonly string[]>([
  [ClusterSummarySchema, ({ name }) => [String(name)]],
  [BalancerSchema, ({ clusters }) => clusters as readonly string[]],
  [
    ProblemSchema,
    ({ subject }) => /^(?:node|cluster|trigger) ([^/ ]+)/.exec(String(subject))?.slice(1) ?? [],
  ],
]);

export function isMessageVisible({ clusters }: Grant, desc: DescMessage, message: MessageInit): boolean {
  if (clusters === null) return true;
  const owners = CLUSTERS_OF.get(desc)?.(message) ?? ownCluster(message);
  return owners.length === 0 || owners.some((name) => clusters.includes(name));
}

function ownCluster({ cluster }: MessageInit): readonly string[] {
  return typeof cluster === "string" && cluster !== "" ? [cluster] : [];
}
