/** Who of the tier answers, and what that means, in words. Pure: times are arguments. */
import { majorityOf } from "../../common/model/majority.js";
import { counted } from "../../common/text/plural.js";
import { formatUtcTime } from "../../common/text/time-format.js";
import type { Leadership, MemberTrouble, MemberProblem, MemberStatus } from "../log/replicated-log.js";

/** What a coordinator reports about itself. It is running, whether its log responds or not. */
export type SelfReport = {
  /** Why it cannot commit. */
  readonly trouble?: MemberTrouble;
  /** What will keep it from committing unless an operator acts: `disk-low`. */
  readonly warning?: MemberTrouble;
};

export type MemberHealth = SelfReport & {
  readonly id: string;
  readonly role: MemberStatus["role"];
  readonly address: string;
  readonly isSelf: boolean;
  /**
   * `unknown`: this coordinator does not hear from it, because another one leads; or it has just been asked, as nobody
   * leads any more, and has yet to answer.
   */
  readonly state: "answers" | "missing" | "unknown";
  /** For how long nothing was heard, milliseconds; null where that is not known. */
  readonly silentMs: number | null;
  /** For how long it was not heard, whoever led meanwhile, milliseconds; null: never since the start, or not known. */
  readonly unheardMs: number | null;
  readonly matchIndex: number | null;
  /** As `MemberStatus.problem`. */
  readonly problem?: MemberProblem;
};

export type TierView = {
  readonly selfId: string;
  readonly leadership: Leadership;
  readonly peers: readonly MemberStatus[];
  /** Since when nobody leads, or this coordinator does, milliseconds; before that it did not hear from all. */
  readonly sinceMs: number;
  readonly reportOf?: (id: string) => SelfReport;
};

/** Silence that counts as missing: several heartbeats and an election. Milliseconds. */
export const MISSING_AFTER_MS = 3_000;

export function healthOf(view: TierView): readonly MemberHealth[] {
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

/**
 * That somebody is there is said only of whoever has spoken. Without a leader everybody is asked at once: an answer
 * from before that says nothing, and one that runs does not take long.
 */
function stateOf(
  peer: MemberStatus,
  silentMs: number | null,
  { leadership, sinceMs }: TierView,
): MemberHealth["state"] {
  if (silentMs === null) return "unknown";
  if (peer.awayMs !== undefined || silentMs >= MISSING_AFTER_MS) return "missing";
  return leadership.leaderId === null && silentMs >= sinceMs ? "unknown" : "answers";
}

/** What was last heard before everybody spoke to everybody says nothing; that a connection ended does. */
function silenceOf(peer: MemberStatus, { leadership, sinceMs }: TierView): number | null {
  const { isLeader, leaderId } = leadership;
  // A connection to one that stands still ends some time after it fell silent.
  const awayMs = peer.awayMs ?? 0;
  if (isLeader || leaderId === null) return Math.max(awayMs, Math.min(peer.silentMs ?? Infinity, sinceMs));
  return peer.id === leaderId ? Math.max(awayMs, peer.silentMs ?? 0) : null;
}

export type QuorumView = {
  readonly voters: number;
  readonly answering: number;
  /** Certain not to answer; of the others some may not have been asked, or have yet to answer. */
  readonly missing: number;
  readonly needed: number;
};

export function quorumOf(members: readonly MemberHealth[]): QuorumView {
  const voters = members.filter(({ role }) => role === "voter");
  return {
    voters: voters.length,
    answering: voters.filter((voter) => voter.state === "answers" && !isHeldUp(voter)).length,
    missing: voters.filter((voter) => voter.state === "missing" || isHeldUp(voter)).length,
    needed: majorityOf(voters.length),
  };
}

/** Whether its log does not answer for a reason that it tells itself. */
export function isHeldUp({ state, isSelf, trouble }: MemberHealth): boolean {
  return trouble !== undefined && (isSelf || state === "missing");
}

/** Whether it cannot use the etcd that keeps the tier's state. */
function lacksEtcd({ trouble }: MemberHealth): boolean {
  return trouble?.kind === "etcd-away";
}

/** `c2 (10.0.0.2:9910) has been unreachable since 19:24:05 UTC`. `nowMs`: Unix milliseconds. */
export function describeMissing(members: readonly MemberHealth[], nowMs: number): string {
  return describeSilent(
    members.filter(({ state }) => state === "missing"),
    nowMs,
  );
}

const TROUBLE_WORDS: ReadonlyMap<string, string> = new Map([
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
        : `${name} is running but has been unavailable since ${since} (${TROUBLE_WORDS.get(trouble.kind) ?? trouble.kind})`;
    })
    .join(", ");
}

