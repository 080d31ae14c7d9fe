/** Computes the health of the members and the quorum, and describes it for operators. Pure. */
import { majorityOf } from "../../../common/model/majority.js";
import { counted } from "../../../common/text/plural.js";
import { formatUtcTime } from "../../../common/text/time-format.js";
import type { Leadership, MemberTrouble, MemberProblem, MemberStatus } from "../../log/replicated-log.js";

/** What a coordinator reports about itself. A report proves that it is running, even if its log does not respond. */
export type SelfReport = {
  /** Why it cannot commit. */
  readonly trouble?: MemberTrouble;
  /** What will keep it from committing unless an operator acts: `disk-low`. */
  readonly warning?: MemberTrouble;
  readonly observed?: readonly ObservedProblem[];
};

/** A problem that only one coordinator can see, such as its own overload or a peer that it refuses. */
export type ObservedProblem = {
  readonly severity: "error" | "warning";
  readonly subject: string;
  readonly message: string;
  readonly hint: string;
  readonly consequence?: string;
};

export type MemberHealth = SelfReport & {
  readonly id: string;
  readonly role: MemberStatus["role"];
  readonly address: string;
  readonly isSelf: boolean;
  /** `answers`: responding. `unknown`: a follower's view of another, or no response since the leader was lost. */
  readonly state: "answers" | "missing" | "unknown";
  /** How long the member has been silent while messages were expected. Null if unknown. */
  readonly silentMs: number | null;
  /** Time since the last message, regardless of leader changes. Null if there was none, or if unknown. */
  readonly unheardMs: number | null;
  readonly matchIndex: number | null;
  /** What prevents the member from participating until an operator acts, if known. */
  readonly problem?: MemberProblem;
};

export type TierView = {
  readonly selfId: string;
  readonly leadership: Leadership;
  readonly peers: readonly MemberStatus[];
  /** How long this coordinator has been the leader, or without one. Only then does it contact all members. */
  readonly sinceMs: number;
  readonly reportOf?: (id: string) => SelfReport;
};

/** Long enough for several heartbeats and an election. */
export const MISSING_AFTER_MS = 3_000;

export function memberHealthOf(view: TierView): readonly MemberHealth[] {
  return view.peers.map((peer) => {
    const isSelf = peer.id === view.selfId;
    const silentMs = isSelf ? 0 : silenceOf(peer, view);
    const state = isSelf ? "answers" : stateOf(peer, silentMs, view);
    const { id, role, address, matchIndex, problem } = peer;
    const unheardMs = silentMs === null || isSelf ? silentMs : peer.silentMs;
    const health = { id, role, address, isSelf, state, silentMs, unheardMs, matchIndex } as const;
    return { ...health, ...(problem === undefined ? {} : { problem }), ...view.reportOf?.(id) };
  });
}

/** After the loss of a leader, all members are contacted immediately, and only a response since then counts. */
function stateOf(
  peer: MemberStatus,
  silentMs: number | null,
  { leadership, sinceMs }: TierView,
): MemberHealth["state"] {
  if (silentMs === null) return "unknown";
  if (peer.awayMs !== undefined || silentMs >= MISSING_AFTER_MS) return "missing";
  return leadership.leaderId === null && silentMs >= sinceMs ? "unknown" : "answers";
}

/** Silence counts only from when messages were expected, but a closed connection always counts. */
function silenceOf(peer: MemberStatus, { leadership, sinceMs }: TierView): number | null {
  const { isLeader, leaderId } = leadership;
  // The connection to a stalled member closes some time after it fell silent.
  const awayMs = peer.awayMs ?? 0;
  if (isLeader || leaderId === null) return Math.max(awayMs, Math.min(peer.silentMs ?? Infinity, sinceMs));
  return peer.id === leaderId ? Math.max(awayMs, peer.silentMs ?? 0) : null;
}

export type QuorumStatus = {
  readonly voters: number;
  readonly answering: number;
  /** Known to be unavailable. Voters in the state `unknown` count neither here nor in `answering`. */
  readonly missing: number;
  readonly needed: number;
};

export function quorumStatusOf(members: readonly MemberHealth[]): QuorumStatus {
  const voters = members.filter(({ role }) => role === "voter");
  return {
    voters: voters.length,
    answering: voters.filter((voter) => voter.state === "answers" && !isImpaired(voter)).length,
    missing: voters.filter((voter) => voter.state === "missing" || isImpaired(voter)).length,
    needed: majorityOf(voters.length),
  };
}

/** Whether the member is running but reports a fault that keeps its log from responding. */
export function isImpaired({ state, isSelf, trouble }: MemberHealth): boolean {
  return trouble !== undefined && (isSelf || state === "missing");
}

/** `c2 (10.0.0.2:9910) has been unreachable since 19:24:05 UTC`. `nowMs`: Unix milliseconds. */
export function describeMissing(members: readonly MemberHealth[], nowMs: number): string {
  const missing = members.filter(({ state }) => state === "missing");
  return describeSilent(missing, nowMs);
}

