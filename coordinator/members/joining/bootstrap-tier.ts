import type { Clock } from "../../../common/async/clock.js";
import type { ListenConfig } from "../../../common/config/schema/values.js";
import { ClusterduckError, messageOf } from "../../../common/errors.js";
import type { ErrorCode } from "../../../common/errors.js";
import { createGrpcServer } from "../../../common/grpc/server.js";
import type { BoundService } from "../../../common/grpc/service.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { TlsSource } from "../../../common/tls/source.js";
import { bootstrapRaftService, bootstrapTierService } from "./before-bootstrap.js";
import { nextBootstrapStep, refusalError } from "./bootstrap-protocol.js";
import type { Founder, FoundingView } from "./bootstrap-protocol.js";
import { introduceHandler, introduceTo } from "./introduction.js";
import { MemberClients } from "../member-clients.js";
import { writeTierFile } from "../tier-file.js";
import type { TierFile } from "../tier-file.js";
import type { TierPassphrase } from "../credentials/tier-passphrase.js";

export type BootstrapTierOptions = BootstrapPeersOptions & {
  readonly directory: string;
  readonly file: TierFile;
  /** This coordinator's advertised Raft address. */
  readonly address: string;
  readonly listen: ListenConfig;
  readonly expect: number;
  /** Joins an existing tier at one of these addresses. Null if joining is not allowed. */
  readonly join: ((addresses: readonly string[], file: TierFile) => Promise<TierFile>) | null;
  /** Lost data directories need no operator, and a join is retried until it succeeds. */
  readonly acceptsRejoin?: boolean;
  /** Keep serving until all founders have finished. Not needed if this process goes on to run as a member. */
  readonly shouldLinger: boolean;
  /** Called with a description of what bootstrap is waiting for, whenever that changes. */
  readonly onProgress: (message: string) => void;
};

const POLL_MS = 300;
const JOIN_RETRY_MS = 1_000;
/** Errors of a join that waiting does not resolve. */
const FINAL_CODES: ReadonlySet<ErrorCode> = new Set([
  "DISK_FAILED",
  "INVALID_ARGUMENT",
  "VERSION_UNSUPPORTED",
]);
const LINGER_MAX_MS = 60_000;
/** Consecutive requests without a response after which `#linger` stops waiting for a founder. */
const FAILURES_MAX = 10;

/**
 * Finds the other founders, agrees on the member list with them, and writes it to the tier file.
 * @throws ClusterduckError CONFLICT, STOPPING, LISTEN_FAILED, DISK_FAILED.
 */
export async function bootstrapTier(options: BootstrapTierOptions): Promise<TierFile> {
  const bootstrap = new Bootstrap(options);
  const server = await createGrpcServer({
    listen: options.listen,
    logger: options.logger,
    services: [bootstrap.service, bootstrapRaftService(options.file.coordinatorId)],
    tls: options.tls,
    hasSocket: true,
  });
  try {
    return await bootstrap.run();
  } finally {
    bootstrap.close();
    await server.close(0);
  }
}

class Bootstrap {
  readonly service: BoundService;
  readonly #options: BootstrapTierOptions;
  readonly #self: Founder;
  readonly #peers: BootstrapPeers;
  #file: TierFile;
  #progress = "";

  constructor(options: BootstrapTierOptions) {
    const { address, file, passphrase, version } = options;
    const { coordinatorId: id, diskId } = file;
    this.#options = options;
    this.#file = file;
    this.#self = { id, address, diskId };
    this.#peers = new BootstrapPeers(options, this.#self);
    this.service = bootstrapTierService(id, {
      introduce: introduceHandler({
        view: () => this.#view(),
        onView: (view) => this.#peers.recordView(view),
        version,
        passphrase,
      }),
      challenge: async () => passphrase.challenge(),
    });
  }

