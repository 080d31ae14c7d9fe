/**
 * The bootstrap protocol, by which the first coordinators (founders) agree on exactly one tier. Each durably promises
 * one list of founders, and creates the tier once all on that list have promised the same. So two lists that share a
 * founder cannot both become a tier. Pure.
 */
import { createHash } from "node:crypto";
import { ClusterduckError } from "../../../common/errors.js";
import { compareText } from "../../../common/text/compare-text.js";
import { counted } from "../../../common/text/plural.js";

export type Founder = {
  readonly id: string;
  /** The advertised Raft address. */
  readonly address: string;
  /** A random ID of the founder's data directory. */
  readonly diskId: string;
};

/** One coordinator's bootstrap state, as it sends it to its peers. */
export type FoundingView = {
  readonly self: Founder;
  /** The expected number of founders. */
  readonly expect: number;
  readonly known: readonly Founder[];
  /** The list of founders that this coordinator has promised. Null if it has promised none yet. */
  readonly promised: readonly Founder[] | null;
  /** The installation's ID. Empty until this coordinator belongs to a tier. */
  readonly clusterId: string;
  /** Current and former members of that tier. */
  readonly members: readonly Founder[];
  /** A coordinator that has lost its data directory may return under its ID. */
  readonly acceptsRejoin?: boolean;
};

export type BootstrapStep =
  /** `missing` founders are still to be found. If it is 0, the wait is for their promises. */
  | { readonly kind: "wait"; readonly known: readonly Founder[]; readonly missing: number }
  /** The caller must store the promise durably before sending it. */
  | { readonly kind: "promise"; readonly founders: readonly Founder[] }
  | { readonly kind: "create"; readonly clusterId: string; readonly founders: readonly Founder[] }
  /** A tier already exists, and this coordinator has promised no other, so it may join. */
  | {
      readonly kind: "join";
      readonly clusterId: string;
      readonly addresses: readonly string[];
      /** The step to take instead if this coordinator cannot join. */
      readonly refusal: Refusal;
    }
  | Refusal;

/** Bootstrap cannot continue until an operator intervenes. */
type Refusal = { readonly kind: "refuse"; readonly problem: string; readonly remedy: string };

/** Decides what this coordinator does next. `peers`: the latest view of each other coordinator that responded. */
export function nextBootstrapStep(own: FoundingView, peers: readonly FoundingView[]): BootstrapStep {
  const problem = existingTierStep(own, peers) ?? peerMismatchRefusal(own, peers);
  if (problem !== null) return problem;
  const known = knownFounders(own, peers);
  if (own.promised !== null) return stepAfterPromise(own, own.promised, peers, known);
  // Only peers that responded count. Those that they mention are merely contacted next.
  const present = uniqueByDisk([own.self, ...peers.map(({ self }) => self)]);
  if (present.length < own.expect) return { kind: "wait", known, missing: own.expect - present.length };
  if (present.length > own.expect) {
    return refuse(
      `Found ${present.length} coordinators (${describeFounders(present)}), but expected ${own.expect}`,
      `Bootstrap with --expect ${present.length}, or stop the coordinators that should not be members`,
    );
  }
  return { kind: "promise", founders: sortedById(present) };
}

/** The new installation's ID. It is deterministic, so all founders derive the same one. */
export function clusterIdOf(founders: readonly Founder[]): string {
  return createHash("sha256").update(canonicalList(founders)).digest("hex").slice(0, 26);
}

/** Refuses a former member whose data directory is new. `witness`: the member that still knows it. */
export function dataLostRefusal(id: string, clusterId: string, witness?: string): Refusal {
  const source = witness === undefined ? "" : ` (according to "${witness}")`;
  return refuse(
    `Coordinator "${id}" was a member of coordinator tier ${clusterId}${source} and has lost its data directory, including its election votes. It cannot rejoin under the same ID`,
    `If "${id}" runs elsewhere and its configuration was copied, leave that coordinator running. Otherwise remove the old ID permanently: duckctl coordinators remove ${id}. In both cases, give this coordinator a new coordinator.id and add it: duckctl coordinators add NEW_ID`,
  );
}

export function refusalError({ problem, remedy }: Refusal): ClusterduckError {
  return new ClusterduckError("CONFLICT", problem, remedy);
}

