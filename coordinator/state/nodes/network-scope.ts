/** A loopback or unix address is valid only in one network namespace. */
import { memoizeByObject } from "../../../common/memoize.js";
import { isLocalAddress } from "../../../common/net/loopback.js";
import type { NodeRecord, StateView } from "../model.js";

/** The identity of the network in which a node's address is valid. Empty if it is valid everywhere, null if unknown. */
export function networkScopeOf(
  record: NodeRecord,
  {
    state,
    networkIdentity,
  }: { readonly state: Pick<StateView, "members" | "agents">; readonly networkIdentity: string },
): string | null {
  if (!hasLocalAddress(record)) return "";
  const declarer = record.declaredBy === null ? undefined : state.agents.get(record.declaredBy);
  return declarer?.networkIdentity ?? commonNetwork(state, networkIdentity);
}

/** The network of the configuration's loopback addresses. Null if the coordinators are in different networks. */
export function commonNetwork({ members }: Pick<StateView, "members">, ownNetwork: string): string | null {
  for (const { removedAtMs, networkIdentity } of members.values())
    if (removedAtMs === null && networkIdentity !== ownNetwork) return null;
  return ownNetwork;
}

/** Cached, because parsing costs more than the rest of a lookup. */
const hasLocalAddress = memoizeByObject(({ addr }: NodeRecord): boolean => isLocalAddress(addr));
