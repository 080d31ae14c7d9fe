/**
 * Finds the primary's replicas that are not nodes. Pure. A primary lists the addresses that its replicas announce, which
 * differ from the nodes' addresses behind NAT, so a node that is certainly connected explains any one entry.
 */
import { joinAddress } from "../../../common/redis/role.js";
import type { ClusterView, LiveServer, ServerView } from "./view.js";

export type Strangers = {
  /** Distinct from each other and from the nodes' addresses. */
  readonly names: readonly string[];
  /** The next `Roster.aliases`. */
  readonly aliases: readonly string[];
};

export function findStrangers({ servers, evidence }: ClusterView, primary: LiveServer): Strangers {
  const { onlineReplicas, connectedReplicas, replicationId } = primary.status;
  const { aliases = [], members } = evidence?.roster ?? {};
  const nodes = servers.filter((server) => server !== primary);
  const unexplained = onlineReplicas.toSorted(
    (left, right) => Number(right.isActive) - Number(left.isActive),
  );
  const explained: string[] = [];
  const explain = (matches: (addr: string) => boolean): boolean => {
    const at = unexplained.findIndex(({ addr }) => matches(addr));
    if (at !== -1) explained.push(...unexplained.splice(at, 1).map(({ addr }) => addr));
    return at !== -1;
  };
  const isAlias = (addr: string): boolean => aliases.includes(addr);
  const unlisted = nodes
    .filter((node) => !explain((addr) => isAt(node, addr)))
    .filter(({ status }) => !nodes.some(({ addr }) => addr === status?.source));
  const linked = unlisted.filter(
    ({ status }) => status?.isLinkUp === true && status.replicationId === replicationId,
  );
  // The primary lists a replica as online while that is still loading the dataset, but not during the transfer.
  const loading = unlisted
    .filter(({ status }) => status?.isSyncing === true)
    .slice(connectedReplicas - onlineReplicas.length);
  const connected = [...linked, ...loading];
  const guesses = connected.filter(() => !explain(isAlias));
  const certain = [...explained];
  for (const _ of guesses) explain(() => true);
  for (const { status } of unlisted) if (status === null) explain(isAlias);
  // The primary lists a dead connection for another minute, also that of a node that has reconnected or was removed. A
  // silent connection confirms no write, so it counts only if the roster has it as a stranger already.
  const isKnownStranger = (addr: string): boolean =>
    members?.[addr]?.runId === "" && !isAlias(addr) && !nodes.some((node) => isAt(node, addr));
  const strangers = unexplained
    .filter(({ addr, isActive }) => isActive || isKnownStranger(addr))
    .map(({ addr }) => addr);
  const deadOrSilent = onlineReplicas.filter(({ addr, isActive }) => !isActive && isAlias(addr));
  const known = [...(strangers.length === 0 ? explained : certain), ...deadOrSilent.map(({ addr }) => addr)];
  const taken = servers.map(({ addr }) => addr);
  return {
    names: strangers.map((addr, at) => {
      const earlier = [...taken, ...strangers.slice(0, at)].filter((other) => other === addr).length;
      return earlier === 0 ? addr : `${addr} (connection ${earlier + 1})`;
    }),
    aliases: [...new Set(known)].filter((addr) => !taken.includes(addr)).toSorted(),
  };
}

export function isAt({ addr, ip }: ServerView, announced: string): boolean {
  return announced === addr || announced === joinAddress(ip, addr.slice(addr.lastIndexOf(":") + 1));
}
