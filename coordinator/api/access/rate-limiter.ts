import type { Caller } from "../../../common/auth/roles.js";
import { TokenBucket } from "../../../common/async/rate-limit.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { counted } from "../../../common/text/plural.js";

const MIB = 1024 * 1024;
/** Limits for one authenticated caller. */
const AUTHENTICATED_LIMITS = {
  requests: { burst: 5_000, perSecond: 200 },
  bytes: { burst: 256 * MIB, perSecond: 16 * MIB },
  streams: 2_000,
};
/** All guests (unauthenticated callers) on a host count as one. Enough for a few people's tabs and a script. */
const GUEST_LIMITS: typeof AUTHENTICATED_LIMITS = {
  requests: { burst: 500, perSecond: 50 },
  bytes: { burst: 64 * MIB, perSecond: 4 * MIB },
  streams: 200,
};
/** Share of `streams` that long-lived streams may use. The rest is reserved for ordinary responses. */
const STREAMS_SHARE = 0.75;
const CALLERS_MAX = 10_000;

type Usage = { readonly requests: TokenBucket; readonly bytes: TokenBucket; streams: number };

/**
 * Limits each caller's requests, response bytes and open streams, so that no caller can starve the others or the
 * decision loop. Callers on the local socket are exempt: they could stop the coordinator anyway.
 */
export class CallerRateLimiter {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #usage = new Map<string, Usage>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Counts one request. @throws ClusterduckError OVERLOADED if the request or byte limit is exceeded. */
  chargeRequest(caller: Caller): void {
    const usage = this.#ensureUsage(caller);
    if (usage === null) return;
    const nowMs = this.#clock.monotonicMs();
    if (usage.requests.available(nowMs) <= 0) throw rateLimitError(caller, "sent too many requests");
    if (usage.bytes.available(nowMs) <= 0) throw rateLimitError(caller, "requested too much data");
    usage.requests.charge(nowMs, 1);
  }

  /** Counts a stream as open until the returned function is called. @throws ClusterduckError OVERLOADED */
  openStream(caller: Caller): () => void {
    return this.#open(caller, STREAMS_SHARE);
  }

  /** Like `openStream`, for an ordinary response in flight. */
  openResponse(caller: Caller): () => void {
    return this.#open(caller, 1);
  }

  #open(caller: Caller, share: number): () => void {
    const usage = this.#ensureUsage(caller);
    if (usage === null) return () => undefined;
    const limit = Math.floor(limitsOf(caller).streams * share);
    if (usage.streams >= limit) throw rateLimitError(caller, `already has ${counted(limit, "open stream")}`);
    usage.streams++;
    let isOpen = true;
    return () => {
      if (isOpen) usage.streams--;
      isOpen = false;
    };
  }

  /** Bytes are charged after they are sent, so exceeding the limit rejects the caller's next request. */
  chargeBytes(caller: Caller, bytes: number): void {
    this.#ensureUsage(caller)?.bytes.charge(this.#clock.monotonicMs(), bytes);
  }

  /** Returns or creates the caller's usage record, and evicts idle records. Null if the caller is exempt. */
  #ensureUsage(caller: Caller): Usage | null {
    if (caller.from === "") return null;
    const key = `${caller.role === "guest" ? "guest" : "named"} ${caller.name} ${hostOf(caller.from)}`;
    const usage = this.#usage.get(key) ?? newUsage(limitsOf(caller));
    // Reinsert the key, so that the least recently used caller is evicted first.
    this.#usage.delete(key);
    this.#usage.set(key, usage);
    for (const [other, { streams }] of this.#usage) {
      if (this.#usage.size <= CALLERS_MAX) break;
      if (streams === 0) this.#usage.delete(other);
    }
    return usage;
  }
}

function newUsage({ requests, bytes }: typeof AUTHENTICATED_LIMITS): Usage {
  return { requests: new TokenBucket(requests), bytes: new TokenBucket(bytes), streams: 0 };
}

function limitsOf({ role }: Caller): typeof AUTHENTICATED_LIMITS {
  return role === "guest" ? GUEST_LIMITS : AUTHENTICATED_LIMITS;
}

/** Strips the port, which differs for each connection. */
export function hostOf(address: string): string {
  return address.replace(/:\d+$/, "");
}

function rateLimitError({ name, role }: Caller, violation: string): ClusterduckError {
  return new ClusterduckError(
    "OVERLOADED",
    `Rate limit exceeded: ${name} ${violation}; the request was not executed`,
    {
      hint:
        role === "guest" ? "Try again in a moment, or sign in to get higher limits" : "Try again in a moment",
    },
  );
}
