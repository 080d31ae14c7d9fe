import type { MessageInitShape } from "@bufbuild/protobuf";

import type { Clock } from "../../../common/async/clock.js";
import { raceDeadline } from "../../../common/async/deadline.js";
import { repeatEvery } from "../../../common/async/repeat.js";
import { ClusterduckError } from "../../../common/errors.js";
import { RefusalLog } from "../../../common/grpc/refusal-log.js";
import { bindService } from "../../../common/grpc/service.js";
import type { BoundService, CallContext } from "../../../common/grpc/service.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { Bundle } from "../../../common/model/delivery.js";
import { markerOf } from "../../../common/model/generation.js";
import { fromText } from "../../../common/wire/values.js";
import { AggregatedDiscoveryService } from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import type {
  DeltaDiscoveryRequest,
  DeltaDiscoveryResponseSchema,
  DiscoveryRequest,
  DiscoveryResponseSchema,
} from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { Replica } from "../../replica/replica.js";
import { XDS_KINDS, XDS_TYPES, TYPE_URL_PREFIX } from "../../../common/model/envoy-resources.js";
import type { XdsKind } from "../../../common/model/envoy-resources.js";
import { compareText } from "../../../common/text/compare-text.js";
import { PROXY_EXPIRY_MS, NOT_CONNECTED } from "../../state/proxies/deliveries.js";
import { committedStatus } from "../sync-status.js";
import type { ProxySyncStatus } from "../sync-status.js";
import { DeliveryRecorder } from "../recorder.js";
import { AbsenceTracker, ENVOY_ABSENT_MS } from "./absence-tracker.js";
import { isColdStart, LeaderSearches, storedSnapshot } from "./cold-start.js";
import type { XdsRequest } from "./cold-start.js";
import { loadEncoder } from "./encode.js";
import type { XdsEncoder } from "./encode.js";
import { assertValidEnvoyNode } from "./node-name.js";
import { EnvoyLoadReports } from "./load-reports.js";
import { toXdsSnapshot } from "./snapshot.js";
import type { XdsSnapshot } from "./snapshot.js";
import { EnvoyStream } from "./stream.js";
import type { XdsResponse, XdsVariant, SubscriptionRequest } from "./subscriptions.js";

export type EnvoyServiceOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership"> & {
    readonly status: () => { readonly commitIndex: number };
  };
  readonly clock: Clock;
  readonly logger: Logger;
};

/** How long a connecting Envoy waits for this coordinator to catch up with the log. */
const CATCH_UP_MS = 2_000;
const PRESENCE_CHECK_MS = 1_000;
/** The limit of Envoys per load balancer, including those that disconnected within the last hour. */
const ENVOYS_MAX = 5_000;

const EMPTY_STATUS: Omit<ProxySyncStatus, "target" | "wantedGeneration"> = {
  appliedGeneration: "",
  observedGeneration: "",
  state: "pending",
  error: "",
  warnings: [],
  ageMs: 0,
  lagMs: 0,
  method: "",
  durationMs: 0,
  health: null,
};

/** The bundle for the named Envoy, or null if there is none yet. */
export type BundleFor = (proxy: string) => Bundle | null;

type DesiredConfig = {
  readonly bundleFor: BundleFor;
  /** The generation for all Envoys that a rollout does not treat individually, as it does the canary. */
  readonly generation: string;
  /** Monotonic time since which this generation is wanted. */
  readonly sinceMs: number;
  /** The last two snapshots, newest first, because a rollout uses two at a time. */
  snapshots: readonly XdsSnapshot[];
};

/**
 * Envoy's aggregated discovery service (ADS). Any coordinator that is not stale can serve any Envoy. One that may be stale
 * serves only Envoys without a configuration. No log positions are compared, so Envoys follow a restored backup too.
 */
export class EnvoyService {
  readonly services: readonly BoundService[];
  readonly #options: EnvoyServiceOptions;
  readonly #loadReports: EnvoyLoadReports;
  readonly #desired = new Map<string, DesiredConfig>();
  readonly #streams = new Set<EnvoyStream>();
  readonly #recorder: DeliveryRecorder;
  readonly #refusals: RefusalLog;
  /** The streams that were opened without a read barrier. */
  readonly #unconfirmed = new WeakSet<EnvoyStream>();
  readonly #searches = new LeaderSearches();
  readonly #absences = new AbsenceTracker();
  /** The Envoys connected to other coordinators. Null unless all coordinators have reported. */
  #remoteEnvoys: () => readonly string[] | null = () => [];
  readonly #cancelPresenceCheck: () => void;
  #previousCheck = { hasLeader: true, commitIndex: 0 };

