/** Keeps the roster of a cluster with `wait_replicas` up to date while its primary works. */
import { joinAddress } from "../../redis/role.js";
import { groupBy } from "../../common/group-by.js";
import { TIMING } from "../../common/model/failover-timing.js";
import type { Roster } from "../../common/model/roster.js";
import type { Holder } from "../../redis/safety/confirmed.js";
import type { Lineage } from "../../redis/safety/history.js";
import { stepRoster } from "../../redis/safety/roster.js";
import type { RosterState } from "../../redis/safety/roster.js";
import type { ClusterView, LiveServer, ServerView } from "./view.js";

export class RosterTracker {
  #draft: RosterState["draft"];
  /** The addresses under which the primary listed nodes when it last had no other replica. They differ behind NAT. */
  #aliases: readonly string[] = [];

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
    const strangers = this.#strangersOf(view, primary);
    const servers = [...nodeHolders(view), ...strangers.map((addr) => ({ addr, status: null }))];
    const before = { roster: view.evidence?.roster, draft: this.#draft };
    const { roster, draft } = stepRoster(before, { waitReplicas, primary: primary.status, lineage, servers });
    this.#draft = draft;
    const reignMs = view.wallMs - (view.record?.end.atMs ?? 0);
    return { roster: withDurability(roster, view, primary, reignMs), strangers };
  }

  /** A primary lists the addresses that its replicas announce, so a node that it does not list explains one other entry. */
  #strangersOf({ servers }: ClusterView, primary: LiveServer): readonly string[] {
    // After a reconnect, the primary can list a replica's dead connection for another minute.
    const listed = [...groupBy(primary.status.onlineReplicas, ({ addr }) => addr)].flatMap(
      ([addr, entries]) =>
        Array.from({ length: Math.max(1, entries.filter(({ isActive }) => isActive).length) }, () => addr),
    );
    const take = (matches: (addr: string) => boolean): boolean => {
      const at = listed.findIndex(matches);
      return at !== -1 && listed.splice(at, 1).length > 0;
    };
    const unlisted = servers.filter((server) => server !== primary && !take((addr) => isAt(server, addr)));
    const unmatched = [...listed];
    const isAlias = (addr: string): boolean => this.#aliases.includes(addr);
    for (const { status } of unlisted) {
      const isChained = servers.some((other) => other !== primary && other.addr === status?.source);
      const isConnected = status !== null && (status.isLinkUp || status.isSyncing) && !isChained;
      if (!isChained && !take(isAlias) && isConnected) take(() => true);
    }
    if (listed.length === 0) this.#aliases = unmatched;
    // The roster has one entry for each name.
    const isTaken = (addr: string, at: number): boolean =>
      listed.indexOf(addr) < at || servers.some((server) => server.addr === addr);
    return listed.map((addr, at) => (isTaken(addr, at) ? `${addr} (connection ${at + 2})` : addr));
  }
}

/** The roster with which a new primary starts. A promotion changes no member. */
export function inheritedRoster(view: ClusterView, primary: LiveServer): Roster | undefined {
  const roster = view.policy.waitReplicas === undefined ? undefined : view.evidence?.roster;
  return roster && withDurability(roster, view, primary, 0);
}

function isAt({ addr, ip }: ServerView, announced: string): boolean {
  return announced === addr || announced === joinAddress(ip, addr.slice(addr.lastIndexOf(":") + 1));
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
  // A power of two rarely changes, so it is rarely committed. Half allows for an unconfirmed end that a power loss takes.
  const aofBytesMin = 2 ** Math.floor(Math.log2(status.aofBytes / 2));
  return isDurable ? { ...roster, durable: { addr, aofBytesMin } } : roster;
}
