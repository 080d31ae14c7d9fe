import type { MessageInitShape } from "@bufbuild/protobuf";

import type { Clock } from "../../../common/async/clock.js";
import { raceDeadline } from "../../../common/async/deadline.js";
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
  Node,
} from "../../../proto/gen/envoy/service/discovery/v3/ads_pb.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { Replica } from "../../replica/replica.js";
import { XDS_KINDS, XDS_TYPES, TYPE_URL_PREFIX } from "../../../common/model/envoy-resources.js";
import type { XdsKind } from "../../../common/model/envoy-resources.js";
import { FORGOTTEN_MS, NOT_CONNECTED } from "../../state/proxies/deliveries.js";
import { committedLine } from "../ledger.js";
import type { LedgerLine } from "../ledger.js";
import { DeliveryRecorder } from "../recorder.js";
import { Absences, GONE_MS } from "./absences.js";
import { loadEncoder } from "./encode.js";
import type { Encode } from "./encode.js";
import { assertIsNamed } from "./node-name.js";
import { EnvoyLoadReports } from "./load-reports.js";
import { snapshotOf } from "./snapshot.js";
import type { Snapshot } from "./snapshot.js";
import { EnvoyStream } from "./stream.js";
import type { Answer, Form, SubscriptionRequest } from "./subscriptions.js";