function stepAfterPromise(
  own: FoundingView,
  promised: readonly Founder[],
  peers: readonly FoundingView[],
  known: readonly Founder[],
): BootstrapStep {
  const others = promised.filter(({ id }) => id !== own.self.id);
  if (own.acceptsRejoin === true) {
    // A list with a lost data directory may never be completed. The new list has the same IDs and addresses, so a
    // founder that has completed the old list keeps the new one from becoming a second tier.
    const founders = promised.map((founder) =>
      others.includes(founder) ? successorOf(founder, peers) : founder,
    );
    if (canonicalList(founders) !== canonicalList(promised)) return { kind: "promise", founders };
  }
  for (const { id, diskId } of others) {
    const view = peers.find(({ self }) => self.id === id);
    if (view === undefined || view.promised === null) {
      if (view !== undefined && view.self.diskId !== diskId) return brokenPromise(id);
      return { kind: "wait", known, missing: 0 };
    }
    if (canonicalList(view.promised) === canonicalList(promised)) continue;
    const willAgree =
      own.acceptsRejoin === true && describeFounders(view.promised) === describeFounders(promised);
    return willAgree ? { kind: "wait", known, missing: 0 } : brokenPromise(id);
  }
  return { kind: "create", clusterId: clusterIdOf(promised), founders: sortedById(promised) };
}

/** The coordinator that now responds with a founder's ID and address, or else that founder. */
function successorOf(founder: Founder, peers: readonly FoundingView[]): Founder {
  return (
    peers.find(({ self }) => self.id === founder.id && self.address === founder.address)?.self ?? founder
  );
}

function brokenPromise(id: string): BootstrapStep {
  return refuse(
    `Cannot bootstrap: coordinator "${id}" confirmed a different member list, or lost its data directory during bootstrap`,
    "No data was stored yet. Stop these coordinators, remove their data directories, and bootstrap again",
  );
}

/** The step to take if a peer already belongs to a tier. Null if none does. */
function existingTierStep(own: FoundingView, peers: readonly FoundingView[]): BootstrapStep | null {
  const tierPeers = peers.filter(({ clusterId }) => clusterId !== "");
  const tierPeer = tierPeers.find(({ acceptsRejoin }) => acceptsRejoin === true) ?? tierPeers[0];
  if (tierPeer === undefined) return null;
  const { clusterId, members, self } = tierPeer;
  const ownRecord = members.find(({ id }) => id === own.self.id);
  if (ownRecord?.diskId === own.self.diskId && own.promised !== null) {
    // This coordinator may have changed its promise after the peer had completed the earlier list.
    const founders = [own.promised, tierPeer.promised ?? []].find(
      (list) => clusterIdOf(list) === clusterId && list.some(({ diskId }) => diskId === own.self.diskId),
    );
    if (founders !== undefined) return { kind: "create", clusterId, founders };
  }
  const mayRejoin = own.acceptsRejoin === true && tierPeer.acceptsRejoin === true;
  if (ownRecord !== undefined && ownRecord.diskId !== own.self.diskId && !mayRejoin)
    return dataLostRefusal(own.self.id, clusterId);
  const refusal = refuse(
    `Coordinator "${self.id}" at ${self.address} already belongs to coordinator tier ${clusterId}`,
    "Join the existing coordinators instead: `duckctl coordinators add ID` prints the command. Or give this coordinator their passphrase",
  );
  // A list that includes a member of a tier cannot be completed.
  if (own.promised !== null && !(mayRejoin && own.promised.some(({ id }) => id === self.id))) return refusal;
  const addresses = [...new Set([self, ...members].map(({ address }) => address))];
  return { kind: "join", clusterId, addresses, refusal };
}

function peerMismatchRefusal(own: FoundingView, peers: readonly FoundingView[]): BootstrapStep | null {
  for (const { self, expect } of peers) {
    if (self.id === own.self.id && self.diskId !== own.self.diskId) {
      return refuse(
        `Two coordinators have the ID "${self.id}": at ${own.self.address} and at ${self.address}`,
        "Give each coordinator a unique coordinator.id",
      );
    }
    if (expect !== own.expect) {
      return refuse(
        `Coordinator "${self.id}" at ${self.address} expects ${counted(expect, "coordinator")}, but this one expects ${own.expect}`,
        "Bootstrap all coordinators with the same --expect, or with the same list in transports",
      );
    }
  }
  return null;
}

function knownFounders(own: FoundingView, peers: readonly FoundingView[]): readonly Founder[] {
  return sortedById(
    uniqueByDisk([own.self, ...own.known, ...peers.flatMap(({ self, known }) => [self, ...known])]),
  );
}

function uniqueByDisk(founders: readonly Founder[]): readonly Founder[] {
  const byDisk = new Map<string, Founder>();
  for (const founder of founders) if (!byDisk.has(founder.diskId)) byDisk.set(founder.diskId, founder);
  return [...byDisk.values()];
}

function sortedById(founders: readonly Founder[]): readonly Founder[] {
  return [...founders].sort((left, right) => compareText(left.id, right.id));
}

function canonicalList(founders: readonly Founder[]): string {
  return JSON.stringify(sortedById(founders).map(({ id, address, diskId }) => [id, address, diskId]));
}

function describeFounders(founders: readonly Founder[]): string {
  return sortedById(founders)
    .map(({ id, address }) => `${id} at ${address}`)
    .join(", ");
}

function refuse(problem: string, remedy: string): Refusal {
  return { kind: "refuse", problem, remedy };
}
