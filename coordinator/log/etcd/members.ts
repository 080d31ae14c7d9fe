/** Membership changes and leadership transfer for the etcd log. */
import { ClusterduckError } from "../../../common/errors.js";
import type { MembershipChange } from "../raft/membership/membership.js";
import type { EtcdContext } from "./context.js";
import { isPresent, isUnchanged, put, remove } from "./client/operations.js";
import type { LeaderKey } from "./tier-record.js";

type LeaderContext = EtcdContext & {
  readonly leader: LeaderKey | null;
};

/** Removes a member or changes its address. Adding one is rejected, because coordinators register themselves. */
export async function changeMembership(context: LeaderContext, change: MembershipChange): Promise<void> {
  const { client, keys, record } = context;
  const { kind, id } = change;
  const action = `Cannot ${kind} coordinator "${id}"`;
  const leader = requireLeadership(context, action);
  if (kind === "add") throw selfRegistrationError(id);
  if (kind === "promote" || kind === "demote")
    throw conflict(`${action}: when the state is in etcd, every coordinator is a voter`);
  const registration = record.member(id);
  if (registration === null) throw conflict(`${action}: it is not a member`);
  if (kind === "remove" && record.members().length === 1)
    throw conflict(`${action}: it is the only coordinator`, "Add another coordinator first");
  const { succeeded } = await client.transact({
    compare: [isUnchanged(keys.leader, leader.revision), isPresent(keys.member(id))],
    success:
      kind === "remove"
        ? [remove(keys.member(id)), remove(keys.presence(id)), put(keys.removed(id), "")]
        : [put(keys.member(id), JSON.stringify({ ...registration, address: change.address }))],
  });
  if (!succeeded) throw notLeaderError(action);
}

/** Rewrites the leader key with the target's ID, and attaches it to the target's lease. */
export async function transferLeadership(context: LeaderContext, to: string | null): Promise<void> {
  const { client, keys, record, memberId } = context;
  const action = "Cannot transfer leadership";
  const leader = requireLeadership(context, action);
  if (to === memberId) throw conflict(`${action} to "${to}": it is already the leader`);
  const others = record.members().filter(({ id }) => id !== memberId && record.presence(id) !== null);
  const successor = others.find(({ id }) => to === null || id === to);
  if (successor === undefined)
    throw to === null
      ? conflict(`${action}: no other coordinator is running`, "Start or add another coordinator first")
      : conflict(`${action} to "${to}": it is not running`, "Start it, or choose another coordinator");
  const presence = record.presence(successor.id);
  const { succeeded } = await client.transact({
    compare: [
      isUnchanged(keys.leader, leader.revision),
      isUnchanged(keys.presence(successor.id), presence?.modRevision ?? 0n),
    ],
    success: [put(keys.leader, successor.id, presence?.lease)],
  });
  if (!succeeded) throw notLeaderError(action);
}

export function selfRegistrationError(id: string): ClusterduckError {
  return conflict(
    `Cannot add coordinator "${id}": when the state is in etcd, a coordinator registers itself at startup`,
    "Give it the same coordinator.store.etcd settings as the other coordinators, then start it",
  );
}

function conflict(message: string, hint?: string): ClusterduckError {
  return new ClusterduckError("CONFLICT", message, { hint });
}

function requireLeadership({ leader, memberId }: LeaderContext, action: string): LeaderKey {
  if (leader?.id !== memberId) throw notLeaderError(action);
  return leader;
}

function notLeaderError(action: string): ClusterduckError {
  return new ClusterduckError("NOT_LEADER", `${action}: this coordinator is not the leader`, {
    hint: "Try again in a moment",
  });
}
