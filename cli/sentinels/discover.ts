/** Finds all Sentinels of a deployment, and the clusters that they monitor. Changes nothing. */
import { ClusterduckError } from "../../common/errors.js";
import { formatAddress } from "../../common/model/address.js";
import { configuredNodes } from "./clusters-yaml.js";
import type { FoundCluster } from "./clusters-yaml.js";
import { distinctServers } from "./distinct-servers.js";
import type { ListedServer } from "./distinct-servers.js";
import type { Logins } from "./logins.js";
import type { SavedSettings } from "./saved-settings.js";
import { connectSentinel } from "./sentinel-connection.js";
import type { SentinelLink } from "./sentinel-connection.js";
import type { TlsPlan } from "./tls.js";

const SENTINEL_DOWN_AFTER_MS = 30_000;

/** Connects to the given Sentinels and all their peers: one that is left out would undo the next failover. */
export async function connectAll(
  addresses: readonly string[],
  logins: Logins,
  tls: TlsPlan,
): Promise<readonly SentinelLink[]> {
  const links = new Map<string, SentinelLink>();
  const byId = new Map<string, SentinelLink>();
  const queue = [...addresses];
  try {
    for (let address = queue.shift(); address !== undefined; address = queue.shift()) {
      const sentinel = await connectSentinel(address, logins.sentinel, (port) => tls.toSentinel(port));
      if (links.has(sentinel.address)) {
        sentinel.close();
        continue;
      }
      links.set(sentinel.address, sentinel);
      for (const { name } of await sentinel.monitored()) queue.push(...(await sentinel.peers(name)));
      const id = await sentinel.id();
      if (byId.has(id)) sentinel.close();
      else byId.set(id, sentinel);
    }
  } catch (thrown) {
    for (const each of links.values()) each.close();
    throw thrown;
  }
  return [...byId.values()];
}

/** @throws ClusterduckError CONFLICT unless all Sentinels agree on a healthy primary; NOT_FOUND */
export async function discoverClusters(
  sentinels: readonly SentinelLink[],
  { sentinels: saved, logins }: SavedSettings,
  { toRedis }: TlsPlan,
  configYaml: string,
): Promise<readonly FoundCluster[]> {
  const found = new Map<string, FoundCluster>();
  const listed = new Map<string, readonly ListedServer[]>();
  for (const [at, { address, watches }] of saved.entries()) {
    for (const { name, host, port, flags, settings } of watches) {
      const primary = formatAddress({ kind: "tcp", host, port });
      const before = found.get(name);
      const servers = [...(listed.get(name) ?? []), ...((await sentinels[at]?.servers(name)) ?? [])];
      listed.set(name, servers);
      const configured = configuredNodes(configYaml, name);
      const { nodes, duplicates } = distinctServers(servers, (addr) => configured.includes(addr));
      const [other] = nodes;
      if (flags !== "master" || other !== (duplicates.get(primary) ?? primary)) {
        const detail =
          flags === "master"
            ? `as the primary, but another Sentinel reports ${other}`
            : `with the flags ${flags}`;
        throw new ClusterduckError(
          "CONFLICT",
          `Cannot take over ${name}: Sentinel ${address} reports ${primary} ${detail}`,
          { hint: "Wait until all Sentinels report the same healthy primary" },
        );
      }
      const downAfterMs = Number(settings["down-after-milliseconds"] ?? SENTINEL_DOWN_AFTER_MS);
      found.set(name, {
        name,
        nodes,
        duplicates,
        login: logins.redis[name],
        tls: toRedis,
        downAfterMs: Math.max(downAfterMs, before?.downAfterMs ?? 0),
      });
    }
  }
  if (found.size > 0) return [...found.values()];
  throw new ClusterduckError(
    "NOT_FOUND",
    `No primary is monitored by Sentinel at ${saved.map(({ address }) => address).join(", ")}`,
  );
}