  async run(): Promise<TierFile> {
    const { clock, signal } = this.#options;
    while (!signal.aborted) {
      await this.#peers.exchangeViews(this.#view());
      const step = nextBootstrapStep(this.#view(), this.#peers.views);
      switch (step.kind) {
        case "wait":
          this.#report(this.#describeWait(step.missing));
          await clock.sleep(POLL_MS, signal);
          break;
        case "promise":
          await this.#save({ ...this.#file, promised: step.founders });
          break;
        case "create": {
          const { clusterId, founders } = step;
          await this.#save({ ...this.#file, clusterId, founders, promised: founders });
          await this.#linger();
          return this.#file;
        }
        case "join": {
          const { join } = this.#options;
          if (join === null) throw refusalError(step.refusal);
          if (this.#options.acceptsRejoin !== true) return join(step.addresses, this.#file);
          const joined = await this.#tryJoin(join, step.clusterId);
          if (joined !== null) return joined;
          await clock.sleep(JOIN_RETRY_MS, signal);
          break;
        }
        case "refuse":
          throw refusalError(step);
      }
    }
    throw new ClusterduckError("STOPPING", "Stopped before bootstrap finished");
  }

  close(): void {
    this.#peers.close();
  }

  /** Joins through the members that have just responded. Null if it is worth trying again. */
  async #tryJoin(
    join: NonNullable<BootstrapTierOptions["join"]>,
    clusterId: string,
  ): Promise<TierFile | null> {
    const members = this.#peers.views.filter((view) => view.clusterId === clusterId);
    try {
      const addresses = members.map(({ self }) => self.address);
      return await join(addresses, this.#file);
    } catch (thrown) {
      if (!(thrown instanceof ClusterduckError) || FINAL_CODES.has(thrown.code)) throw thrown;
      this.#report(
        `waiting to join coordinator tier ${clusterId}. ${thrown.message}. ${thrown.hint ?? ""}`.trim(),
      );
      return null;
    }
  }

  #view(): FoundingView {
    const { promised, clusterId, founders } = this.#file;
    const known = this.#peers.views.map(({ self }) => self);
    const { expect, acceptsRejoin = false } = this.#options;
    return { self: this.#self, expect, acceptsRejoin, known, promised, clusterId, members: founders };
  }

  async #save(file: TierFile): Promise<void> {
    await writeTierFile(this.#options.directory, file);
    this.#file = file;
  }

  #report(message: string): void {
    if (message === this.#progress) return;
    this.#progress = message;
    this.#options.onProgress(message);
  }

  #describeWait(missing: number): string {
    if (missing === 0) return "all coordinators found; waiting for each to confirm the member list";
    const { views, silent, refusals } = this.#peers;
    const present = [this.#self, ...views.map(({ self }) => self)].map(({ id }) => id).sort();
    return [
      `waiting for ${missing} more of ${this.#options.expect} coordinators`,
      `found: ${present.join(", ")}`,
      ...(silent.length === 0 ? [] : [`no response from ${silent.join(", ")}`]),
      ...refusals.map(([address, reason]) => `${address}: ${reason}`),
    ].join("; ");
  }

  /**
   * Keeps serving until the other founders have finished, because they need this founder's promise. A peer that stops
   * responding has either finished and exited, or will finish later with the help of a running member.
   */
  async #linger(): Promise<void> {
    const { shouldLinger, clock, signal } = this.#options;
    if (!shouldLinger) return;
    const untilMs = clock.monotonicMs() + LINGER_MAX_MS;
    const others = this.#file.founders.filter(({ id }) => id !== this.#self.id);
    const failures = new Map<string, number>();
    const isDone = ({ id, address }: Founder): boolean => {
      const view = this.#peers.viewAt(address);
      const failureCount = view === undefined ? (failures.get(id) ?? 0) + 1 : 0;
      failures.set(id, failureCount);
      return failureCount >= FAILURES_MAX || (view !== undefined && view.clusterId !== "");
    };
    const done = new Set<string>();
    while (!signal.aborted && clock.monotonicMs() < untilMs && done.size < others.length) {
      await this.#peers.exchangeViews(this.#view());
      for (const other of others) if (isDone(other)) done.add(other.id);
      if (done.size < others.length) await clock.sleep(POLL_MS, signal);
    }
  }
}

const REQUEST_TIMEOUT_MS = 2_000;
/** Long enough that a wrong passphrase does not trigger the peer's lockout. */
const REFUSAL_BACKOFF_MS = 15_000;
/** A stale name may lead to another server, whose certificate is not trusted. No lockout applies to that. */
const UNTRUSTED_BACKOFF_MS = 1_000;
/** The errors that mean that the peer is unreachable, as opposed to refusing. */
const UNREACHABLE_CODES: ReadonlySet<ErrorCode> = new Set(["UNREACHABLE", "TIMED_OUT", "STOPPING"]);

