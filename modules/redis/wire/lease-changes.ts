/**
 * Shortens the lease requests and responses of one stream to what has changed since the previous one. Both ends keep
 * that message, so each new stream starts with new instances.
 */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import type * as pb from "../../../proto/gen/clusterduck/v1/agent_pb.js";
import type {
  GuardedNode,
  LeaseRequest,
  LeaseResponse,
  ServerSample,
} from "../../../common/model/redis/lease.js";
import type { NodeRef } from "../../../common/model/node.js";
import { decodeFigures, decodeLeaseRequest, encodeLease, encodeLeaseRequest } from "./lease.js";
import { fromDuration, invalidMessage } from "../../../common/wire/values.js";

const NEVER_RESPONDED = -1;
const FIGURES_PER_SERVER = 4;

/** The agent's end. */
export class LeaseRequester {
  /** Whether the coordinator understands `LeaseRequest.changes`. */
  sendsChanges = false;
  #sent: readonly GuardedNode[] = [];
  #lease: pb.Lease | null = null;

  encode(request: LeaseRequest): Init<typeof pb.LeaseRequestSchema> {
    const [before, { nodes }] = [this.#sent, request];
    this.#sent = nodes;
    if (!this.sendsChanges || !isSameList(before, nodes, (old, each) => isSameNode(old.node, each.node)))
      return encodeLeaseRequest(request);
    const changes = { positions: [] as number[], silencesMs: [] as number[], figures: [] as number[] };
    const changed = nodes.filter((report, at) => {
      const old = before[at] as GuardedNode;
      if (!isRepeat(old, report)) return changes.positions.push(at) > 0;
      const { liveness, upstream, sample } = report;
      changes.silencesMs.push(liveness?.silentMs ?? NEVER_RESPONDED, upstream?.silentMs ?? 0);
      if (sample !== undefined && !hasSameFigures(sample, old.sample))
        changes.figures.push(at, sample.offset, sample.keys, sample.aofBytes);
      return false;
    });
    return encodeLeaseRequest({ ...request, nodes: changed }, changes);
  }

  /** @throws ClusterduckError INVALID_ARGUMENT for a repeat of nothing. */
  expand(lease: pb.Lease): pb.Lease {
    if (!lease.isRepeat) return (this.#lease = lease);
    if (this.#lease === null) throw invalidMessage("a lease is repeated, but none was sent on this stream");
    return { ...this.#lease, askedAtMs: lease.askedAtMs };
  }
}

/** The coordinator's end. */
export class LeaseResponder {
  #received: readonly GuardedNode[] = [];
  #sendsRepeats = false;
  #sent: LeaseResponse | null = null;

  /** @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
  decode(wire: pb.LeaseRequest): LeaseRequest {
    const request = decodeLeaseRequest(wire);
    this.#sendsRepeats ||= wire.changes !== undefined;
    this.#received =
      wire.changes === undefined ? request.nodes : applyChanges(this.#received, request.nodes, wire.changes);
    return { ...request, nodes: this.#received };
  }

  encode(lease: LeaseResponse): Init<typeof pb.LeaseSchema> {
    const before = this.#sent;
    this.#sent = lease;
    return this.#sendsRepeats && before !== null && isSameLease(before, lease)
      ? { askedAtMs: lease.askedAtMs, isRepeat: true }
      : encodeLease(lease);
  }
}

function applyChanges(
  before: readonly GuardedNode[],
  changed: readonly GuardedNode[],
  { positions, silencesMs, figures }: pb.LeaseChanges,
): readonly GuardedNode[] {
  const next = { changed: 0, silence: 0, figure: 0 };
  const reports = before.map((old, at): GuardedNode => {
    if (positions[next.changed] === at) return changed[next.changed++] ?? old;
    const silentMs = silencesMs[next.silence++] ?? 0;
    const upstreamMs = silencesMs[next.silence++] ?? 0;
    const report = { ...old };
    if (old.liveness !== null) {
      const { activity, isProcessVisible } = old.liveness;
      const checkedMs = silentMs === NEVER_RESPONDED ? null : fromDuration(silentMs, "a server's silence");
      report.liveness = { activity, silentMs: checkedMs, isProcessVisible };
    }
    if (old.upstream !== undefined)
      report.upstream = {
        ...old.upstream,
        silentMs: fromDuration(upstreamMs, "a primary's silence"),
      };
    if (old.sample !== undefined && figures[next.figure] === at) {
      const [offset = 0, keys = 0, aofBytes = 0] = figures.slice(
        next.figure + 1,
        next.figure + FIGURES_PER_SERVER,
      );
      report.sample = decodeFigures({ outline: old.sample.outline, offset, keys, aofBytes });
      next.figure += FIGURES_PER_SERVER;
    }
    return report;
  });
  const isComplete =
    next.changed === positions.length &&
    next.changed === changed.length &&
    next.silence === silencesMs.length &&
    next.figure === figures.length;
  if (isComplete) return reports;
  throw invalidMessage(
    `the changes in a lease request do not fit the ${before.length} servers of the previous one`,
  );
}

/** Whether two reports on a server differ only in their silences and figures. */
function isRepeat(before: GuardedNode, report: GuardedNode): boolean {
  return (
    before.state === report.state &&
    before.isResumable === report.isResumable &&
    before.runId === report.runId &&
    before.termsId === report.termsId &&
    before.isObserved === report.isObserved &&
    before.isStopping === report.isStopping &&
    before.liveness?.activity === report.liveness?.activity &&
    before.liveness?.isProcessVisible === report.liveness?.isProcessVisible &&
    before.upstream?.runId === report.upstream?.runId &&
    before.upstream?.offset === report.upstream?.offset &&
    before.followed === report.followed &&
    before.sample?.outline === report.sample?.outline
  );
}

function hasSameFigures({ offset, keys, aofBytes }: ServerSample, other: ServerSample | undefined): boolean {
  return offset === other?.offset && keys === other.keys && aofBytes === other.aofBytes;
}

function isSameLease(before: LeaseResponse, lease: LeaseResponse): boolean {
  return (
    before.isRelayed === lease.isRelayed &&
    before.mayRest === lease.mayRest &&
    before.shortestLeaseMs === lease.shortestLeaseMs &&
    isSameList(before.granted, lease.granted, isSameNode) &&
    isSameList(before.refused, lease.refused, isSameNode) &&
    isSameList(before.livingRunIds ?? [], lease.livingRunIds ?? [], Object.is) &&
    isSameTexts(before.objections ?? {}, lease.objections ?? {}) &&
    isSameList(
      before.terms ?? [],
      lease.terms ?? [],
      (old, terms) =>
        isSameNode(old.node, terms.node) &&
        old.id === terms.id &&
        old.leaseMs === terms.leaseMs &&
        old.trustsCounters === terms.trustsCounters &&
        isSameTexts(old.watched, terms.watched),
    )
  );
}

function isSameNode(left: NodeRef, right: NodeRef): boolean {
  return left.addr === right.addr && left.cluster === right.cluster;
}

function isSameTexts(
  left: Readonly<Record<string, string>>,
  right: Readonly<Record<string, string>>,
): boolean {
  if (left === right) return true;
  const names = Object.keys(right);
  return names.length === Object.keys(left).length && names.every((name) => left[name] === right[name]);
}

function isSameList<Item>(
  left: readonly Item[],
  right: readonly Item[],
  isSame: (left: Item, right: Item) => boolean,
): boolean {
  return left.length === right.length && left.every((item, at) => isSame(item, right[at] as Item));
}
