/**
 * A leader renews the lease of an agent that it does not hear by renaming its own connection to that agent's server.
 *
 * A name can arrive arbitrarily late, so the agent needs a time that is certainly before the quorum's confirmation.
 * The leader has renewal N + 2 confirmed only after Redis has acknowledged N + 1. If the agent still saw N in the reply
 * to a request, N + 2 and all later renewals therefore count from that request.
 */
import { LEADER_NAME_PREFIX } from "./takeover.js";

/** For each connection of a leader: the renewal that the agent saw, and when it requested that list. */
export type SeenRenewals = ReadonlyMap<string, { readonly serial: number; readonly askedMs: number }>;

export type NamedLease = { readonly askedMs: number; readonly leaseMs: number };

const RENEWAL = new RegExp(` name=${LEADER_NAME_PREFIX}(\\S+)/lease/(\\d+)/(\\d+) `, "g");

/** @param list The reply to a CLIENT LIST that was sent at `askedMs`. */
export function readRenewals(
  before: SeenRenewals,
  list: string,
  askedMs: number,
): { readonly seen: SeenRenewals; readonly leases: readonly NamedLease[] } {
  const seen = new Map<string, { readonly serial: number; readonly askedMs: number }>();
  const leases: NamedLease[] = [];
  for (const [, connection = "", serialText, leaseMs] of list.matchAll(RENEWAL)) {
    const [serial, last] = [Number(serialText), before.get(connection)];
    if (last !== undefined && serial >= last.serial + 2)
      leases.push({ askedMs: last.askedMs, leaseMs: Number(leaseMs) });
    seen.set(connection, last !== undefined && serial === last.serial + 1 ? last : { serial, askedMs });
  }
  return { seen, leases };
}