type BootstrapPeersOptions = {
  /** The addresses of some or all other founders. The rest are discovered through them. */
  readonly bootstrap: readonly string[];
  readonly tls: TlsSource | null;
  readonly passphrase: TierPassphrase;
  readonly version: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
};

/**
 * Exchanges views with the other founders during bootstrap and keeps the latest of each. A peer that stops responding
 * is forgotten. A peer that refuses is reported, and retried after a backoff.
 */
class BootstrapPeers {
  readonly #options: BootstrapPeersOptions;
  readonly #self: Founder;
  readonly #clients: MemberClients;
  /** Key: address. */
  readonly #views = new Map<string, FoundingView>();
  /** Peers that refuse this coordinator or that it refuses. Key: address. */
  readonly #refusals = new Map<string, { readonly reason: string; readonly untilMs: number }>();

  constructor(options: BootstrapPeersOptions, self: Founder) {
    this.#options = options;
    this.#self = self;
    this.#clients = new MemberClients(() => null, options.tls);
  }

  /** The peers' latest views. Excludes this coordinator's own, which may arrive through another of its addresses. */
  get views(): readonly FoundingView[] {
    return [...this.#views.values()].filter(({ self }) => self.diskId !== this.#self.diskId);
  }

  /** The latest view of the peer at this address. Undefined while it does not respond. */
  viewAt(address: string): FoundingView | undefined {
    return this.#views.get(address);
  }

  /** The bootstrap addresses that neither respond nor refuse. */
  get silent(): readonly string[] {
    return this.#options.bootstrap.filter(
      (peer) => peer !== this.#self.address && !this.#views.has(peer) && !this.#refusals.has(peer),
    );
  }

  get refusals(): readonly (readonly [address: string, reason: string])[] {
    return [...this.#refusals].map(([address, { reason }]) => [address, reason] as const);
  }

  recordView(view: FoundingView): void {
    this.#views.set(view.self.address, view);
  }

  /** Sends `own` to all known peers concurrently, and records their views. Never rejects. */
  async exchangeViews(own: FoundingView): Promise<void> {
    const { bootstrap, clock } = this.#options;
    const mentioned = [...this.#views.values()].flatMap(({ self, known }) => [self, ...known]);
    const promised = own.promised ?? [];
    const peers = new Set([...bootstrap, ...[...mentioned, ...promised].map(({ address }) => address)]);
    peers.delete(this.#self.address);
    const nowMs = clock.monotonicMs();
    const isPastBackoff = (peer: string): boolean => (this.#refusals.get(peer)?.untilMs ?? nowMs) <= nowMs;
    await Promise.all([...peers].filter(isPastBackoff).map((peer) => this.#exchangeWith(peer, own)));
  }

  close(): void {
    this.#clients.close();
  }

  async #exchangeWith(peer: string, own: FoundingView): Promise<void> {
    const { version, passphrase, signal, logger } = this.#options;
    const call = { signal, timeoutMs: REQUEST_TIMEOUT_MS };
    try {
      const view = await introduceTo(this.#clients.at(peer), peer, own, { version, passphrase, call });
      if (view !== null) this.recordView(view);
      this.#refusals.delete(peer);
    } catch (thrown) {
      // Its earlier view must not count as proof that it is running.
      this.#views.delete(peer);
      this.#recordFailure(peer, thrown);
      logger.debug("tier.founder_away", { address: peer, message: messageOf(thrown) });
    }
  }

  #recordFailure(peer: string, thrown: unknown): void {
    if (!(thrown instanceof ClusterduckError) || UNREACHABLE_CODES.has(thrown.code)) {
      this.#refusals.delete(peer);
      return;
    }
    const backoffMs = thrown.code === "UNAUTHENTICATED" ? UNTRUSTED_BACKOFF_MS : REFUSAL_BACKOFF_MS;
    const untilMs = this.#options.clock.monotonicMs() + backoffMs;
    this.#refusals.set(peer, { reason: `${thrown.message}. ${thrown.hint ?? ""}`.trim(), untilMs });
  }
}
