/** Sentinel can list one server twice, by host name and by IP address. Only its run ID shows that. */
import { isIP } from "node:net";

import { parseAddress } from "../../common/model/address.js";

export type ListedServer = {
  readonly addr: string;
  /** Empty until Sentinel has reached the server. */
  readonly runId: string;
  readonly isDown: boolean;
};

/**
 * Keeps one address per server, in the order of their first mention. It prefers a configured address, then one that
 * responds, then a host name, which certificates name and which survives a change of the IP address.
 * `duplicates` maps each omitted address to the one that is kept.
 */
export function distinctServers(
  listed: readonly ListedServer[],
  isConfigured: (addr: string) => boolean,
): { readonly nodes: readonly string[]; readonly duplicates: ReadonlyMap<string, string> } {
  const byAddress = new Map<string, ListedServer>();
  for (const server of listed) {
    const known = byAddress.get(server.addr);
    if (known === undefined || (server.runId !== "" && (known.runId === "" || known.isDown)))
      byAddress.set(server.addr, server);
  }
  const servers = [...byAddress.values()];
  const ranked = servers.toSorted(
    (left, right) =>
      Number(isConfigured(right.addr)) - Number(isConfigured(left.addr)) ||
      Number(left.isDown) - Number(right.isDown) ||
      Number(hasHostName(right)) - Number(hasHostName(left)),
  );
  const pairs = servers.map(
    ({ addr, runId }) =>
      [addr, ranked.find((each) => runId !== "" && each.runId === runId)?.addr ?? addr] as const,
  );
  return {
    nodes: [...new Set(pairs.map(([, kept]) => kept))],
    duplicates: new Map(pairs.filter(([addr, kept]) => addr !== kept)),
  };
}

export function isSameServer(
  left: Omit<ListedServer, "isDown">,
  right: Omit<ListedServer, "isDown">,
): boolean {
  return left.addr === right.addr || (left.runId !== "" && left.runId === right.runId);
}

function hasHostName({ addr }: ListedServer): boolean {
  const address = parseAddress(addr);
  return address.kind === "tcp" && isIP(address.host) === 0;
}
