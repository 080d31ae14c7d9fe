import { randomUUID } from "node:crypto";
import type { MessageInitShape } from "@bufbuild/protobuf";
import { ClusterduckError } from "../../common/errors.js";
import { canonicalAddress } from "../../common/model/address.js";
import { networkIdentity } from "../../common/net/host-identity.js";
import { describeIdentity } from "../../common/tls/identity.js";
import type { TlsIdentity } from "../../common/tls/identity.js";
import { issueCommand } from "../../common/tls/problems.js";
import { VERSION } from "../../common/version.js";
import { fromName, invalidMessage } from "../../common/wire/values.js";
import type {
  CoordinatorIdentity,
  CoordinatorIdentitySchema,
} from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Command } from "../state/commands.js";
import { FEATURE_LEVEL } from "../state/features.js";
import type { Founder } from "./founding.js";

/** What a coordinator tells the others of itself, and what is committed of it. */
export type TierMember = Extract<Command, { type: "setMember" }>["member"];

/** A coordinator in one of its lives. */
export type LivingMember = TierMember & { readonly bootId: string };

/** A member as a founder, and whoever looks for a tier, knows it. */
export function founderOf({
  id,
  raftAddress,
  diskId,
}: Pick<TierMember, "id" | "raftAddress" | "diskId">): Founder {
  return { id, address: raftAddress, diskId };
}

export function encodeMember(member: LivingMember): MessageInitShape<typeof CoordinatorIdentitySchema> {
  return { ...member };
}

/** @throws ClusterduckError INVALID_ARGUMENT that names the field and what would work. */
export function decodeMember(wire: CoordinatorIdentity | undefined): LivingMember {
  if (wire === undefined) throw invalidMessage("the coordinator's identity is missing");
  const { id, raftAddress, agentAddress, httpAddress, version, networkIdentity, diskId, bootId } = wire;
  const { featureLevel, sentinelAddress } = wire;
  assertCoordinatorId(id, "coordinator ID");
  return {
    id,
    raftAddress: canonicalAddress(fromName(raftAddress, "the coordinator's Raft address")),
    agentAddress,
    httpAddress,
    ...(sentinelAddress === "" ? {} : { sentinelAddress }),
    version,
    networkIdentity,
    diskId: fromName(diskId, "the coordinator's disk ID"),
    featureLevel,
    bootId,
  };
}

/** The owner that runs are begun under: one life of one coordinator. */
export function ownerOf({ id, bootId }: Pick<LivingMember, "id" | "bootId">): string {
  return `coordinator:${id}#${bootId}`;
}

/** What a coordinator tells of itself. Its addresses are empty until it serves there. */
export class OwnIdentity {
  agentAddress = "";
  httpAddress = "";
  sentinelAddress = "";
  readonly #fixed: Omit<LivingMember, "agentAddress" | "httpAddress">;

  constructor({ id, raftAddress, diskId }: Pick<LivingMember, "id" | "raftAddress" | "diskId">) {
    this.#fixed = {
      id,
      raftAddress,
      diskId,
      version: VERSION,
      featureLevel: FEATURE_LEVEL,
      networkIdentity: networkIdentity(),
      bootId: randomUUID(),
    };
  }

  /** As it is now. */
  self(): LivingMember {
    const { agentAddress, httpAddress, sentinelAddress } = this;
    const places = { agentAddress, httpAddress, ...(sentinelAddress === "" ? {} : { sentinelAddress }) };
    return { ...this.#fixed, ...places };
  }
}

const COORDINATOR_ID = /^[A-Za-z0-9][A-Za-z0-9._:@-]{0,127}$/;

/** @param what "coordinator id". @throws ClusterduckError INVALID_ARGUMENT that says what would work. */
export function assertCoordinatorId(id: string, what: string): void {
  if (COORDINATOR_ID.test(id)) return;
  throw new ClusterduckError(
    "INVALID_ARGUMENT",
    `Invalid ${what} ${JSON.stringify(id.slice(0, 200))}: expected 1 to 128 letters, digits or any of . _ : @ -`,
  );
}

/**
 * A coordinator speaks for nobody else: its certificate says its name. Null: there is no TLS.
 * @throws ClusterduckError PERMISSION_DENIED
 */
export function assertSpeaksForItself(id: string, identity: TlsIdentity | null): void {
  if (identity === null || identity.name === id) return;
  throw new ClusterduckError(
    "PERMISSION_DENIED",
    `The certificate was issued to ${describeIdentity(identity)}, but the coordinator's ID is "${id}"`,
    {
      hint: `Issue a new certificate with ${issueCommand("member", id)}, or set coordinator.id to ${identity.name}`,
    },
  );
}

/**
 * A certificate outlives its holder's membership: only who is a member may pass calls on. Null: there is no TLS.
 * @throws ClusterduckError PERMISSION_DENIED
 */
export function assertIsMember(log: Pick<ReplicatedLog, "status">, identity: TlsIdentity | null): void {
  if (identity === null || log.status().members.some(({ id }) => id === identity.name)) return;
  throw new ClusterduckError(
    "PERMISSION_DENIED",
    `Cannot accept a forwarded request from ${describeIdentity(identity)}: it is not a member of this coordinator tier`,
    { hint: "List the members: duckctl coordinators list" },
  );
}
