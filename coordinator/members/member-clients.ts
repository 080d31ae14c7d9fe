import { ClusterduckError } from "../../common/errors.js";
import { createGrpcClient } from "../../common/grpc/client.js";
import type { GrpcClient } from "../../common/grpc/client.js";
import type { ServiceClient } from "../../common/grpc/service.js";
import type { TlsSource } from "../../common/tls/source.js";
import { TierService } from "../../proto/gen/clusterduck/v1/tier_pb.js";

export type TierCalls = ServiceClient<typeof TierService> &
  Pick<GrpcClient<typeof TierService>, "serverFingerprint" | "outdated">;

/** How long the calls on a connection with an outdated certificate may continue. */
const RETIRED_GRACE_MS = 600_000;
const PRESENT_TIMEOUT_MS = 10_000;

/** gRPC clients for the other coordinators: one connection each, opened on first use. */
export class MemberClients {
  readonly #addressOf: (id: string) => string | null;
  readonly #tls: TlsSource | null;
  /** Key: the address, prefixed with the expected member ID if there is one. */
  readonly #clients = new Map<string, { readonly calls: TierCalls; readonly close: () => void }>();
  /** Each function closes a client that a new one has replaced. */
  readonly #retired = new Set<() => void>();

  /** `addressOf` returns a member's Raft address, or null if it is unknown. */
  constructor(addressOf: (id: string) => string | null, tls: TlsSource | null) {
    this.#addressOf = addressOf;
    this.#tls = tls;
  }

  /** The client for a member. @throws ClusterduckError UNREACHABLE if the member's address is unknown. */
  to(id: string): TierCalls {
    const address = this.#addressOf(id);
    if (address === null)
      throw new ClusterduckError("UNREACHABLE", `The address of coordinator "${id}" is unknown`);
    return this.#ensureClient(address, id);
  }

  /** The client for an address. Unlike `to`, it accepts any coordinator there. */
  at(address: string): TierCalls {
    return this.#ensureClient(address, null);
  }

  /**
   * Connects to each member, which then sees this coordinator's new certificate and replaces its own connections before
   * the old one expires. Never rejects.
   */
  async presentCertificate(ids: readonly string[]): Promise<void> {
    // Existing clients are marked as outdated by another listener of the same change.
    await Promise.resolve();
    await Promise.allSettled(
      ids.map(async (id) => this.to(id).challenge({}, { timeoutMs: PRESENT_TIMEOUT_MS })),
    );
  }

  #ensureClient(address: string, member: string | null): TierCalls {
    const key = member === null ? address : `${member}@${address}`;
    const known = this.#clients.get(key);
    if (known?.calls.outdated.aborted === false) return known.calls;
    if (known !== undefined) this.#retire(known.close);
    const client = createGrpcClient(TierService, address, {
      tls: this.#tls,
      ...(member === null ? {} : { member }),
    });
    const calls = {
      ...client.call,
      serverFingerprint: () => client.serverFingerprint(),
      outdated: client.outdated,
    };
    this.#clients.set(key, { calls, close: () => client.close() });
    return calls;
  }

  #retire(close: () => void): void {
    this.#retired.add(close);
    setTimeout(() => this.#retired.delete(close) && close(), RETIRED_GRACE_MS).unref();
  }

  close(): void {
    for (const close of this.#retired) close();
    this.#retired.clear();
    for (const client of this.#clients.values()) client.close();
    this.#clients.clear();
  }
}
