/** On a follower, passes on the lease requests of agents that do not reach the leader, and returns its responses. */
import type { LeaseRequest, LeaseResponse } from "../../../../common/model/redis/lease.js";
import type { ReplicatedLog } from "../../../../coordinator/log/replicated-log.js";
import type { RedisFleet } from "../redis-fleet.js";

export type LeaseRelayOptions = {
  readonly log: Pick<ReplicatedLog, "leadership">;
  readonly fleet: Pick<RedisFleet, "lease" | "listen">;
  /** Resolves to the leader's response, or to null if it has none. Rejects if the leader is unreachable or too old. */
  readonly relayLease: (
    leaderId: string,
    agentId: string,
    request: LeaseRequest,
  ) => Promise<LeaseResponse | null>;
};

/** Returns a function that stops relaying. */
export function relayLeases({ log, fleet, relayLease }: LeaseRelayOptions): () => void {
  /** One call per leader and agent, so that relaying cannot multiply the load on a slow leader. */
  const inFlight = new Set<string>();
  const relay = async (agentId: string, request: LeaseRequest): Promise<void> => {
    const { isLeader, leaderId } = log.leadership();
    const key = `${leaderId} ${agentId}`;
    if (request.needsRelay !== true || isLeader || leaderId === null || inFlight.has(key)) return;
    inFlight.add(key);
    const response = await relayLease(leaderId, agentId, request).catch(() => null);
    inFlight.delete(key);
    if (response !== null) fleet.lease(agentId, { ...response, isRelayed: true });
  };
  return fleet.listen({ onLeaseRequest: (agentId, request) => void relay(agentId, request) });
}
