/** Compares the requests of the nodes of one cluster that pass their checks. Pure. */
import type { RequestEvidence, RequestTally } from "../../../common/model/requests.js";
import type { NodeRecord } from "../../state/model.js";
import {
  differsSignificantly,
  errorRate,
  isFarWorse,
  NOTABLE_ERROR_RATE,
  sumOfTallies,
} from "./error-rates.js";
import { REQUEST_HISTORY_MS, sumOfSamples } from "./request-history.js";
import type { RequestSample } from "./request-history.js";

/** The shortest window with enough requests decides, so a busy cluster is judged quickly and a quiet one at all. */
const WINDOWS_MS = [6_000, 12_000, 30_000, REQUEST_HISTORY_MS];
const NODE_REQUESTS_MIN = 5;
/** Slow start gives a node on trial few counted requests, while nginx and DNS clients send it their full share. */
const TRIAL_REQUESTS_MIN = 3;
const CLUSTER_REQUESTS_MIN = 20;
/** Errors must go on for this long. A shorter burst is over before a removal could help. */
const LASTING_MS = 4_000;
/** A node that gets requests and answers none for this long hangs. It exceeds the proxies' default connect timeout. */
const HANGING_MS = 7_000;
/** Nodes that take over the traffic of others show an overload within this time. */
const SUBSTITUTION_MS = 12_000;
/** Well above `NOTABLE_ERROR_RATE`, so that neither chance nor a short pause ends a substitution. */
const STRAINED_RATE = 0.3;
/** Well below `NOTABLE_ERROR_RATE`, so that a steady error rate is not reported and resolved in turn. */
const HARMLESS_ERROR_RATE = 0.05;
/** A recovery needs so many requests that this many would have failed at the reported rate. */
const AVOIDED_FAILURES_MIN = 15;
/** An ejection is futile if this share of the errors appears on the other nodes. */
const MOVED_SHARE_MIN = 0.8;
/** The proxies report at different times, so counts that are this close together may describe the same moment. */
export const REPORT_SKEW_MS = 1_500;

const NONE: RequestTally = { requests: 0, failed: 0 };

type Window = {
  readonly windowMs: number;
  readonly tallies: ReadonlyMap<NodeRecord, RequestTally>;
  /** Without a primary, whose requests differ from those of the replicas. */
  readonly total: RequestTally;
  /** The requests of `total`, and those that are waiting or got no connection. */
  readonly attempts: number;
  /** The nodes that do no worse than the average. They show what is normal even if most nodes fail. */
  readonly better: RequestTally;
};

export class PeerComparison {
  /** In some window, the nodes failed many of their requests or let them wait. */
  readonly areStrained: boolean;
  readonly #samples: ReadonlyMap<NodeRecord, readonly RequestSample[]>;
  readonly #windows: readonly Window[];
  readonly #nowMs: number;