export type EnvoyServiceOptions = {
  readonly replica: Replica;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** An election takes a second or two; without a leader for longer, another coordinator may know more. Milliseconds. */
const LEADERLESS_MS = 3_000;
/** How long an Envoy that comes waits for this coordinator to know all that others may have told it. Milliseconds. */
const CATCH_UP_MS = 5_000;
const LOOK_EVERY_MS = 1_000;
/** Envoys of one balancer, with those that have gone within the hour. */
const KNOWN_MAX = 5_000;

/** A proxy's line before anything is known of it. */
const UNKNOWN: Omit<LedgerLine, "target" | "wantedGeneration"> = {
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

/** What an Envoy of this name should have; null: nothing yet. */
export type BundleFor = (proxy: string) => Bundle | null;

type Wanted = {
  readonly bundleFor: BundleFor;
  /** What an Envoy without a name would get. */
  readonly generation: string;
  /** Of the monotonic clock: since when that is wanted. */
  readonly sinceMs: number;
  /** The newest first: some proxies may have what others had before. */
  snapshots: readonly Snapshot[];
};

/**
 * Envoy's aggregated discovery service. Every coordinator serves the Envoys that have come to it, from the same state:
 * which of them that is does not matter, as long as it is not behind.
 */
export class EnvoyService {
  readonly services: readonly BoundService[];
  readonly #options: EnvoyServiceOptions;
  readonly #loadReports: EnvoyLoadReports;
  readonly #wanted = new Map<string, Wanted>();
  readonly #streams = new Set<EnvoyStream>();
  readonly #recorder: DeliveryRecorder;
  readonly #refusals: RefusalLog;
  readonly #unsubscribe: () => void;
  readonly #absences = new Absences();
  /** Names of Envoys that other coordinators serve; null: not all of them have told. */
  #heardOthers: () => readonly string[] | null = () => [];
  #cancelLook: () => void;
  #cancelLeaderless: () => void = () => undefined;

  constructor(options: EnvoyServiceOptions) {
    const { replica, log, logger } = options;
    this.#options = options;
    // Each coordinator speaks for the Envoys on its own streams, whoever leads.
    this.#recorder = new DeliveryRecorder({ replica, logger, mayRecord: () => true });
    this.#refusals = new RefusalLog(logger);
    this.#unsubscribe = log.onLeadership(({ leaderId }) => this.#leaderChanged(leaderId));
    this.#loadReports = new EnvoyLoadReports(options);
    this.#cancelLook = options.clock.after(LOOK_EVERY_MS, () => this.#look());
    const discovery = bindService(
      AggregatedDiscoveryService,
      {
        streamAggregatedResources: (requests, context) =>
          this.#serve("all", requests, context, readWhole, writeWhole),
        deltaAggregatedResources: (requests, context) =>
          this.#serve("changes", requests, context, readChanges, writeChanges),
      },
      ["balancer"],
    );
    this.services = [discovery, this.#loadReports.service];
  }

  /** Those that take their configuration from this coordinator, `BALANCER@PROXY` each. */
  connected(): readonly string[] {
    return [...this.#streams].flatMap(({ isClient, balancer, proxy }) =>
      isClient ? [] : [`${balancer}@${proxy}`],
    );
  }

  /** What other coordinators tell this one, while it leads, of the Envoys that they serve comes from there. */
  hearOthers(heard: () => readonly string[] | null): void {
    this.#heardOthers = heard;
  }

  /** What the Envoys of a balancer should have from now on. */
  want(balancer: string, bundleFor: BundleFor): void {
    const known = this.#wanted.get(balancer);
    const generation = bundleFor("")?.generation ?? "";
    const sinceMs = known?.generation === generation ? known.sinceMs : this.#options.clock.monotonicMs();
    const wanted = { bundleFor, generation, sinceMs, snapshots: known?.snapshots ?? [] };
    this.#wanted.set(balancer, wanted);
    for (const stream of this.#streamsOf(balancer)) tell(stream, wanted);
  }

  /** Sends again what Envoys of a balancer have refused. */
  retry(balancer: string): void {
    for (const stream of this.#streamsOf(balancer)) stream.retry();
  }

  /** The balancer is none of Envoy's any more. Its proxies keep what they have. */
  forget(balancer: string): void {
    if (!this.#wanted.delete(balancer)) return;
    for (const stream of this.#streamsOf(balancer)) stream.end(unknownBalancer(balancer));
  }

  /** Of all Envoys of a balancer: of those that are here as they stand, of others what was committed, unless they are long gone. */
  lines(balancer: string): readonly LedgerLine[] {
    const { replica, clock } = this.#options;
    const { deliveries } = replica.state;
    const news = { deliveries, nowMs: clock.wallMs() };
    const wanted = this.#wanted.get(balancer);
    // Whoever is connected anywhere has said by then what it makes of it.
    const lagMs = wanted === undefined ? 0 : clock.monotonicMs() - wanted.sinceMs;
    const lines = new Map<string, LedgerLine>();
    for (const { balancer: of, target, atMs } of deliveries.values()) {
      if (of !== balancer) continue;
      const wantedGeneration = wanted?.bundleFor(target)?.generation ?? "";
      const line = committedLine(balancer, { ...UNKNOWN, target, wantedGeneration, lagMs }, news);
      const isSilent = line.state === "unreachable" || (line.state === "behind" && lagMs > GONE_MS);
      if (!isSilent || news.nowMs - atMs <= FORGOTTEN_MS) lines.set(target, line);
    }
    for (const stream of this.#streamsOf(balancer))
      if (!stream.isClient) lines.set(stream.proxy, stream.line());
    return [...lines.values()]
      .sort((a, b) => (a.target < b.target ? -1 : 1))
      .map((line) => ({ ...line, health: this.#loadReports.healthOf(balancer, line.target) }));
  }

  async close(): Promise<void> {
    this.#unsubscribe();
    this.#cancelLeaderless();
    this.#cancelLook();
    this.#endAll(new ClusterduckError("STOPPING", "This coordinator is stopping"));
    await this.#recorder.close();
  }

  async *#serve<Request extends { readonly node?: Node | undefined; readonly typeUrl: string }, Response>(
    form: Form,
    requests: AsyncIterable<Request>,
    context: CallContext,
    read: (request: Request, kind: XdsKind) => SubscriptionRequest,
    write: (answer: Answer, encode: Encode) => Response,
  ): AsyncGenerator<Response> {
    const iterator = requests[Symbol.asyncIterator]();
    const first = await iterator.next();
    if (first.done === true) return;
    const stream = await this.#open(form, first.value.node, context);
    const encode = await loadEncoder();
    const onGone = (): void => stream.end(null);
    context.signal.addEventListener("abort", onGone, { once: true });
    if (context.signal.aborted) onGone();
    const take = (request: Request): void => {
      const kind = XDS_KINDS.find((each) => request.typeUrl === TYPE_URL_PREFIX + XDS_TYPES[each]);
      // What else it may ask for nobody has, and it waits for none of that.
      if (kind !== undefined) stream.request(read(request, kind));
    };
    const readOn = async (): Promise<void> => {
      try {
        for (let next = await iterator.next(); next.done !== true; next = await iterator.next())
          take(next.value);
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
      take(first.value);
      // Beside the writing below, which it ends when it ends itself.
      void readOn();
      for await (const answer of stream.answers()) yield write(answer, encode);
    } finally {
      context.signal.removeEventListener("abort", onGone);
      this.#close(stream);
    }
  }

  /** @throws ClusterduckError when it may not have what it asks for, or another coordinator should be asked. */
  async #open(form: Form, node: Node | undefined, context: CallContext): Promise<EnvoyStream> {
    const { clock, logger } = this.#options;
    const { id = "", cluster = "" } = node ?? {};
    const isClient = node?.userAgentName.startsWith("gRPC") === true;
    try {
      assertIsNamed(id, cluster);
      const { identity } = context;
      if (identity !== null && identity.name !== cluster) {
        throw new ClusterduckError(
          "PERMISSION_DENIED",
          `The certificate is for load balancer "${identity.name}", but Envoy "${id}" requested "${cluster}"`,
          { hint: `duckctl tls issue balancer ${cluster}` },
        );
      }
      await this.#catchUp();
      const balancers = this.#options.replica.state.config.value.balancers;
      if (!Object.hasOwn(balancers, cluster) || balancers[cluster]?.deliver !== "ads")
        throw unknownBalancer(cluster);
      if (!isClient) this.#assertHasRoom(cluster, id);
    } catch (thrown) {
      // It asks again twice a second, for as long as it takes.
      this.#refusals.warn(`${id} ${cluster}`, "envoy.refused", {
        balancer: cluster,
        proxy: id,
        from: context.caller,
        error: thrown,
      });
      throw thrown;
    }
    const stream: EnvoyStream = new EnvoyStream({
      balancer: cluster,
      proxy: id,
      isClient,
      form,
      clock,
      onSettled: (line) => this.#settled(stream, line, isNew()),
    });
    let isFirst = true;
    const isNew = (): boolean => {
      const was = isFirst;
      isFirst = false;
      return was;
    };
    this.#streams.add(stream);
    logger.info("envoy.connected", { balancer: cluster, proxy: id, from: context.caller });
    const wanted = this.#wanted.get(cluster);
    if (wanted !== undefined) tell(stream, wanted);
    return stream;
  }

  /**
   * What another coordinator has told this Envoy was committed before: whoever has applied all of that is not behind.
   * @throws ClusterduckError UNREACHABLE when this one cannot know.
   */
  async #catchUp(): Promise<void> {
    const { replica, log, clock } = this.#options;
    if (log.leadership().leaderId === null) throw leaderless();
    const caughtUp = replica.readBarrier().then(() => true);
    if (!(await raceDeadline(clock, CATCH_UP_MS, caughtUp, false))) throw leaderless();
  }

  /** Names are free for whoever has the balancer's certificate, and each is remembered for an hour. */
  #assertHasRoom(balancer: string, proxy: string): void {
    const { deliveries } = this.#options.replica.state;
    if (deliveries.has(`${balancer}@${proxy}`)) return;
    let known = 0;
    for (const delivery of deliveries.values()) if (delivery.balancer === balancer) known++;
    if (known >= KNOWN_MAX)
      throw new ClusterduckError(
        "OVERLOADED",
        `Load balancer "${balancer}" has reached its limit of ${known} Envoys`,
        {
          hint: "Reuse the same node ID when an Envoy restarts. Disconnected Envoys are removed after one hour",
        },
      );
  }

  #settled({ balancer, isClient }: EnvoyStream, line: LedgerLine, isFirst: boolean): void {
    const { logger } = this.#options;
    const { target, wantedGeneration, appliedGeneration, durationMs, error } = line;
    const fields = { balancer, target, wanted: wantedGeneration, applied: appliedGeneration, durationMs };
    if (line.state === "converged") logger.info("delivery.converged", { ...fields, method: line.method });
    else logger.warn("delivery.failed", { ...fields, error });
    // The first word of a new stream is committed even if it says nothing new: whoever had the Envoy before looks for it.
    if (!isClient) this.#recorder.record(balancer, line, { isRepeated: isFirst });
  }

  #close(stream: EnvoyStream): void {
    stream.end(null);
    if (!this.#streams.delete(stream)) return;
    const { balancer, proxy } = stream;
    this.#options.logger.info("envoy.disconnected", { balancer, proxy });
  }

  /** Has it committed who is nowhere, and who is back. */
  #look(): void {
    const { clock, log, logger, replica } = this.#options;
    const { deliveries } = replica.state;
    this.#cancelLook = clock.after(LOOK_EVERY_MS, () => this.#look());
    for (const stream of this.#streams) {
      const line = stream.line();
      const isLost = deliveries.get(`${stream.balancer}@${stream.proxy}`)?.error === NOT_CONNECTED;
      // It came in the moment in which it was given up.
      if (isLost && !stream.isClient && (line.state === "converged" || line.state === "failed"))
        this.#recorder.record(stream.balancer, line);
    }
    const others = log.leadership().isLeader ? this.#heardOthers() : null;
    const connected = others === null ? null : new Set([...this.connected(), ...others]);
    const known = [...deliveries].filter(
      ([, { balancer, error }]) => this.#wanted.has(balancer) && error !== NOT_CONNECTED,
    );
    for (const name of this.#absences.look(
      known.map(([key]) => key),
      connected,
      clock.monotonicMs(),
    )) {
      const last = deliveries.get(name);
      if (last === undefined) continue;
      const { balancer, target } = last;
      logger.warn("envoy.gone", { balancer, proxy: target });
      this.#recorder.record(balancer, { ...last, error: NOT_CONNECTED });
    }
  }

  #leaderChanged(leaderId: string | null): void {
    this.#cancelLeaderless();
    if (leaderId === null)
      this.#cancelLeaderless = this.#options.clock.after(LEADERLESS_MS, () => this.#endAll(leaderless()));
  }

  #endAll(reason: ClusterduckError): void {
    for (const stream of this.#streams) stream.end(reason);
  }

  *#streamsOf(balancer: string): Iterable<EnvoyStream> {
    for (const stream of this.#streams) if (stream.balancer === balancer) yield stream;
  }
}

function tell(stream: EnvoyStream, wanted: Wanted): void {
  const bundle = wanted.bundleFor(stream.proxy);
  if (bundle === null) return;
  const { generation, files } = bundle;
  const [newest = null] = wanted.snapshots;
  let snapshot = wanted.snapshots.find((each) => each.generation === generation);
  if (snapshot === undefined) {
    snapshot = snapshotOf(generation, files[0]?.text ?? "", newest);
    wanted.snapshots = newest === null ? [snapshot] : [snapshot, newest];
  }
  stream.want(snapshot);
}

function unknownBalancer(name: string): ClusterduckError {
  return new ClusterduckError(
    "NOT_FOUND",
    `No load balancer "${name}" with type: envoy and mode: ads exists`,
    {
      hint: "duckctl balancers list",
    },
  );
}

function leaderless(): ClusterduckError {
  return new ClusterduckError(
    "UNREACHABLE",
    "This coordinator cannot reach a leader, so its data may be stale; try another coordinator",
  );
}

/** Null: it has refused nothing. */
function refusalIn(detail: { readonly message: string } | undefined): string | null {
  return detail === undefined ? null : fromText(detail.message);
}

function readWhole(request: DiscoveryRequest, kind: XdsKind): SubscriptionRequest {
  const { responseNonce: nonce, errorDetail, resourceNames: names } = request;
  return { kind, nonce, error: refusalIn(errorDetail), names, dropped: [], held: {} };
}

function readChanges(request: DeltaDiscoveryRequest, kind: XdsKind): SubscriptionRequest {
  return {
    kind,
    nonce: request.responseNonce,
    error: refusalIn(request.errorDetail),
    names: request.resourceNamesSubscribe,
    dropped: request.resourceNamesUnsubscribe,
    held: request.initialResourceVersions,
  };
}

function writeWhole(
  { kind, nonce, generation, resources }: Answer,
  encode: Encode,
): MessageInitShape<typeof DiscoveryResponseSchema> {
  const typeUrl = TYPE_URL_PREFIX + XDS_TYPES[kind];
  return {
    versionInfo: markerOf(generation),
    resources: resources.map((resource) => ({ typeUrl, value: encode(kind, resource) })),
    typeUrl,
    nonce,
  };
}

function writeChanges(
  { kind, nonce, generation, resources, removed }: Answer,
  encode: Encode,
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
