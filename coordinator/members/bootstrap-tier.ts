import type { ListenConfig } from "../../common/config/schema/values.js";
import { ClusterduckError } from "../../common/errors.js";
import type { ErrorCode } from "../../common/errors.js";
import { createGrpcServer } from "../../common/grpc/server.js";
import type { BoundService } from "../../common/grpc/service.js";
import { BootstrapPeers } from "./bootstrap-peers.js";
import type { BootstrapPeersOptions } from "./bootstrap-peers.js";
import { nextBootstrapStep, refusalError } from "./bootstrap-protocol.js";
import type { Founder, FoundingView } from "./bootstrap-protocol.js";
import { introduceHandler } from "./introduction.js";
import { writeTierFile } from "./tier-file.js";
import type { TierFile } from "./tier-file.js";
import { bootstrapRaftService, bootstrapTierService } from "./before-bootstrap.js";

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
          this.#reportProgress(step.missing);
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
      return await join(
        members.map(({ self }) => self.address),
        this.#file,
      );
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

  #reportProgress(missing: number): void {
    const message =
      missing === 0
        ? "all coordinators found; waiting for each to confirm the member list"
        : `waiting for ${missing} more of ${this.#options.expect} coordinators; ${this.#describePeers()}`;
    this.#report(message);
  }

  #report(message: string): void {
    if (message === this.#progress) return;
    this.#progress = message;
    this.#options.onProgress(message);
  }

  #describePeers(): string {
    const { views, silent, refusals } = this.#peers;
    const present = [this.#self, ...views.map(({ self }) => self)].map(({ id }) => id).sort();
    return [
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
