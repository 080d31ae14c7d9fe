import type { Clock } from "../../common/async/clock.js";
import { ClusterduckError, messageOf } from "../../common/errors.js";
import type { ErrorCode } from "../../common/errors.js";
import type { Logger } from "../../common/logging/logger.js";
import type { TlsSource } from "../../common/tls/source.js";
import type { Founder, FoundingView } from "./bootstrap-protocol.js";
import { introduceTo } from "./introduction.js";
import { MemberClients } from "./member-clients.js";
import type { TierPassphrase } from "./tier-passphrase.js";

const REQUEST_TIMEOUT_MS = 2_000;
/** Long enough that a wrong passphrase does not trigger the peer's lockout. */
const REFUSAL_BACKOFF_MS = 15_000;
/** A stale name may lead to another server, whose certificate is not trusted. No lockout applies to that. */
const UNTRUSTED_BACKOFF_MS = 1_000;
/** The errors that mean that the peer is unreachable, as opposed to refusing. */
const UNREACHABLE_CODES: ReadonlySet<ErrorCode> = new Set(["UNREACHABLE", "TIMED_OUT", "STOPPING"]);

export type BootstrapPeersOptions = {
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
export class BootstrapPeers {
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
