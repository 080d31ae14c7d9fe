/** Both ends of the calls between coordinators: relayed lease requests, and probes for the failover checklist. */
import type { ServiceHandlers } from "../../../common/grpc/service.js";
import { TIMING } from "../../../common/model/redis/failover-timing.js";
import type { CoordinatorCore } from "../../../coordinator/module.js";
import type { TierService } from "../../../proto/gen/clusterduck/v1/tier_pb.js";
import type { FailoverManager } from "../failover/failover-manager.js";
import type { LeaseRelayOptions } from "../failover/leases/lease-relay.js";
import type { CoordinatorProber } from "../readiness/coordinator-checks.js";
import { probeFromThisHost } from "../readiness/host-probe.js";
import { decodeLease, decodeLeaseRequest, encodeLease, encodeLeaseRequest } from "../wire/lease.js";

export type RedisPeerMethods = Pick<ServiceHandlers<typeof TierService>, "probeCluster" | "relayLease">;

export function redisPeerMethods(
  { config: { dataDir }, membership, replica, logClock: clock }: CoordinatorCore,
  failovers: Pick<FailoverManager, "onRelayedLease">,
): RedisPeerMethods {
  return {
    probeCluster: async ({ cluster }, { signal }) => {
      // The leader may have just changed the password in the configuration.
      await replica.readBarrier();
      return probeFromThisHost(cluster, { state: replica.state, dataDir, clock, signal });
    },
    relayLease: async ({ agentId, request, relayedBy }, { identity: caller }) => {
      membership.assertIsMember(caller);
      const lease =
        request &&
        (await failovers.onRelayedLease(agentId, decodeLeaseRequest(request), caller?.name ?? relayedBy));
      return lease == null ? {} : { lease: encodeLease(lease) };
    },
  };
}

export function leaseRelay({ config, peers }: CoordinatorCore): LeaseRelayOptions["relayLease"] {
  return async (leaderId, agentId, request) => {
    const call = { agentId, relayedBy: config.id, request: encodeLeaseRequest(request) };
    const response = await peers()?.to(leaderId).relayLease(call, { timeoutMs: TIMING.commandMs });
    return response?.lease === undefined ? null : decodeLease(response.lease);
  };
}

/** Longer than the other coordinator waits for a Redis server. */
export const PROBE_TIMEOUT_MS = 3_500;

export function coordinatorProber({
  config,
  replica,
  watch,
  peers,
  clock,
}: CoordinatorCore): CoordinatorProber {
  const { id: ownId, dataDir } = config;
  return {
    members: () =>
      [
        { id: ownId, state: "answers" as const },
        ...(peers() === null ? [] : watch.members().filter(({ isSelf }) => !isSelf)),
      ].map(({ id, state }) => ({
        id,
        state,
        networkIdentity: replica.state.members.get(id)?.networkIdentity,
      })),
    probe: (id, cluster, signal) => {
      const other = id === ownId ? undefined : peers()?.to(id);
      return other === undefined
        ? probeFromThisHost(cluster, { state: replica.state, dataDir, clock, signal })
        : other.probeCluster({ cluster }, { signal, timeoutMs: PROBE_TIMEOUT_MS });
    },
  };
}
