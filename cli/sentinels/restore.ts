/** Gives Redis clusters back to the Sentinels that monitored them. */
import { ClusterduckError } from "../../common/errors.js";
import type { CliSession } from "../client/session.js";
import { withFailover } from "./clusters-yaml.js";
import { readSaved } from "./saved-settings.js";
import type { MonitoredPrimary, SavedSettings } from "./saved-settings.js";
import { connectSentinel } from "./sentinel-connection.js";
import type { SentinelLink } from "./sentinel-connection.js";

/** Turns automatic failover off, then makes the Sentinels monitor the current primaries. @throws ClusterduckError */
export async function restore(session: CliSession, file: string): Promise<void> {
  const { control, call, io } = session;
  const saved = await readSaved(file);
  const sentinels: SentinelLink[] = [];
  try {
    for (const { address, tls } of saved.sentinels)
      sentinels.push(await connectSentinel(address, saved.logins.sentinel, () => tls));
    // An unreachable Sentinel would silently monitor nothing.
    await Promise.all(sentinels.map((sentinel) => sentinel.monitored()));
    const names = new Set(saved.sentinels.flatMap(({ watches }) => watches.map(({ name }) => name)));
    const primaries = new Map<string, string>();
    for (const name of names) primaries.set(name, await fetchPrimary(session, name));
    const { yaml, revision } = await control.getConfig({}, call);
    await control.applyConfig({ yaml: withFailover(yaml, [...names], "off"), ifRevision: revision }, call);
    await monitorAgain(sentinels, saved, primaries);
    for (const [name, primary] of primaries) io.out(`cluster ${name} with primary ${primary}\n`);
    io.err("The Sentinels handle failover again\n");
  } finally {
    for (const sentinel of sentinels) sentinel.close();
  }
}

/** Restores monitoring. @param primaries The current primary by cluster; the default is the saved one. */
export async function monitorAgain(
  sentinels: readonly SentinelLink[],
  { sentinels: saved, logins }: SavedSettings,
  primaries: ReadonlyMap<string, string>,
): Promise<void> {
  for (const [at, { watches }] of saved.entries()) {
    const sentinel = sentinels[at] as SentinelLink;
    const present = new Set((await sentinel.monitored()).map(({ name }) => name));
    for (const each of watches) {
      if (present.has(each.name)) continue;
      await sentinel.monitor(withAddress(primaries.get(each.name), each), logins.redis[each.name]);
    }
  }
}

/** The current primary. Prefers the newest failover record, because health checks may lag behind it. */
async function fetchPrimary({ control, call }: CliSession, cluster: string): Promise<string> {
  const { failovers } = await control.listFailovers({ cluster }, call);
  const latest = failovers.find(({ outcome }) => outcome === "done");
  if (latest !== undefined) return latest.to;
  const { nodes } = await control.listNodes({ cluster }, call);
  const primary = nodes.find(({ role }) => role === "primary");
  if (primary !== undefined) return primary.addr;
  throw new ClusterduckError("CONFLICT", `Cluster "${cluster}" has no primary now`, {
    hint: `duckctl nodes list ${cluster}`,
  });
}

function withAddress(addr: string | undefined, monitored: MonitoredPrimary): MonitoredPrimary {
  const [, host, port] = /^\[?(.+?)\]?:(\d+)$/.exec(addr ?? "") ?? [];
  return host === undefined ? monitored : { ...monitored, host, port: Number(port) };
}
