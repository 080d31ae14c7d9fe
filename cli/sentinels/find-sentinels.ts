/** Finds all Sentinels of a deployment: one that is left out would undo the next failover. Changes nothing. */
import { ClusterduckError, messageOf, tryOr } from "../../common/errors.js";
import { canonicalAddress, parseAddress } from "../../common/model/address.js";
import { connectSentinel } from "./sentinel-connection.js";
import type { SentinelAccess, ListedInstance, SentinelLink } from "./sentinel-connection.js";
import type { Obstacle } from "./steps.js";
import type { TlsPlan } from "./tls.js";

export type FoundSentinels = {
  /** One per process. The caller closes them. */
  readonly sentinels: readonly SentinelLink[];
  /** The entries of Sentinels that are gone. */
  readonly leftOut: readonly Obstacle[];
};

/** A Sentinel as `by` lists it among the peers for `primary`. */
type Mention = { readonly peer: ListedInstance; readonly primary: ListedInstance; readonly by: string };

/** @throws ClusterduckError if one of `addresses` fails, or a Sentinel that its peers still reach. */
export async function connectAll(
  addresses: readonly string[],
  access: SentinelAccess,
  tls: TlsPlan,
): Promise<FoundSentinels> {
  const attempts = new Map<string, Promise<SentinelLink>>();
  const connect = (address: string): Promise<SentinelLink> => {
    const target = tryOr(() => parseAddress(address), undefined);
    const attempt =
      attempts.get(address) ??
      connectSentinel(address, target?.kind === "tcp" && tls.toSentinel(target.port), access);
    attempts.set(address, attempt);
    return attempt;
  };
  const byProcess = new Map<string, SentinelLink>();
  const mentions: Mention[] = [];
  const add = async (link: SentinelLink): Promise<void> => {
    if (byProcess.has(link.runId)) return;
    byProcess.set(link.runId, link);
    for (const primary of await link.primaries())
      for (const peer of await link.peers(primary.name)) {
        mentions.push({ peer, primary, by: link.address });
        // Dead entries time out concurrently.
        void connect(peer.addr).catch(() => undefined);
      }
  };
  let sentinels: readonly SentinelLink[] = [];
  try {
    for (const address of addresses) await add(await connect(canonicalAddress(address)));
    const missed = new Map<Mention, unknown>();
    for (const mention of mentions) {
      const link = await connect(mention.peer.addr).catch(
        (thrown: unknown) => void missed.set(mention, thrown),
      );
      if (link === undefined) continue;
      if (await isSameDeployment(link, mention)) {
        await add(link);
        // Unlike a loopback address on the command line, the address that its peers use works from other hosts.
        byProcess.set(link.runId, link);
      } else missed.set(mention, null);
    }
    const leftOut = explainMissed(missed, [...byProcess.values()]);
    sentinels = [...byProcess.values()];
    return { sentinels, leftOut };
  } finally {
    for (const attempt of attempts.values())
      void attempt.then(
        (link) => sentinels.includes(link) || link.close(),
        () => undefined,
      );
  }
}

/** The address of a dead Sentinel may now belong to a Sentinel of other servers, which must be left alone. */
async function isSameDeployment(link: SentinelLink, { peer, primary }: Mention): Promise<boolean> {
  if (link.id === peer.runId) return true;
  const own = (await link.primaries()).find(({ name }) => name === primary.name);
  const servers = own === undefined ? [] : [own, ...(await link.replicas(own.name))];
  return servers.some(({ addr, runId }) => (runId === "" ? addr === primary.addr : runId === primary.runId));
}

/** @param missed Why each connection failed. Null if a Sentinel of another deployment responded. */
function explainMissed(
  missed: ReadonlyMap<Mention, unknown>,
  reached: readonly SentinelLink[],
): readonly Obstacle[] {
  const leftOut = new Map<string, Obstacle>();
  for (const [{ peer, primary, by }, cause] of missed) {
    if (reached.some(({ id }) => id === peer.runId)) continue;
    if (cause instanceof ClusterduckError && !peer.isDown)
      throw new ClusterduckError(cause.code, cause.message, {
        cause,
        hint: `${cause.hint ?? "Check the address"}. Sentinel ${by} still reaches it. If it has another address from here, pass that one too; if the entry is obsolete, run SENTINEL RESET ${primary.name} on ${by}`,
      });
    leftOut.set(peer.addr, {
      message: `the dead entry ${peer.addr} is left out (${cause === null ? "a Sentinel of other servers has this address" : messageOf(cause)})`,
      hint: "Do not start that Sentinel with its old sentinel.conf after the takeover",
    });
  }
  return [...leftOut.values()];
}
