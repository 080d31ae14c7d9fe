/** Keeps the roster of a cluster with `wait_replicas` up to date while its primary works. */
import { TIMING } from "../../../../common/model/redis/failover-timing.js";
import type { Roster } from "../../../../common/model/redis/roster.js";
import type { Holder } from "../../safety/confirmed.js";
import type { Lineage } from "../../safety/history.js";
import { UNEXAMINED, stepRoster } from "../../safety/roster.js";
import type { RosterState } from "../../safety/roster.js";
import { findStrangers } from "../strangers.js";
import type { ClusterView, LiveServer } from "../view.js";

export class RosterTracker {
  #draft: RosterState["draft"];

  /** A change of the roster waits for replicas to catch up. */
  get hasDraft(): boolean {
    return this.#draft !== undefined;
  }

  /** The next roster, and the primary's replicas that are not nodes. */
  observe(
    view: ClusterView,
    primary: LiveServer,
    lineage: Lineage,
  ): { readonly roster: Roster | undefined; readonly strangers: readonly string[] } {
    const { waitReplicas } = view.policy;
    if (waitReplicas === undefined) {
      this.#draft = undefined;
      return { roster: undefined, strangers: [] };
    }
    const { names: strangers, aliases } = findStrangers(view, primary);
    const servers = [...nodeHolders(view), ...strangers.map((addr) => ({ addr, status: null }))];
    const before = { roster: rosterOf(view), draft: this.#draft };
    const { roster, draft } = stepRoster(before, { waitReplicas, primary: primary.status, lineage, servers });
    this.#draft = draft;
    const settledId = Math.max(0, ...view.servers.map(({ abortedId = 0 }) => abortedId));
    const reignMs = view.wallMs - (view.record?.end.atMs ?? 0);
    return { roster: withDurability({ ...roster, aliases, settledId }, view, primary, reignMs), strangers };
  }
}

/** Undefined without `wait_replicas`. A restored roster may lack members, so it promises nothing until the next draft. */
export function rosterOf({ policy, evidence, mayBeRestored }: ClusterView): Roster | undefined {
  const roster = policy.waitReplicas === undefined ? undefined : evidence?.roster;
  return roster !== undefined && mayBeRestored ? { waitReplicas: 0, members: roster.members } : roster;
}

/** The roster with which a new primary starts. A promotion changes no member. */
export function inheritedRoster(view: ClusterView, primary: LiveServer): Roster | undefined {
  if (view.policy.waitReplicas === undefined) return undefined;
  const members = Object.fromEntries(view.servers.map(({ addr }) => [addr, UNEXAMINED]));
  return withDurability(rosterOf(view) ?? { waitReplicas: 0, members }, view, primary, 0);
}

/** The nodes as holders of confirmed writes. One server counts once, however many addresses it has. */
export function nodeHolders({ servers }: Pick<ClusterView, "servers">): readonly Holder[] {
  return servers
    .filter(({ failure }) => failure?.kind !== "duplicate")
    .map(({ addr, status }) => ({ addr, status: status?.isLoading === false ? status : null }));
}

/**
 * Records whether the primary's AOF has every confirmed write. With `everysec`, Redis acknowledges writes that it has not
 * even passed to the kernel, so a crash can lose them. After a full sync, the AOF holds the old data until its rewrite ends.
 * @param reignMs How long the server has been the primary. `WAITAOF` says nothing about what it received as a replica.
 */
function withDurability(
  { durable, ...roster }: Roster,
  { policy }: ClusterView,
  { addr, status, syncsEveryWrite }: LiveServer,
  reignMs: number,
): Roster {
  const wasDurable = durable?.addr === addr;
  const isSynced =
    (syncsEveryWrite ?? wasDurable) ||
    (policy.waitAof === true && (wasDurable || reignMs >= TIMING.absentMs));
  const isDurable = status.hasAof && isSynced && (wasDurable || !status.isAofPending);
  // A power of two rarely changes, so it is rarely committed. The margin allows for unsynced writes that a power loss removes.
  const aofBytesMin = 2 ** Math.floor(Math.log2(status.aofBytes / 2));
  return isDurable ? { ...roster, durable: { addr, aofBytesMin } } : roster;
}