  constructor(options: EnvoyServiceOptions) {
    const { replica, logger } = options;
    this.#options = options;
    // Each coordinator commits the results of its own streams, even as a follower.
    this.#recorder = new DeliveryRecorder({ replica, logger, mayRecord: () => true });
    this.#refusals = new RefusalLog(logger);
    this.#loadReports = new EnvoyLoadReports(options, (key) => this.#runningSnapshotOf(key));
    this.#cancelPresenceCheck = repeatEvery(options.clock, PRESENCE_CHECK_MS, () => {
      this.#endStaleStreams();
      this.#checkPresence();
    });
    const discovery = bindService(
      AggregatedDiscoveryService,
      {
        streamAggregatedResources: (requests, context) =>
          this.#serve("sotw", requests, context, readSotwRequest, toSotwResponse),
        deltaAggregatedResources: (requests, context) =>
          this.#serve("delta", requests, context, readDeltaRequest, toDeltaResponse),
      },
      ["balancer"],
    );
    this.services = [discovery, this.#loadReports.service];
  }

  /** The Envoys connected to this coordinator, as `BALANCER@PROXY`. */
  connected(): readonly string[] {
    return [...this.#streams].flatMap(({ isClient, balancer, proxy }) =>
      isClient ? [] : [`${balancer}@${proxy}`],
    );
  }

  /** Sets the source from which the leader learns which Envoys the other coordinators serve. */
  setRemoteEnvoys(source: () => readonly string[] | null): void {
    this.#remoteEnvoys = source;
  }

  /** Sets the bundles of a load balancer, and pushes them to its connected Envoys. */
  setBundles(balancer: string, bundleFor: BundleFor): void {
    const known = this.#desired.get(balancer);
    const generation = bundleFor("")?.generation ?? "";
    const sinceMs = known?.generation === generation ? known.sinceMs : this.#options.clock.monotonicMs();
    const wanted = { bundleFor, generation, sinceMs, snapshots: known?.snapshots ?? [] };
    this.#desired.set(balancer, wanted);
    for (const stream of this.#streamsOf(balancer)) pushSnapshot(stream, wanted);
  }

  /** Makes a load balancer's Envoys read their certificates again, and resends what they have rejected (NACK). */
  reload(balancer: string): void {
    for (const stream of this.#streamsOf(balancer)) stream.reload();
  }

  /** Stops serving a load balancer. Its Envoys keep their configuration. */
  forget(balancer: string): void {
    if (!this.#desired.delete(balancer)) return;
    for (const stream of this.#streamsOf(balancer)) stream.end(unknownBalancer(balancer));
  }

  /** The status of each Envoy: live if it is connected here, otherwise as committed. Omits long-absent ones. */
  statuses(balancer: string): readonly ProxySyncStatus[] {
    const { replica, clock } = this.#options;
    const { deliveries } = replica.state;
    const records = { deliveries, nowMs: clock.wallMs() };
    const wanted = this.#desired.get(balancer);
    // A connected Envoy responds quickly, so without a matching record it has lagged since the change.
    const lagMs = wanted === undefined ? 0 : clock.monotonicMs() - wanted.sinceMs;
    const statuses = new Map<string, ProxySyncStatus>();
    for (const { balancer: recordBalancer, target, atMs } of deliveries.values()) {
      if (recordBalancer !== balancer) continue;
      const wantedGeneration = wanted?.bundleFor(target)?.generation ?? "";
      const status = committedStatus(balancer, { ...EMPTY_STATUS, target, wantedGeneration, lagMs }, records);
      const isAbsent =
        status.state === "unreachable" || (status.state === "behind" && lagMs > ENVOY_ABSENT_MS);
      if (!isAbsent || records.nowMs - atMs <= PROXY_EXPIRY_MS) statuses.set(target, status);
    }
    for (const stream of this.#streamsOf(balancer))
      if (!stream.isClient) statuses.set(stream.proxy, stream.status());
    return [...statuses.values()]
      .sort((a, b) => compareText(a.target, b.target))
      .map((status) => ({ ...status, health: this.#loadReports.healthOf(balancer, status.target) }));
  }

  async close(): Promise<void> {
    this.#cancelPresenceCheck();
    for (const stream of this.#streams)
      stream.end(new ClusterduckError("STOPPING", "This coordinator is stopping"));
    await this.#recorder.close();
  }

  async *#serve<Request extends XdsRequest, Response>(
    variant: XdsVariant,
    requests: AsyncIterable<Request>,
    context: CallContext,
    read: (request: Request, kind: XdsKind) => SubscriptionRequest,
    write: (response: XdsResponse, encode: XdsEncoder) => Response,
  ): AsyncGenerator<Response> {
    const iterator = requests[Symbol.asyncIterator]();
    const first = await iterator.next();
    if (first.done === true) return;
    const stream = await this.#open(variant, first.value, context);
    const encode = await loadEncoder();
    const onAbort = (): void => stream.end(null);
    context.signal.addEventListener("abort", onAbort, { once: true });
    if (context.signal.aborted) onAbort();
    const handle = (request: Request): void => {
      const kind = XDS_KINDS.find((each) => request.typeUrl === TYPE_URL_PREFIX + XDS_TYPES[each]);
      // Ignore other resource types: none exist here, and Envoy does not wait for them.
      if (kind !== undefined) stream.handleRequest(read(request, kind));
    };
    const readRequests = async (): Promise<void> => {
      try {
        for (let next = await iterator.next(); next.done !== true; next = await iterator.next())
          handle(next.value);
        stream.end(null);
      } catch (thrown) {
        stream.end(
          thrown instanceof ClusterduckError
            ? thrown
            : new ClusterduckError("INVALID_ARGUMENT", "Cannot read the xDS stream", { cause: thrown }),
        );
      }
    };
    try {
      handle(first.value);
      // Reads concurrently with the loop below, and ends that loop when the requests end.
      void readRequests();
      for await (const response of stream.responses()) yield write(response, encode);
    } finally {
      context.signal.removeEventListener("abort", onAbort);
      this.#close(stream);
    }
  }

  /** @throws ClusterduckError If the Envoy is not authorized or should use another coordinator. */
  async #open(variant: XdsVariant, first: XdsRequest, context: CallContext): Promise<EnvoyStream> {
    const { clock, logger, replica } = this.#options;
    const { node } = first;
    const { id = "", cluster = "" } = node ?? {};
    const isClient = node?.userAgentName.startsWith("gRPC") === true;
    const isCold = isColdStart(first, isClient);
    let isCurrent: boolean;
    try {
      assertValidEnvoyNode(id, cluster);
      const { identity } = context;
      if (identity !== null && identity.name !== cluster) {
        throw new ClusterduckError(
          "PERMISSION_DENIED",
          `The certificate is for load balancer "${identity.name}", but Envoy "${id}" requested "${cluster}"`,
          { hint: `duckctl tls issue balancer ${cluster}` },
        );
      }
      isCurrent = await this.#catchUp();
      if (!isCurrent && !(isCold && this.#searches.hasFailed(`${cluster}@${id}`, clock.monotonicMs())))
        throw staleError();
      const balancers = replica.state.config.value.balancers;
      if (!Object.hasOwn(balancers, cluster) || balancers[cluster]?.deliver !== "ads")
        throw isCurrent ? unknownBalancer(cluster) : staleError();
      if (!isClient) this.#assertBelowLimit(cluster, id);
    } catch (thrown) {
      // Rate-limited, because a refused Envoy retries twice a second indefinitely.
      this.#refusals.warn(`${id} ${cluster}`, "envoy.refused", {
        balancer: cluster,
        proxy: id,
        from: context.caller,
        error: thrown,
      });
      throw thrown;
    }
    let isFirst = true;
    const stream: EnvoyStream = new EnvoyStream({
      balancer: cluster,
      proxy: id,
      isClient,
      isCold,
      variant,
      clock,
      onSettled: (status) => {
        if (isCurrent) this.#onSettled(stream, status, isFirst);
        isFirst = false;
      },
    });
    this.#streams.add(stream);
    if (!isCurrent) this.#unconfirmed.add(stream);
    logger.info("envoy.connected", { balancer: cluster, proxy: id, from: context.caller });
    const wanted = this.#desired.get(cluster);
    if (wanted !== undefined) pushSnapshot(stream, wanted);
    else if (isCold && (!isCurrent || replica.state.deliveries.has(`${cluster}@${id}`))) {
      // Delivery waits for a leader and for the first check results, but this Envoy's clients are already failing.
      const snapshot = storedSnapshot(replica.state, cluster, id);
      if (snapshot !== null) stream.setSnapshot(snapshot);
    }
    return stream;
  }

  /** Whether a read barrier confirms in time that no other coordinator has served newer state. */
  async #catchUp(): Promise<boolean> {
    const { replica, log, clock } = this.#options;
    if (log.leadership().leaderId === null) return false;
    const caughtUp = replica.readBarrier().then(
      () => true,
      () => false,
    );
    return raceDeadline(clock, CATCH_UP_MS, caughtUp, false);
  }

  /** Any holder of the certificate can choose new node IDs, and each is stored for an hour, so limit their number. */
  #assertBelowLimit(balancer: string, proxy: string): void {
    const { deliveries } = this.#options.replica.state;
    if (deliveries.has(`${balancer}@${proxy}`)) return;
    let known = 0;
    for (const delivery of deliveries.values()) if (delivery.balancer === balancer) known++;
    if (known >= ENVOYS_MAX)
      throw new ClusterduckError(
        "OVERLOADED",
        `Load balancer "${balancer}" has reached its limit of ${known} Envoys`,
        {
          hint: "Reuse the same node ID when an Envoy restarts. Disconnected Envoys are removed after one hour",
        },
      );
  }

  #onSettled({ balancer, isClient }: EnvoyStream, status: ProxySyncStatus, isFirst: boolean): void {
    const { logger } = this.#options;
    const { target, wantedGeneration, appliedGeneration, durationMs, error } = status;
    const fields = { balancer, target, wanted: wantedGeneration, applied: appliedGeneration, durationMs };
    if (status.state === "converged") logger.info("delivery.converged", { ...fields, method: status.method });
    else logger.warn("delivery.failed", { ...fields, error });
    // Commit a stream's first result even if it is unchanged, to show that the Envoy has reconnected.
    if (!isClient) this.#recorder.record(balancer, status, { isRepeated: isFirst });
  }

  #close(stream: EnvoyStream): void {
    stream.end(null);
    if (!this.#streams.delete(stream)) return;
    const { balancer, proxy } = stream;
    this.#options.logger.info("envoy.disconnected", { balancer, proxy });
  }

  /** Commits which Envoys are connected to no coordinator, and which have reconnected. */
  #checkPresence(): void {
    const { clock, log, logger, replica } = this.#options;
    const { deliveries } = replica.state;
    for (const stream of this.#streams) {
      if (this.#unconfirmed.has(stream)) continue;
      const status = stream.status();
      const isLost = deliveries.get(`${stream.balancer}@${stream.proxy}`)?.error === NOT_CONNECTED;
      // The Envoy reconnected just as the leader recorded it as disconnected.
      if (isLost && !stream.isClient && (status.state === "converged" || status.state === "failed"))
        this.#recorder.record(stream.balancer, status);
    }
    const others = log.leadership().isLeader ? this.#remoteEnvoys() : null;
    const connected = others === null ? null : new Set([...this.connected(), ...others]);
    const known = [...deliveries]
      .filter(([, { balancer, error }]) => this.#desired.has(balancer) && error !== NOT_CONNECTED)
      .map(([name]) => name);
    for (const name of this.#absences.update(known, connected, clock.monotonicMs())) {
      const last = deliveries.get(name);
      if (last === undefined) continue;
      const { balancer, target } = last;
      logger.warn("envoy.gone", { balancer, proxy: target });
      this.#recorder.record(balancer, { ...last, error: NOT_CONNECTED });
    }
  }

  /** Sends Envoys to other coordinators if this one has no leader, or applies no entries, as with a full disk. */
  #endStaleStreams(): void {
    if (this.#streams.size === 0) return;
    const { log, replica } = this.#options;
    const previous = this.#previousCheck;
    const hasLeader = log.leadership().leaderId !== null;
    this.#previousCheck = { hasLeader, commitIndex: log.status().commitIndex };
    const isStale = (!hasLeader && !previous.hasLeader) || replica.state.index < previous.commitIndex;
    for (const stream of this.#streams) {
      if (!isStale && !this.#unconfirmed.has(stream)) continue;
      // With half of its configuration, an Envoy would serve nothing, and only a leader could complete it.
      if (!stream.isStarting) stream.end(staleError());
    }
  }

  /** The wanted snapshot, if the Envoy has it. One that rejects a listener still takes the endpoints. */
  #runningSnapshotOf(key: string): XdsSnapshot | null {
    const record = this.#options.replica.state.deliveries.get(key);
    const wanted = record && this.#desired.get(record.balancer);
    if (record === undefined || wanted === undefined) return null;
    const snapshot = snapshotFor(record.target, wanted);
    return snapshot?.generation === record.wantedGeneration ? snapshot : null;
  }

  *#streamsOf(balancer: string): Iterable<EnvoyStream> {
    for (const stream of this.#streams) if (stream.balancer === balancer) yield stream;
  }
}

function pushSnapshot(stream: EnvoyStream, wanted: DesiredConfig): void {
  const snapshot = snapshotFor(stream.proxy, wanted);
  if (snapshot !== null) stream.setSnapshot(snapshot);
}

function snapshotFor(proxy: string, wanted: DesiredConfig): XdsSnapshot | null {
  const bundle = wanted.bundleFor(proxy);
  if (bundle === null) return null;
  const { generation, files } = bundle;
  const [newest = null] = wanted.snapshots;
  let snapshot = wanted.snapshots.find((each) => each.generation === generation);
  if (snapshot === undefined) {
    snapshot = toXdsSnapshot(generation, files[0]?.text ?? "", newest);
    wanted.snapshots = newest === null ? [snapshot] : [snapshot, newest];
  }
  return snapshot;
}

function unknownBalancer(name: string): ClusterduckError {
  const message = `No load balancer "${name}" with type: envoy and mode: ads exists`;
  return new ClusterduckError("NOT_FOUND", message, { hint: "duckctl balancers list" });
}

function staleError(): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    "This coordinator cannot reach a leader or lags behind it, so its data may be stale; try another coordinator",
  );
}

/** The error of a NACK, or null for any other request. */
function nackErrorOf(detail: { readonly message: string } | undefined): string | null {
  return detail === undefined ? null : fromText(detail.message);
}

function readSotwRequest(request: DiscoveryRequest, kind: XdsKind): SubscriptionRequest {
  const { responseNonce: nonce, errorDetail, resourceNames: names } = request;
  return { kind, nonce, error: nackErrorOf(errorDetail), names, unsubscribed: [], initialVersions: {} };
}

function readDeltaRequest(request: DeltaDiscoveryRequest, kind: XdsKind): SubscriptionRequest {
  return {
    kind,
    nonce: request.responseNonce,
    error: nackErrorOf(request.errorDetail),
    names: request.resourceNamesSubscribe,
    unsubscribed: request.resourceNamesUnsubscribe,
    initialVersions: request.initialResourceVersions,
  };
}

function toSotwResponse(
  { kind, nonce, generation, resources }: XdsResponse,
  encode: XdsEncoder,
): MessageInitShape<typeof DiscoveryResponseSchema> {
  const typeUrl = TYPE_URL_PREFIX + XDS_TYPES[kind];
  return {
    versionInfo: markerOf(generation),
    resources: resources.map((resource) => ({ typeUrl, value: encode(kind, resource) })),
    typeUrl,
    nonce,
  };
}

function toDeltaResponse(
  { kind, nonce, generation, resources, removed }: XdsResponse,
  encode: XdsEncoder,
): MessageInitShape<typeof DeltaDiscoveryResponseSchema> {
  const typeUrl = TYPE_URL_PREFIX + XDS_TYPES[kind];
  return {
    systemVersionInfo: markerOf(generation),
    resources: resources.map((resource) => ({
      name: resource.name,
      version: resource.version,
      resource: { typeUrl, value: encode(kind, resource) },
    })),
    typeUrl,
    nonce,
    removedResources: [...removed],
  };
}
