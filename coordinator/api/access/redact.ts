import type { DescField, DescMessage } from "@bufbuild/protobuf";
import type { Grant } from "../../../common/auth/roles.js";
import {
  BalancerSchema,
  ClusterSummarySchema,
  ProblemSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";
import { TextMasks } from "./mask-text.js";
import type { FieldMask, MaskContext } from "./mask-text.js";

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
  return redactorOf(grant, desc, new TextMasks(grant, context))(response);
}

/** Inspects the descriptor once, because a response can have 10,000 messages of one type. */
function redactorOf(
  grant: Grant,
  desc: DescMessage,
  masks: TextMasks,
): (message: MessageInit) => MessageInit {
  const fields = desc.fields.map((field) => ({
    field,
    name: field.localName,
    isSensitive: field.proto.options?.debugRedact === true,
    mask: fieldMaskOf(grant, field, masks),
  }));
  return (message) => {
    const isShared = desc === BalancerSchema || ownersOf(desc, message).length === 0;
    let redacted = message;
    for (const { field, name, isSensitive, mask } of fields) {
      const value = message[name];
      if (value === undefined) continue;
      if (isSensitive && isHidden(grant, field, message)) {
        // Only a message without a type name gets the defaults of its missing fields when it is encoded.
        const { [name]: _hidden, $typeName: _type, ...rest } = redacted;
        redacted = rest;
      } else if (value !== "") {
        const masked = mask(value, isShared);
        if (masked === value) continue;
        const copy = { ...redacted };
        copy[name] = masked;
        if ("$typeName" in copy) delete copy["$typeName"];
        redacted = copy;
      }
    }
    return redacted;
  };
}

function fieldMaskOf(grant: Grant, field: DescField, masks: TextMasks): FieldMask {
  const inner = field.message;
  if (inner === undefined || inner.name === "Struct") return masks.maskOf(field);
  if (inner.name === "Timestamp") return (value) => value;
  let redactor: ReturnType<typeof redactorOf> | undefined;
  const redactInner = (value: unknown) =>
    (redactor ??= redactorOf(grant, inner, masks))(value as MessageInit);
  if (field.fieldKind === "message") return redactInner;
  return (value) =>
    (value as readonly MessageInit[]).filter((each) => isMessageVisible(grant, inner, each)).map(redactInner);
}

function isHidden({ role, clusters }: Grant, field: DescField, { clusters: owners }: MessageInit): boolean {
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
