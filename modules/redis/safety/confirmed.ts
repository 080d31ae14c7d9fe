/**
 * Proves that a server has every write that clients confirmed with `WAIT N`. Such a write has reached the primary and N
 * replicas, so any set that leaves out at most N servers includes one of them. No clock is involved.
 */
import type { Roster, RosterMember } from "../../../common/model/redis/roster.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import { hasUnrecordedPromotion, holdsAllOf, positionIn, reachedIn } from "./history.js";
import type { Lineage } from "./history.js";

/** `status` is null for a server that cannot show its data. */
export type Holder = { readonly addr: string; readonly status: ServerStatus | null };

export type ConfirmationFacts = {
  readonly waitReplicas: number;
  readonly roster: Roster | undefined;
  readonly lineage: Lineage | undefined;
  /** The nodes of the cluster. */
  readonly nodes: readonly Holder[];
  /** The last primary, if it has all that it accepted: its process still runs, or it has reloaded a durable AOF. */
  readonly wholePrimary: string | undefined;
  /** Servers that may have been promoted since, and may have had writes confirmed that the last primary never saw. */
  readonly rivals: readonly string[];
  /** The server that the automatic failover in progress has promoted already. The gate had a proof for it then. */
  readonly promoted?: string | undefined;
  /** A server and a target whose datasets a comparison has found to be equal. */
  readonly equalPairs: readonly (readonly [string, string])[];
};

export type Proof = {
  readonly kind: "proven";
  /**
   * `primary`: the target has all that the last primary accepted. `quorum`: it has all that the witnesses received.
   * `everyone`: it has all that any server still has, but restarts may have lost confirmed writes.
   * `promotion`: one of these held when the target was promoted.
   */
  readonly by: "primary" | "quorum" | "everyone" | "promotion";
  /** The proof holds only once none of these can confirm another write. */
  readonly witnesses: readonly string[];
};

export type Unproven = {
  readonly kind: "unproven";
  /** Servers that cannot show their data. */
  readonly missing: readonly string[];
  /** Servers that respond, and may have writes that the target lacks. */
  readonly uncovered: readonly string[];
};

export function proveConfirmed(facts: ConfirmationFacts, target: string): Proof | Unproven {
  const { lineage, wholePrimary, rivals, equalPairs } = facts;
  const holders = possibleHolders(facts);
  const found = holders.find(({ addr }) => addr === target)?.status ?? null;
  // A replica confirms a write even if it fails to apply it.
  const own = found?.hasFailedWrites === true && target !== wholePrimary ? null : found;
  const isCovered = ({ addr, status }: Holder): boolean =>
    own !== null && status !== null && (addr === target || covers(lineage, own, status));
  const witnesses = holders
    .filter((holder) => remembers(facts, holder) && (isCovered(holder) || isIdle(facts, holder)))
    .map(({ addr }) => addr);
  const isPrimaryCovered = holders.some((holder) => holder.addr === wholePrimary && isCovered(holder));
  if (isPrimaryCovered && rivals.every((addr) => witnesses.includes(addr)))
    return { kind: "proven", by: "primary", witnesses: rivals };
  if (own !== null && positionIn(lineage, own) !== null && witnesses.length >= witnessesNeeded(facts))
    return { kind: "proven", by: "quorum", witnesses };
  const doubted = holders
    .filter((holder) => !isCovered(holder) && !holdsNothing(lineage, holder.status, own))
    .filter(
      ({ addr, status }) =>
        status === null || !equalPairs.some(([one, other]) => one === addr && other === target),
    );
  const everyone = holders.map(({ addr }) => addr);
  if (doubted.length === 0) return { kind: "proven", by: "everyone", witnesses: everyone };
  if (target === facts.promoted) return { kind: "proven", by: "promotion", witnesses: everyone };
  const missing = doubted.filter(({ status }) => status === null).map(({ addr }) => addr);
  return {
    kind: "unproven",
    missing,
    uncovered: doubted.map(({ addr }) => addr).filter((addr) => !missing.includes(addr)),
  };
}

/** Older writes may have been confirmed under a lower setting, which the roster then still has. */
export function witnessesNeeded(facts: ConfirmationFacts): number {
  return possibleHolders(facts).length - Math.min(facts.waitReplicas, facts.roster?.waitReplicas ?? 0);
}

/** Every server that may have confirmed a write, whether or not it may be promoted. A process may change its address. */
export function possibleHolders({ nodes, roster }: ConfirmationFacts): readonly Holder[] {
  const others = Object.entries(roster?.members ?? {}).filter(
    ([addr, { runId }]) => !nodes.some((node) => node.addr === addr || node.status?.runId === runId),
  );
  return [...nodes, ...others.map(([addr]) => ({ addr, status: null }))];
}

/** Whether the server's status shows all that it has received as a member of the roster. A restart erases that. */
export function remembers(facts: ConfirmationFacts, holder: Holder): boolean {
  const { status } = holder;
  if (status === null || memberOf(facts, status) === undefined) return false;
  return reachedIn(facts.lineage, status) !== null || isIdle(facts, holder);
}

function isIdle(facts: ConfirmationFacts, { status }: Holder): boolean {
  if (status === null || reachedIn(facts.lineage, status) !== null) return false;
  return status.replicationId === memberOf(facts, status)?.idleId;
}

function memberOf({ roster }: ConfirmationFacts, { runId }: ServerStatus): RosterMember | undefined {
  return Object.values(roster?.members ?? {}).find((member) => member.runId === runId);
}

/** Whether `own` has every write that the other server has received from a primary of the cluster. */
function covers(lineage: Lineage | undefined, own: ServerStatus, other: ServerStatus): boolean {
  const position = reachedIn(lineage, other);
  if (holdsAllOf(own, other)) return true;
  if (position === null) return false;
  // Writes beyond the end of a recorded period were never confirmed. Those of an unrecorded one may have been.
  const hasUnrecordedWrites =
    hasUnrecordedPromotion(lineage?.history ?? [], other) && other.offset > (other.previous?.endOffset ?? 0);
  return !hasUnrecordedWrites && position <= (positionIn(lineage, own) ?? -1);
}

/** An AOF has no offset, so a server that loaded an empty one may have confirmed the deletion of the target's keys. */
function holdsNothing(
  lineage: Lineage | undefined,
  status: ServerStatus | null,
  own: ServerStatus | null,
): boolean {
  if (status === null || status.keys > 0) return false;
  // A process that has had a link loses its backlog only by a flush. One that loaded an empty RDB file has had no link.
  if (reachedIn(lineage, status) !== null) return !status.hasBacklog && status.linkDownMs !== null;
  return !status.hasAof || lineage === undefined || own?.keys === 0;
}
