/** Counts the coordinators' votes on one node against its cluster's quorum policy. */
import { majorityOf } from "../../common/model/majority.js";
import type { PolicyConfig } from "../../common/config/schema/cluster.js";
import type { NodeState } from "../../common/model/node.js";
import { counted } from "../../common/text/plural.js";

export type TallyVote = {
  readonly verdict: NodeState;
  /** The voter had fresh evidence, even if its verdict is `unknown`. */
  readonly isInformed: boolean;
};

export type Tally =
  | { readonly kind: "decided"; readonly state: Exclude<NodeState, "unknown">; readonly summary: string }
  /** Neither quorum is reached, so the committed state stays. */
  | { readonly kind: "hold"; readonly summary: string }
  /** Fewer than a majority of coordinators have evidence. After `SILENCE_MS` the node becomes unknown. */
  | { readonly kind: "silent"; readonly summary: string };

export const SILENCE_MS = 10_000;

/** Votes needed to mark a node down. `memberCount` includes unreachable coordinators. */
export function downQuorum(policy: PolicyConfig["quorum"], memberCount: number): number {
  switch (policy) {
    case "majority":
      return majorityOf(memberCount);
    case "any":
      return 1;
    case "all":
      return memberCount;
    default:
      return Math.min(Math.max(1, policy), memberCount);
  }
}

/** Votes needed to mark a node healthy, chosen so that both quorums can never be reached together. */
export function upQuorum(policy: PolicyConfig["quorum"], memberCount: number): number {
  return memberCount - downQuorum(policy, memberCount) + 1;
}

/**
 * Quorums are based on `memberCount`, even if some coordinators have not voted. Down votes also count towards degraded,
 * because a node with a mix of both is not healthy.
 */
export function tally(
  votes: readonly TallyVote[],
  policy: PolicyConfig["quorum"],
  memberCount: number,
): Tally {
  const count = (state: NodeState): number => votes.filter((vote) => vote.verdict === state).length;
  const down = count("down");
  const unhealthy = down + count("degraded");
  const healthy = count("healthy");
  const needed = downQuorum(policy, memberCount);
  const neededUp = upQuorum(policy, memberCount);
  const coordinators = counted(memberCount, "coordinator");
  if (down >= needed) return decided("down", `${down} of ${coordinators} voted down, ${needed} needed`);
  if (unhealthy >= needed)
    return decided("degraded", `${unhealthy} of ${coordinators} voted degraded or down, ${needed} needed`);
  if (healthy >= neededUp)
    return decided("healthy", `${healthy} of ${coordinators} voted healthy, ${neededUp} needed`);
  const informed = votes.filter((vote) => vote.isInformed).length;
  if (informed < majorityOf(memberCount))
    return { kind: "silent", summary: `recent check results on only ${informed} of ${coordinators}` };
  const summary = `no quorum: ${down} down, ${unhealthy - down} degraded and ${healthy} healthy of ${counted(memberCount, "vote")}; down needs ${needed}, healthy needs ${neededUp}`;
  return { kind: "hold", summary };
}

function decided(state: Exclude<NodeState, "unknown">, summary: string): Tally {
  return { kind: "decided", state, summary };
}
