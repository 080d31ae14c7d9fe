/** How a coordinator describes itself to the others, and the checks of a caller's claimed identity. */
import { randomUUID } from "node:crypto";
import { ClusterduckError, invalidArgument } from "../../common/errors.js";
import { canonicalAddress } from "../../common/model/address.js";
import { networkIdentity } from "../../common/net/host-identity.js";
import { describeIdentity } from "../../common/tls/identity.js";
import type { TlsIdentity } from "../../common/tls/identity.js";
import { issueCommand } from "../../common/tls/problems.js";
import { VERSION } from "../../common/version.js";
import { fromName, invalidMessage } from "../../common/wire/values.js";
import type { CoordinatorIdentity } from "../../proto/gen/clusterduck/v1/tier_pb.js";
import type { ReplicatedLog } from "../log/replicated-log.js";
import type { Command } from "../state/commands.js";
import { FEATURE_LEVEL } from "../state/features.js";
import type { Founder } from "./joining/bootstrap-protocol.js";

/** A coordinator's description of itself, as committed to the log. */
export type TierMember = Extract<Command, { type: "setMember" }>["member"];

/** One process of a coordinator. `bootId` changes at every start. */
export type RunningMember = TierMember & { readonly bootId: string };

export function founderOf(member: Pick<TierMember, "id" | "raftAddress" | "diskId">): Founder {
  return { id: member.id, address: member.raftAddress, diskId: member.diskId };
}

/** @throws ClusterduckError INVALID_ARGUMENT, naming the field and its valid values. */
export function decodeMember(wire: CoordinatorIdentity | undefined): RunningMember {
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

/** The owner recorded for trigger runs. It identifies one process of one coordinator. */
export function runOwnerOf({ id, bootId }: Pick<RunningMember, "id" | "bootId">): string {
  return `coordinator:${id}#${bootId}`;
}

/** This coordinator's identity. Each address is empty until its server listens. */
export class OwnIdentity {
  agentAddress = "";
  httpAddress = "";
  sentinelAddress = "";
  readonly #fixed: Omit<RunningMember, "agentAddress" | "httpAddress">;

  constructor({ id, raftAddress, diskId }: Pick<RunningMember, "id" | "raftAddress" | "diskId">) {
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

  self(): RunningMember {
    const { agentAddress, httpAddress, sentinelAddress } = this;
    const addresses = { agentAddress, httpAddress, ...(sentinelAddress === "" ? {} : { sentinelAddress }) };
    return { ...this.#fixed, ...addresses };
  }
}

const COORDINATOR_ID = /^[A-Za-z0-9][A-Za-z0-9._:@-]{0,127}$/;

/** @param label The value's name in the error message. @throws ClusterduckError INVALID_ARGUMENT */
export function assertCoordinatorId(id: string, label: string): void {
  if (COORDINATOR_ID.test(id)) return;
  const quoted = JSON.stringify(id.slice(0, 200));
  throw invalidArgument(`${label} ${quoted}`, "1 to 128 letters, digits or any of . _ : @ -");
}

/**
 * Prevents impersonation: `id` must be the name in the caller's certificate. `identity` is null without TLS.
 * @throws ClusterduckError PERMISSION_DENIED
 */
export function assertCertifiedAs(id: string, identity: TlsIdentity | null): void {
  if (identity === null || identity.name === id) return;
  throw new ClusterduckError(
    "PERMISSION_DENIED",
    `The certificate was issued to ${describeIdentity(identity)}, but the coordinator's ID is "${id}"`,
    `Issue a new certificate with ${issueCommand("member", id)}, or set coordinator.id to ${identity.name}`,
  );
}

/**
 * Only current members may forward calls, and a certificate outlives membership. `identity` is null without TLS.
 * @throws ClusterduckError PERMISSION_DENIED
 */
export function assertIsMember(log: Pick<ReplicatedLog, "status">, identity: TlsIdentity | null): void {
  if (identity === null || log.status().members.some(({ id }) => id === identity.name)) return;
  throw new ClusterduckError(
    "PERMISSION_DENIED",
    `Cannot accept a forwarded request from ${describeIdentity(identity)}: it is not a member of this coordinator tier`,
    "List the members: duckctl coordinators list",
  );
}
