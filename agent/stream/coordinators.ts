import { isDeepStrictEqual } from "node:util";
import type { Welcome } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { Logger } from "../../common/logging/logger.js";
import type { ObservationReport } from "../../common/model/observation.js";
import { untilAborted } from "../../common/async/any-signal.js";
import type { CoordinatorStream } from "./stream.js";
import type { StreamSession } from "./stream-session.js";

export type CoordinatorStreamsOptions = {
  readonly createStream: (address: string) => CoordinatorStream;
  /** Called when a stream is removed, because its coordinator's assignment stops counting. */
  readonly onRemoved: () => void;
  /** Called when the result of `discovered()` has changed. */
  readonly onDiscovered: () => void;
  readonly logger: Logger;
};

/** Up to this many equal results in a row are sent immediately: they decide a failure or a recovery. */
const URGENT_STREAK_MAX = 10;

type StreamEntry = {
  readonly stream: CoordinatorStream;
  /** True if the address is in `agent.coordinators`, false if a coordinator reported it. */
  isConfigured: boolean;
  readonly stopping: AbortController;
  running: Promise<void>;
};

/** Keeps a stream to each configured coordinator and to those they report, so one address is enough to find all. */
export class CoordinatorStreams {
  readonly #options: CoordinatorStreamsOptions;
  /** By address. */
  readonly #entries = new Map<string, StreamEntry>();
  /** The signal that stops all streams. Null until `run` is called. */
  #signal: AbortSignal | null = null;
  /** From the latest member list. */
  #memberIds: ReadonlySet<string> = new Set();

  constructor(options: CoordinatorStreamsOptions) {
    this.#options = options;
  }

  streams(): readonly CoordinatorStream[] {
    return [...this.#entries.values()].map(({ stream }) => stream);
  }

  /** The current connection attempts. */
  sessions(): readonly StreamSession[] {
    return this.streams().flatMap(({ session }) => session ?? []);
  }

  /** Whether a connected coordinator knows a leader. */
  get hasLeader(): boolean {
    return this.streams().some((stream) => stream.hasLeader);
  }

  /** The IDs of the coordinators, as the last one to connect has listed them. Empty before that. */
  get memberIds(): readonly string[] {
    return [...this.#memberIds];
  }

  /** Sends observations to every coordinator. */
  report(reports: readonly ObservationReport[]): void {
    const isUrgent = reports.some(isUrgentReport);
    for (const { stream } of this.#entries.values()) stream.report(reports, isUrgent);
  }

  /** Sends every coordinator, or the one at `only`, a new hello on a stream that replaces the current one. */
  resendHello(only?: string): void {
    for (const [address, { stream }] of this.#entries)
      if (address === (only ?? address)) stream.resendHello();
  }

  /** The addresses learned from coordinators, without the configured ones. */
  discovered(): readonly string[] {
    return [...this.#entries].flatMap(([address, { isConfigured }]) => (isConfigured ? [] : [address]));
  }

  /** Restores addresses discovered before a restart. They are retried until a member list omits them. */
  remember(addresses: readonly string[]): void {
    for (const address of addresses) if (!this.#entries.has(address)) this.#add(address, false);
  }

  configure(addresses: readonly string[]): void {
    for (const [address, entry] of this.#entries) {
      if (!entry.isConfigured || addresses.includes(address)) continue;
      // A member may be the leader, and closing its stream would let the primary's lease expire.
      if (entry.stream.isConnected && this.#memberIds.has(entry.stream.coordinatorId))
        entry.isConfigured = false;
      else this.#remove(address, "removed from agent.coordinators");
    }
    for (const address of addresses) {
      const known = this.#entries.get(address);
      if (known === undefined) this.#add(address, true);
      else known.isConfigured = true;
    }
  }

  async run(signal: AbortSignal): Promise<void> {
    this.#signal = signal;
    for (const entry of this.#entries.values()) this.#start(entry);
    await untilAborted(signal);
    await Promise.all([...this.#entries.values()].map(({ running }) => running));
  }

  /** Reconciles the streams with a member list. The stream at `address` already knows its coordinator's ID. */
  onWelcome(address: string, welcome: Pick<Welcome, "coordinatorId" | "members">): void {
    const before = this.discovered();
    this.#dropDuplicates(address, welcome.coordinatorId);
    this.#memberIds = new Set(welcome.members.map(({ id }) => id));
    const memberAddresses = new Set(welcome.members.map(({ agentAddress }) => agentAddress));
    for (const [other, { isConfigured, stream }] of this.#entries) {
      if (!isConfigured && !stream.isConnected && !memberAddresses.has(other))
        this.#remove(other, "removed from the coordinators' member list");
    }
    for (const { id, agentAddress } of welcome.members) {
      const isKnown =
        id === welcome.coordinatorId || this.streams().some((each) => each.coordinatorId === id);
      if (!isKnown && agentAddress !== "" && !this.#entries.has(agentAddress)) this.#add(agentAddress, false);
    }
    if (!isDeepStrictEqual(this.discovered(), before)) this.#options.onDiscovered();
  }

  /** Two streams to one coordinator would displace each other forever. A configured address is preferred. */
  #dropDuplicates(address: string, coordinatorId: string): void {
    const isConfigured = this.#entries.get(address)?.isConfigured === true;
    for (const [other, entry] of this.#entries) {
      if (other === address || entry.stream.coordinatorId !== coordinatorId) continue;
      const duplicate = isConfigured && !entry.isConfigured ? other : address;
      this.#remove(
        duplicate,
        `duplicate address: coordinator "${coordinatorId}" is also connected at ${duplicate === other ? address : other}`,
      );
      if (duplicate === address) return;
    }
  }

  #add(address: string, isConfigured: boolean): void {
    const stream = this.#options.createStream(address);
    const stopping = new AbortController();
    const entry = { stream, isConfigured, stopping, running: Promise.resolve() };
    this.#entries.set(address, entry);
    if (!isConfigured) this.#options.logger.info("coordinator.found", { coordinator: address });
    this.#start(entry);
  }

  #remove(address: string, why: string): void {
    this.#entries.get(address)?.stopping.abort();
    this.#entries.delete(address);
    this.#options.logger.info("coordinator.dropped", { coordinator: address, why });
    this.#options.onRemoved();
  }

  #start(entry: StreamEntry): void {
    if (this.#signal === null) return;
    entry.running = entry.stream.run(AbortSignal.any([this.#signal, entry.stopping.signal]));
  }
}

function isUrgentReport(report: ObservationReport): boolean {
  return report.isDoubt || report.hasProcessExited || report.consecutive <= URGENT_STREAK_MAX;
}
