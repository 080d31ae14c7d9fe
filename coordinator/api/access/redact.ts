import type { DescField, DescMessage } from "@bufbuild/protobuf";
import type { Grant } from "../../../common/auth/roles.js";
import {
  BalancerSchema,
  ClusterSummarySchema,
  ProblemSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { TextMasks } from "./mask-text.js";
import type { MaskContext } from "./mask-text.js";

type MessageInit = Readonly<Record<string, unknown>>;

/**
 * Removes from a response what the caller may not see. Guests get no fields marked `debug_redact` in the proto files,
 * because they may hold secrets. A caller limited to some clusters gets no messages about other clusters.
 * Only admins get credentials.
 */
export function redact(
  grant: Grant,
  desc: DescMessage,
  response: MessageInit,
  context: MaskContext,
): MessageInit {
  if (grant.role === "admin" && grant.clusters === null) return response;
  return redactMessage(grant, desc, response, new TextMasks(grant, context));
}

function redactMessage(grant: Grant, desc: DescMessage, message: MessageInit, masks: TextMasks): MessageInit {
  const isShared = desc === BalancerSchema || ownersOf(desc, message).length === 0;
  const redactField = (field: DescField, value: unknown): unknown => {
    const inner = field.message;
    if (inner === undefined || inner.name === "Struct") return masks.apply(field, value, isShared);
    if (inner.name === "Timestamp") return value;
    if (field.fieldKind === "message") return redactMessage(grant, inner, value as MessageInit, masks);
    return (value as readonly MessageInit[])
      .filter((each) => isMessageVisible(grant, inner, each))
      .map((each) => redactMessage(grant, inner, each, masks));
  };
  const redacted: Record<string, unknown> = {};
  for (const field of desc.fields) {
    const value = message[field.localName];
    if (value !== undefined && !isHidden(grant, field, message))
      redacted[field.localName] = redactField(field, value);
  }
  return redacted;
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
  const owners = ownersOf(desc, message);
  return owners.length === 0 || owners.some((name) => clusters.includes(name));
}

function ownersOf(desc: DescMessage, message: MessageInit): readonly string[] {
  return CLUSTERS_OF.get(desc)?.(message) ?? ownCluster(message);
}

function ownCluster({ cluster }: MessageInit): readonly string[] {
  return typeof cluster === "string" && cluster !== "" ? [cluster] : [];
}