  constructor(samples: ReadonlyMap<NodeRecord, readonly RequestSample[]>, nowMs: number) {
    this.#samples = new Map([...samples].map(([node, own]) => [node, withHangsFailed(node, own, nowMs)]));
    this.#windows = WINDOWS_MS.map((windowMs) => windowOf(this.#samples, windowMs, nowMs));
    this.#nowMs = nowMs;
    this.areStrained = this.#windows.some(
      (each) => unservedIn(each) >= Math.max(AVOIDED_FAILURES_MIN, each.attempts * STRAINED_RATE),
    );
  }

  /** The evidence that the node keeps failing requests, unlike its peers. Null if there is none. */
  outlier(node: NodeRecord): RequestEvidence | null {
    const requestsMin = node.requestFailures?.phase === "trial" ? TRIAL_REQUESTS_MIN : NODE_REQUESTS_MIN;
    for (const window of this.#windows) {
      const evidence = evidenceIn(window, node);
      if (Math.min(evidence.requests, evidence.peers.requests) < requestsMin) continue;
      if (errorRate(evidence) <= errorRate(evidence.peers) || !isFarWorse(evidence, window.better))
        return null;
      const isProven =
        evidence.failed >= requestsMin &&
        differsSignificantly(evidence, evidence.peers, this.#samples.size) &&
        this.#keepsFailing(node, window);
      if (isProven) return evidence;
    }
    return null;
  }

  /** Why the outlier's errors may be the fault of a client or a proxy. */
  doubtAbout(node: NodeRecord, evidence: RequestEvidence): "pinned" | "otherProxy" | undefined {
    const samples = this.#samplesIn(node, evidence);
    const { sent, balanced } = sumOfSamples(samples);
    if ((sent - balanced) * 2 >= evidence.failed) return "pinned";
    const { untroubled } = sumOfSamples(samples, (samples.find(isBad)?.atMs ?? 0) + REPORT_SKEW_MS);
    return untroubled * errorRate(evidence) >= 1 ? "otherProxy" : undefined;
  }

  /** Whether the node does as well as its peers again. @param isOld Even a few requests, or none, suffice. */
  hasRecovered(node: NodeRecord, reported: RequestEvidence, isOld: boolean): boolean {
    const excessOf = (evidence: RequestEvidence, { better }: Window): number =>
      errorRate(evidence) - Math.min(errorRate(better), errorRate(evidence.peers));
    const window = this.#windows.find((each) => isConclusive(evidenceIn(each, node), reported, isOld));
    return window !== undefined && excessOf(evidenceIn(window, node), window) < HARMLESS_ERROR_RATE;
  }

  /** Whether the remaining nodes now have the errors of the ejected one, so that its ejection has not helped. */
  haveErrorsMoved(ejected: RequestEvidence): boolean {
    const window = this.#windows.find(({ better }) => better.requests >= CLUSTER_REQUESTS_MIN);
    if (window === undefined) return false;
    const { better, total, windowMs } = window;
    // A second outlier leaves the better nodes unaffected.
    if (errorRate(better) < errorRate(total) / 2 || total.failed < NODE_REQUESTS_MIN) return false;
    const added = total.failed - total.requests * errorRate(ejected.peers);
    return added / windowMs >= (MOVED_SHARE_MIN * ejected.failed) / ejected.windowMs;
  }

  /** The evidence that these nodes carry the traffic of one that has had no request since `idleSinceMs`. Null if there is none. */
  substitution(idleSinceMs: number): RequestEvidence | null {
    const requestsMin = Math.max(CLUSTER_REQUESTS_MIN, NODE_REQUESTS_MIN * this.#samples.size);
    const window = this.#windows.find(
      ({ windowMs, total }) => windowMs >= SUBSTITUTION_MS && total.requests >= requestsMin,
    );
    if (window === undefined || this.#nowMs - idleSinceMs < window.windowMs) return null;
    if (unservedIn(window) >= window.attempts * NOTABLE_ERROR_RATE) return null;
    return { ...NONE, peers: window.total, windowMs: window.windowMs };
  }

  /** The counts of lasting errors that are spread over the nodes. Null if there are none. */
  sharedErrors(): (RequestTally & { readonly windowMs: number }) | null {
    for (const window of this.#windows) {
      const tallies = ordinaryTallies(window);
      const total = sumOfTallies(tallies);
      if (total.requests < CLUSTER_REQUESTS_MIN) continue;
      const rate = errorRate(total);
      if (rate < NOTABLE_ERROR_RATE) return null;
      // A node with few requests may have had no error by chance.
      const expected = tallies.reduce((sum, { requests }) => sum + 1 - (1 - rate) ** requests, 0);
      if (tallies.filter((each) => errorRate(each) >= rate / 4).length < expected * 0.9) return null;
      if (total.failed < AVOIDED_FAILURES_MIN) continue;
      if ([...window.tallies.keys()].some((node) => this.#keepsFailing(node, window)))
        return { ...total, windowMs: window.windowMs };
    }
    return null;
  }

  /** Like `hasRecovered`, for shared errors. */
  haveSharedErrorsEnded(reported: RequestTally, isOld: boolean): boolean {
    const total = this.#windows
      .map((window) => ({ ...sumOfTallies(ordinaryTallies(window)), windowMs: window.windowMs }))
      .find((each) => isConclusive(each, reported, isOld));
    return total !== undefined && errorRate(total) < HARMLESS_ERROR_RATE;
  }

  #keepsFailing(node: NodeRecord, window: Window): boolean {
    const samples = this.#samplesIn(node, window);
    const [first, last] = [samples.find(isBad), samples.findLast(isBad)];
    if (first === undefined || last === undefined) return false;
    // A proxy that cannot connect also loses the requests on its open connections.
    const { failed, unreached } = sumOfSamples(samples);
    if (unreached >= failed || sumOfSamples(samples, last.atMs).succeeded >= NODE_REQUESTS_MIN) return false;
    return node.requestFailures?.phase === "trial" || last.atMs - first.atMs >= LASTING_MS;
  }

  #samplesIn(node: NodeRecord, { windowMs }: Pick<Window, "windowMs">): readonly RequestSample[] {
    return this.#samples.get(node)?.filter(({ atMs }) => this.#nowMs - atMs < windowMs) ?? [];
  }
}

function windowOf(
  samples: ReadonlyMap<NodeRecord, readonly RequestSample[]>,
  windowMs: number,
  nowMs: number,
): Window {
  const tallies = new Map<NodeRecord, RequestTally>();
  const peers: RequestTally[] = [];
  let attempts = 0;
  for (const [node, own] of samples) {
    const { sent, succeeded, failed, unreached } = sumOfSamples(own, nowMs - windowMs);
    const tally = { requests: succeeded + failed, failed };
    tallies.set(node, tally);
    if (node.role === "primary") continue;
    peers.push(tally);
    attempts += Math.max(sent, tally.requests + unreached);
  }
  const total = sumOfTallies(peers);
  return {
    windowMs,
    tallies,
    total,
    attempts,
    better: sumOfTallies(peers.filter((each) => errorRate(each) <= errorRate(total))),
  };
}

function unservedIn({ attempts, total }: Window): number {
  return attempts - (total.requests - total.failed);
}

function evidenceIn({ tallies, total, windowMs }: Window, node: NodeRecord): RequestEvidence {
  const { requests, failed } = tallies.get(node) ?? NONE;
  const peers =
    node.role === "primary" ? total : { requests: total.requests - requests, failed: total.failed - failed };
  return { requests, failed, peers, windowMs };
}

/** The tallies of the nodes that are not reported on their own. */
function ordinaryTallies({ tallies }: Window): readonly RequestTally[] {
  return [...tallies].filter(([node]) => node.requestFailures === undefined).map(([, tally]) => tally);
}

function isConclusive(
  now: RequestTally & Pick<Window, "windowMs">,
  reported: RequestTally,
  isOld: boolean,
): boolean {
  return (
    now.requests * errorRate(reported) >= AVOIDED_FAILURES_MIN ||
    (isOld && now.windowMs === REQUEST_HISTORY_MS)
  );
}

function isBad({ succeeded, failed }: RequestSample): boolean {
  return errorRate({ requests: succeeded + failed, failed }) >= NOTABLE_ERROR_RATE;
}

/**
 * Counts the requests of a node that has stopped answering as failed, long before the proxies' timeouts do. A node that
 * has never answered may be new and serve long polls. One that gets no more requests may be unreachable for its proxy.
 */
function withHangsFailed(
  node: NodeRecord,
  samples: readonly RequestSample[],
  nowMs: number,
): readonly RequestSample[] {
  const silentFrom = samples.findLastIndex(({ succeeded, unreached }) => succeeded + unreached > 0) + 1;
  const [first, last] = [samples[silentFrom], samples.at(-1)];
  if (first === undefined || last === undefined || (silentFrom === 0 && node.requestFailures === undefined))
    return samples;
  const isSteady = samples.length - silentFrom >= NODE_REQUESTS_MIN && nowMs - last.atMs < HANGING_MS;
  if (!isSteady || last.atMs - first.atMs < HANGING_MS) return samples;
  return samples.map((sample, at) => (at < silentFrom ? sample : { ...sample, failed: sample.sent }));
}
