import type { DescField, DescMessage } from "@bufbuild/protobuf";
import type { Grant } from "../../../common/auth/roles.js";
import {
  BalancerSchema,
  ClusterSummarySchema,
  ProblemSchema,
} from "../../../proto/gen/clusterduck/v1/control_pb.js";

type Init = Readonly<Record<string, unknown>>;

/**
 * An answer as far as it is for somebody: guests get none of the fields that the contract marks `debug_redact`, which
 * may hold secrets, and whoever is let in for some clusters hears of no others.
 */
export function within(grant: Grant, desc: DescMessage, answer: Init): Init {
  if (grant.role !== "guest" && grant.clusters === null) return answer;
  const kept: Record<string, unknown> = {};
  for (const field of desc.fields) {
    const value = answer[field.localName];
    if (value !== undefined && !isHidden(grant, field, answer))
      kept[field.localName] = part(grant, field, value);
  }
  return kept;
}

function part(grant: Grant, field: DescField, value: unknown): unknown {
  // Times, and JSON in its own form.
  if (field.message?.typeName.startsWith("google.protobuf.") === true) return value;
  if (field.fieldKind === "message" && field.oneof === undefined)
    return within(grant, field.message, value as Init);
  if (field.fieldKind !== "list" || field.listKind !== "message") return value;
  const { message } = field;
  return (value as readonly Init[])
    .filter((each) => isVisible(grant, message, each))
    .map((each) => within(grant, message, each));
}

function isHidden({ role, clusters }: Grant, field: DescField, { clusters: owners }: Init): boolean {
  if (field.proto.options?.debugRedact !== true) return false;
  // The text of a proxy's configuration is about all clusters that it serves.
  const isShared = field.parent === BalancerSchema && clusters !== null;
  return (
    role === "guest" || (isShared && !(owners as readonly string[]).every((name) => clusters.includes(name)))
  );
}

/** Where a message tells whose it is, if not in a field `cluster`. Empty: nobody's in particular. */
const CLUSTERS_OF = new Map<DescMessage, (message: Init) => readonly string[]>([
  [ClusterSummarySchema, ({ name }) => [String(name)]],
  [BalancerSchema, ({ clusters }) => clusters as readonly string[]],
  [
    ProblemSchema,
    ({ subject }) => /^(?:node|cluster|trigger) ([^/ ]+)/.exec(String(subject))?.slice(1) ?? [],
  ],
]);

/** Whether somebody may hear of a message at all. */
export function isVisible({ clusters }: Grant, desc: DescMessage, message: Init): boolean {
  if (clusters === null) return true;
  const owners = CLUSTERS_OF.get(desc)?.(message) ?? ownCluster(message);
  return owners.length === 0 || owners.some((name) => clusters.includes(name));
}

function ownCluster({ cluster }: Init): readonly string[] {
  return typeof cluster === "string" && cluster !== "" ? [cluster] : [];
}
