import { compareText } from "../../../common/text/compare-text.js";
import { coordinatorIdOf } from "../raft-id.js";
import type { Leadership, ReplicatedLog } from "../replicated-log.js";

/**
 * Translates between the Raft IDs of `log` and the coordinator IDs that all other code uses. A membership has at most
 * one Raft ID per coordinator, because the leader removes the former one first. Only an `add` takes a Raft ID.
 */
export function withCoordinatorIds(log: ReplicatedLog, ownRaftId: string): ReplicatedLog {
  const resolve = (id: string): string =>
    log.status().members.find((each) => coordinatorIdOf(each.id) === id)?.id ?? id;
  const translate = ({ leaderId, ...rest }: Leadership): Leadership => ({
    ...rest,
    leaderId: leaderId === null ? null : coordinatorIdOf(leaderId),
  });
  // While it catches up, a coordinator passes through memberships that list its former Raft ID as a voter.
  const isFormerSelf = (id: string): boolean =>
    id !== ownRaftId && coordinatorIdOf(id) === coordinatorIdOf(ownRaftId);
  return {
    propose: (payload) => log.propose(payload),
    entries: (afterIndex, signal) => log.entries(afterIndex, signal),
    readBarrier: () => log.readBarrier(),
    loadSnapshot: () => log.loadSnapshot(),
    saveSnapshot: (snapshot) => log.saveSnapshot(snapshot),
    close: () => log.close(),
    leadership: () => translate(log.leadership()),
    onLeadership: (callback) => log.onLeadership((leadership) => callback(translate(leadership))),
    members: () =>
      log
        .members()
        .filter((id) => !isFormerSelf(id))
        .map(coordinatorIdOf)
        .sort(),
    status: () => {
      const status = log.status();
      const members = status.members
        .filter(({ id }) => !isFormerSelf(id))
        .map((each) => ({ ...each, id: coordinatorIdOf(each.id), raftId: each.id }))
        .sort((left, right) => compareText(left.id, right.id));
      return { ...status, members };
    },
    changeMembership: (change) =>
      log.changeMembership(change.kind === "add" ? change : { ...change, id: resolve(change.id) }),
    transferLeadership: (to) => log.transferLeadership(to === null ? null : resolve(to)),
  };
}