/** Without a leader nobody hears from those whose disks are full: each knows only of its own. */
const LOOK_AT_EACH = "If one of them is running, it reports its own problem: duckctl --server ADDRESS status";

/**
 * Whether so many are certain to be away that the others cannot elect anybody: waiting does not help. Those that a
 * member does not hear may hear each other, and go on without it.
 */
export function isMajorityAway(members: readonly MemberHealth[]): boolean {
  const { voters, missing, needed } = quorumOf(members);
  return voters - missing < needed;
}

/** What it means for now that this coordinator knows no leader. */
export function describeConsequence(members: readonly MemberHealth[], selfId: string): string {
  const { answering, needed } = quorumOf(members);
  if (answering >= needed)
    return "Until a leader is elected, no decisions are made and load balancers keep their configuration";
  const whom = members.some(lacksEtcd) ? "use etcd" : "reach each other";
  return `Without a leader, ${selfId} makes no decisions and accepts no changes, and load balancers keep their configuration. If the other coordinators can ${whom}, they continue without ${selfId}`;
}

/** Why nobody leads, and what is to be done. `nowMs`: Unix milliseconds. */
export function describeNoLeader(
  members: readonly MemberHealth[],
  { term, selfId, nowMs }: { readonly term: number; readonly selfId: string; readonly nowMs: number },
): { readonly message: string; readonly hint: string } {
  const { voters, answering, needed } = quorumOf(members);
  if (members.length === 0) {
    return {
      message: `Coordinator "${selfId}" is waiting for the leader to add it as a member`,
      hint: "Run duckctl coordinators list against another coordinator",
    };
  }
  const refusing = members.filter(({ problem }) => problem !== undefined);
  const willing = members.filter((member) => !refusing.includes(member));
  const problem = refusing[0]?.problem;
  if (problem !== undefined && quorumOf(willing).answering < needed) {
    const { message, hint } = problem;
    const names = refusing.map(({ id }) => id).join(", ");
    return { message: `No leader in term ${term}: no quorum without ${names}. ${message}`, hint };
  }
  if (!members.some(({ isSelf }) => isSelf)) {
    const names = members.map(({ id }) => id).join(", ");
    return {
      message: `No leader in term ${term}: coordinator "${selfId}" is not in its own member list (${names}). It was removed, or it has just joined and is not up to date yet`,
      hint: `Run duckctl coordinators list against another coordinator. If ${selfId} is not listed, stop it. To add it again, give it a new coordinator.id and an empty data directory, and run: duckctl coordinators add NEW_ID`,
    };
  }
  const own = members.find(({ isSelf }) => isSelf)?.trouble;
  if (own !== undefined) {
    const others = describeMissing(members, nowMs);
    const more = others === "" ? "" : `; ${others}`;
    return {
      message: `No leader in term ${term}: coordinator "${selfId}" cannot take part in elections. ${own.message}${more}`,
      hint:
        others === "" ? own.hint : `${own.hint}. Also check the unreachable coordinators. ${LOOK_AT_EACH}`,
    };
  }
  const silent = describeSilent(
    members.filter(({ state }) => state !== "answers"),
    nowMs,
  );
  const reachable = `${answering} of ${counted(voters, "voting coordinator")} ${answering === 1 ? "is" : "are"} reachable`;
  if (answering >= needed) {
    return {
      message: `No leader in term ${term}: an election is in progress, ${reachable}${silent === "" ? "" : `; ${silent}`}`,
      hint: "Try again in a moment",
    };
  }
  return {
    message: `No leader in term ${term}: ${silent}; ${reachable}, a quorum needs ${needed}`,
    hint: isMajorityAway(members)
      ? `Start the unreachable coordinators. ${LOOK_AT_EACH}. Only if their data is permanently lost: duck-coordinator recover-quorum`
      : "Try again in a moment: coordinators that are running should respond soon",
  };
}
