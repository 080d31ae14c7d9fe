import { ClusterduckError } from "../../../common/errors.js";
import type { MembershipChange } from "../raft/membership.js";
import type { EtcdContext } from "./context.js";
import { isThere, isUnchanged, put, remove } from "./operations.js";
import type { Leader, Registration } from "./tier-record.js";

type TierParts = EtcdContext & {
  /** Null: no leader is known. */
  readonly leader: Leader | null;
};

/** As `ReplicatedLog.changeMembership`. Coordinators add themselves: whoever may write into etcd is one. */
export async function changeMembership(tier: TierParts, change: MembershipChange): Promise<void> {
  const { client, keys, record } = tier;
  const { kind, id } = change;
  const action = `Cannot ${kind} coordinator "${id}"`;
  const leader = leading(tier, action);
  if (kind === "add") throw addsItself(id);
  if (kind === "promote" || kind === "demote")
    throw new ClusterduckError(
      "CONFLICT",
      `${action}: when the state is in etcd, every coordinator is a voter`,
    );
  const known = record.member(id);
  if (known === null) throw new ClusterduckError("CONFLICT", `${action}: it is not a member`);
  if (kind === "remove" && record.members().length === 1)
    throw new ClusterduckError("CONFLICT", `${action}: it is the only coordinator`, {
      hint: "Add another coordinator first",
    });
  const moved = (address: string): Registration => ({ ...known, address });
  const { succeeded } = await client.transact({
    compare: [isUnchanged(keys.leader, leader.revision), isThere(keys.member(id))],
    success:
      kind === "remove"
        ? [remove(keys.member(id)), remove(keys.presence(id)), put(keys.removed(id), "")]
        : [put(keys.member(id), JSON.stringify(moved(change.address)))],
  });
  if (!succeeded) throw notLeader(action);
}

/** As `ReplicatedLog.transferLeadership`: it hangs on the other one's life from then on. */
export async function transferLeadership(tier: TierParts, to: string | null): Promise<void> {
  const { client, keys, record, memberId } = tier;
  const action = "Cannot transfer leadership";
  const leader = leading(tier, action);
  if (to === memberId)
    throw new ClusterduckError("CONFLICT", `${action} to "${to}": it is already the leader`);
  const others = record.members().filter(({ id }) => id !== memberId && record.presence(id) !== null);
  const next = others.find(({ id }) => to === null || id === to);
  if (next === undefined) {
    throw new ClusterduckError(
      "CONFLICT",
      to === null ? `${action}: no other coordinator is running` : `${action} to "${to}": it is not running`,
      {
        hint:
          to === null ? "Start or add another coordinator first" : "Start it, or choose another coordinator",
      },
    );
  }
  const presence = record.presence(next.id);
  const { succeeded } = await client.transact({
    compare: [
      isUnchanged(keys.leader, leader.revision),
      isUnchanged(keys.presence(next.id), presence?.modRevision ?? 0n),
    ],
    success: [put(keys.leader, next.id, presence?.lease)],
  });
  if (!succeeded) throw notLeader(action);
}

/** Nobody lets it in. */
export function addsItself(id: string): ClusterduckError {
  return new ClusterduckError(
    "CONFLICT",
    `Cannot add coordinator "${id}": when the state is in etcd, a coordinator registers itself at startup`,
    { hint: "Give it the same coordinator.store.etcd settings as the other coordinators, then start it" },
  );
}

function leading({ leader, memberId }: TierParts, action: string): Leader {
  if (leader?.id !== memberId) throw notLeader(action);
  return leader;
}

function notLeader(action: string): ClusterduckError {
  return new ClusterduckError("NOT_LEADER", `${action}: this coordinator is not the leader`, {
    hint: "Try again in a moment",
  });
}
