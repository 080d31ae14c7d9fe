/**
 * Proves that a server has every write that clients confirmed with `WAIT N`. Such a write is on the primary and on N
 * replicas, so any set that leaves out at most N servers includes one that received it. No clock is involved.
 */
import type { Roster, RosterMember } from "../../common/model/roster.js";
import type { ServerStatus } from "../status.js";
import { hasUnrecordedPromotion, holdsAllOf, isFlushed, positionIn } from "./history.js";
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
};

export type Proof = {
  readonly kind: "proven";
  /**
   * `primary`: the target has all that the last primary accepted. `quorum`: it has all that the witnesses confirmed.
   * `everyone`: it has all that any server still has, but restarts may have lost confirmed writes.
   */
  readonly by: "primary" | "quorum" | "everyone";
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
  const { roster, lineage, wholePrimary, rivals } = facts;
  const holders = possibleHolders(facts);
  const own = holders.find(({ addr }) => addr === target)?.status ?? null;
  const covered = holders.filter(
    ({ addr, status }) =>
      own !== null && status !== null && (addr === target || covers(facts, own, addr, status)),
  );
  const witnesses = covered.filter((holder) => remembers(facts, holder)).map(({ addr }) => addr);
  const isPrimaryCovered = covered.some(({ addr }) => addr === wholePrimary);
  if (isPrimaryCovered && rivals.every((addr) => witnesses.includes(addr)))
    return { kind: "proven", by: "primary", witnesses: rivals };
  const isAboveFloor = own !== null && (positionIn(lineage, own) ?? -1) >= (roster?.floor ?? Infinity);
  if (isAboveFloor && witnesses.length >= witnessesNeeded(facts))
    return { kind: "proven", by: "quorum", witnesses };
  const missing = holders.filter(({ status }) => status === null).map(({ addr }) => addr);
  const uncovered = holders
    .filter((holder) => holder.status !== null && !covered.includes(holder))
    .filter(({ status }) => !holdsNothing(lineage, status as ServerStatus, own))
    .map(({ addr }) => addr);
  return missing.length + uncovered.length === 0
    ? { kind: "proven", by: "everyone", witnesses: holders.map(({ addr }) => addr) }
    : { kind: "unproven", missing, uncovered };
}

/** How many servers must remember what they confirmed. Older writes may have been confirmed under a lower setting. */
export function witnessesNeeded(facts: ConfirmationFacts): number {
  return possibleHolders(facts).length - Math.min(facts.waitReplicas, facts.roster?.waitReplicas ?? 0);
}

/** Every server that may have confirmed a write, whether or not it may be promoted. */
export function possibleHolders({
  nodes,
  roster,
}: Pick<ConfirmationFacts, "nodes" | "roster">): readonly Holder[] {
  const others = Object.keys(roster?.members ?? {}).filter(
    (addr) => !nodes.some((each) => each.addr === addr),
  );
  return [...nodes, ...others.map((addr) => ({ addr, status: null }))];
}

/** Whether the server's status shows how far it has confirmed writes. A restart erases that. */
export function remembers(facts: ConfirmationFacts, { addr, status }: Holder): boolean {
  const isSameProcess = status !== null && status.runId === facts.roster?.members[addr]?.runId;
  return isSameProcess && confirmedUpTo(facts, addr, status) !== null;
}

/** A replica that has flushed its data for a full sync still reports the offset that it had reached. */
function confirmedUpTo(
  { roster, lineage }: ConfirmationFacts,
  addr: string,
  status: ServerStatus,
): number | null {
  const isIdle = status.replicationId === roster?.members[addr]?.idleId;
  return positionIn(lineage && { ...lineage, keys: 0 }, status) ?? (isIdle ? (roster?.floor ?? null) : null);
}

/** Whether `own` has every write that the other server has received from a primary of the cluster. */
function covers(facts: ConfirmationFacts, own: ServerStatus, addr: string, other: ServerStatus): boolean {
  const { lineage } = facts;
  const position = confirmedUpTo(facts, addr, other);
  if (holdsAllOf(own, other)) return true;
  if (position === null) return false;
  // Writes beyond the end of a recorded period were never confirmed. Those of an unrecorded one may have been.
  const hasUnrecordedWrites =
    hasUnrecordedPromotion(lineage?.history ?? [], other) && other.offset > position;
  return !hasUnrecordedWrites && position <= (positionIn(lineage, own) ?? -1);
}

/** An AOF has no offset, so a server that loaded an empty one may have confirmed the deletion of the target's keys. */
function holdsNothing(lineage: Lineage | undefined, status: ServerStatus, own: ServerStatus | null): boolean {
  if (status.keys > 0 || positionIn(lineage, status) !== null) return false;
  return !status.hasAof || lineage === undefined || own?.keys === 0 || isFlushed(lineage, status);
}

/** A roster that the leader has drafted. `floor` is read after the members, so it covers their predecessors' writes. */
type Draft = Pick<Roster, "waitReplicas" | "members"> & { readonly floor?: number };

export type RosterState = { readonly roster?: Roster | undefined; readonly draft?: Draft | undefined };

export type RollCall = {
  readonly waitReplicas: number;
  readonly primary: ServerStatus;
  readonly lineage: Lineage;
  /** The nodes, with the primary, and the primary's other replicas. */
  readonly servers: readonly Holder[];
};

const UNEXAMINED: RosterMember = { runId: "" };

/**
 * Updates the roster while the primary works. A server counts from the moment that it is seen. A new process is relied
 * on, and a server is dropped, only together with a floor that covers all writes up to then.
 * @param call Its primary was queried after every server of the previous call had responded.
 */
export function stepRoster(
  { roster: before, draft }: RosterState,
  call: RollCall,
): RosterState & { readonly roster: Roster } {
  const { waitReplicas, primary, lineage, servers } = call;
  const roster = {
    waitReplicas: Math.min(waitReplicas, before?.waitReplicas ?? Infinity),
    floor: Math.min(primary.offset, before?.floor ?? 0),
    ...(before?.durable !== undefined && { durable: before.durable }),
    members: { ...Object.fromEntries(servers.map(({ addr }) => [addr, UNEXAMINED])), ...before?.members },
  };
  const memberOf = ({ addr, status }: Holder): RosterMember => {
    if (status === null) return roster.members[addr] ?? UNEXAMINED;
    const isIdle = status.runId !== primary.runId && positionIn({ ...lineage, keys: 0 }, status) === null;
    return { runId: status.runId, ...(isIdle && { idleId: status.replicationId }) };
  };
  const members = Object.fromEntries(servers.map((server) => [server.addr, memberOf(server)]));
  const isWanted = (other: Draft | undefined): other is Draft =>
    other?.waitReplicas === waitReplicas && fingerprint(other.members) === fingerprint(members);
  if (isWanted({ ...roster })) return { roster };
  if (!isWanted(draft)) return { roster, draft: { waitReplicas, members } };
  const next = { waitReplicas, members, floor: draft.floor ?? primary.offset };
  // The old roster stays valid. It serves better than a floor that would be lost together with the primary.
  const linked = servers.flatMap(({ status }) => (status?.isLinkUp === true ? [status] : []));
  const reached = linked.filter((status) => (positionIn(lineage, status) ?? -1) >= next.floor);
  return reached.length >= Math.max(1, Math.min(waitReplicas, linked.length))
    ? { roster: { ...roster, ...next } }
    : { roster, draft: next };
}

function fingerprint(members: Roster["members"]): string {
  const lines = Object.entries(members).map(([addr, { runId, idleId }]) => `${addr} ${runId} ${idleId}`);
  return lines.toSorted().join("\n");
}