const TROUBLE_LABELS: ReadonlyMap<string, string> = new Map([
  ["disk-full", "disk full"],
  ["disk-slow", "disk slow or stalled"],
  ["etcd-away", "cannot use etcd"],
  ["cannot-commit", "cannot commit changes"],
]);

function describeSilent(members: readonly MemberHealth[], nowMs: number): string {
  return members
    .map(({ id, address, silentMs, trouble }) => {
      const since = formatUtcTime(nowMs - (silentMs ?? 0), nowMs);
      const name = `${id}${address === "" ? "" : ` (${address})`}`;
      return trouble === undefined
        ? `${name} has been unreachable since ${since}`
        : `${name} is running but has been unavailable since ${since} (${TROUBLE_LABELS.get(trouble.kind) ?? trouble.kind})`;
    })
    .join(", ");
}

/** Without a leader, reports such as "disk full" are not collected. Each coordinator knows only its own. */
const CHECK_EACH_HINT =
  "If one of them is running, it reports its own problem: duckctl --server ADDRESS status";

/**
 * Whether so many voters are missing that the rest cannot elect a leader. This is only the local view: the missing ones
 * may reach each other and continue without this coordinator.
 */
export function isMajorityMissing(members: readonly MemberHealth[]): boolean {
  const { voters, missing, needed } = quorumStatusOf(members);
  return voters - missing < needed;
}

/** Describes the effect of this coordinator having no leader. */
export function describeConsequence(members: readonly MemberHealth[], selfId: string): string {
  const { answering, needed } = quorumStatusOf(members);
  if (answering >= needed)
    return "Until a leader is elected, no decisions are made and load balancers keep their configuration";
  const lacksEtcd = members.some(({ trouble }) => trouble?.kind === "etcd-away");
  const condition = lacksEtcd ? "use etcd" : "reach each other";
  return `Without a leader, ${selfId} makes no decisions and accepts no changes, and load balancers keep their configuration. If the other coordinators can ${condition}, they continue without ${selfId}`;
}

/** Explains why there is no leader and what to do. `nowMs`: Unix milliseconds. */
export function describeNoLeader(
  members: readonly MemberHealth[],
  { term, selfId, nowMs }: { readonly term: number; readonly selfId: string; readonly nowMs: number },
): { readonly message: string; readonly hint: string } {
  const { voters, answering, needed } = quorumStatusOf(members);
  if (members.length === 0) {
    return {
      message: `Coordinator "${selfId}" is waiting for the leader to add it as a member`,
      hint: `The leader must be running and able to reach the Raft address of ${selfId}. Check on another coordinator: duckctl --server ADDRESS coordinators list -o wide`,
    };
  }
  const refusing = members.filter(({ problem }) => problem !== undefined);
  const accepting = members.filter((member) => !refusing.includes(member));
  const problem = refusing[0]?.problem;
  if (problem !== undefined && quorumStatusOf(accepting).answering < needed) {
    const { message, hint } = problem;
    const names = refusing.map(({ id }) => id).join(", ");
    return { message: `No leader in term ${term}: no quorum without ${names}. ${message}`, hint };
  }
  if (!members.some(({ isSelf }) => isSelf)) {
    const names = members.map(({ id }) => id).join(", ");
    return {
      message: `No leader in term ${term}: coordinator "${selfId}" is not in its own member list (${names}). It was removed, or it has just joined and is not up to date yet`,
      hint: `Check on another coordinator: duckctl --server ADDRESS coordinators list. If ${selfId} is not listed, stop it. To add it again, give it a new coordinator.id and an empty data directory, and run: duckctl coordinators add NEW_ID`,
    };
  }
  const ownProblem = members.find(({ isSelf }) => isSelf)?.trouble;
  if (ownProblem !== undefined) {
    const others = describeMissing(members, nowMs);
    const othersSuffix = others === "" ? "" : `; ${others}`;
    return {
      message: `No leader in term ${term}: coordinator "${selfId}" cannot take part in elections. ${ownProblem.message}${othersSuffix}`,
      hint:
        others === ""
          ? ownProblem.hint
          : `${ownProblem.hint}. Also check the unreachable coordinators. ${CHECK_EACH_HINT}`,
    };
  }
  const unresponsive = members.filter(({ state }) => state !== "answers");
  const silent = describeSilent(unresponsive, nowMs);
  const reachable = `${answering} of ${counted(voters, "voting coordinator")} ${answering === 1 ? "is" : "are"} reachable`;
  if (answering >= needed) {
    return {
      message: `No leader in term ${term}: an election is in progress, ${reachable}${silent === "" ? "" : `; ${silent}`}`,
      hint: "Try again in a moment",
    };
  }
  return {
    message: `No leader in term ${term}: ${silent}; ${reachable}, a quorum needs ${needed}`,
    hint: isMajorityMissing(members)
      ? `Start the unreachable coordinators. ${CHECK_EACH_HINT}. Only if their data is permanently lost, continue without them and lose the changes that only they stored: duck-coordinator recover-quorum`
      : "Try again in a moment: coordinators that are running should respond soon",
  };
}
