/** Keeps the invariant of the `Roster` while servers restart, join and leave, and across promotions. Pure. */
import type { Roster, RosterMember } from "../../../common/model/redis/roster.js";
import type { ServerStatus } from "../../../common/redis/status.js";
import type { Holder } from "./confirmed.js";
import { positionIn, reachedIn } from "./history.js";
import type { Lineage } from "./history.js";

/** `offset` is the primary's, read after the members were. It covers all that earlier processes and removed members confirmed. */
type Draft = Pick<Roster, "waitReplicas" | "members"> & { readonly offset?: number };

export type RosterState = { readonly roster?: Roster | undefined; readonly draft?: Draft | undefined };

export type RollCall = {
  readonly waitReplicas: number;
  readonly primary: ServerStatus;
  readonly lineage: Lineage;
  /** The nodes, with the primary, and the primary's other replicas. */
  readonly servers: readonly Holder[];
};

export const UNEXAMINED: RosterMember = { runId: "" };

/**
 * A server is a member from the moment that it is seen. Any other change is a draft until `waitReplicas` replicas have
 * caught up with the primary, which confirms all earlier writes again.
 * @param call Its primary works, and was queried after every server of the previous call had responded.
 */
export function stepRoster(
  { roster: before, draft }: RosterState,
  call: RollCall,
): RosterState & { readonly roster: Roster } {
  const { waitReplicas, primary, lineage, servers } = call;
  const roster = {
    ...before,
    waitReplicas: Math.min(waitReplicas, before?.waitReplicas ?? 0),
    members: { ...Object.fromEntries(servers.map(({ addr }) => [addr, UNEXAMINED])), ...before?.members },
  };
  const memberOf = ({ addr, status }: Holder): RosterMember => {
    if (status === null) return roster.members[addr] ?? UNEXAMINED;
    const isIdle = status.runId !== primary.runId && reachedIn(lineage, status) === null;
    return { runId: status.runId, ...(isIdle && { idleId: status.replicationId }) };
  };
  const members = Object.fromEntries(servers.map((server) => [server.addr, memberOf(server)]));
  const wanted = { waitReplicas, members };
  if (fingerprint(roster) === fingerprint(wanted)) return { roster };
  if (draft === undefined || fingerprint(draft) !== fingerprint(wanted)) return { roster, draft: wanted };
  const { offset = primary.offset } = draft;
  const caughtUp = servers.filter(
    ({ status }) => status?.isLinkUp === true && (positionIn(lineage, status) ?? -1) >= offset,
  );
  return caughtUp.length >= waitReplicas
    ? { roster: { ...roster, ...wanted } }
    : { roster, draft: { ...wanted, offset } };
}

function fingerprint({ waitReplicas, members }: Draft): string {
  const lines = Object.entries(members).map(([addr, { runId, idleId }]) => `${addr} ${runId} ${idleId}`);
  return [waitReplicas, ...lines.toSorted()].join("\n");
}
