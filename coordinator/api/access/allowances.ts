import type { Caller } from "../../../common/auth/roles.js";
import { TokenBucket } from "../../../common/async/rate-limit.js";
import type { Clock } from "../../../common/async/clock.js";
import { ClusterduckError } from "../../../common/errors.js";
import { counted } from "../../../common/text/plural.js";

const MIB = 1024 * 1024;
/** What one caller may ask for: as much as this at once, and so much more each second. */
const NAMED = {
  requests: { burst: 5_000, perSecond: 200 },
  bytes: { burst: 256 * MIB, perSecond: 16 * MIB },
  streams: 2_000,
};
/** Nobody knows who they are, and all of a host are one caller: enough for some people with many tabs, and a script. */
const GUESTS: typeof NAMED = {
  requests: { burst: 500, perSecond: 50 },
  bytes: { burst: 64 * MIB, perSecond: 4 * MIB },
  streams: 200,
};
/** Whoever follows events without an end must not keep others of the same host from asking. */
const STREAMS_SHARE = 0.75;
const CALLERS_MAX = 10_000;

type Usage = { readonly requests: TokenBucket; readonly bytes: TokenBucket; streams: number };

/**
 * Bounds for each caller, so that none of them takes the coordinator away from the others and from deciding. Whoever
 * comes over the socket of this host has none: it could stop the coordinator as well.
 */
export class Allowances {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #usage = new Map<string, Usage>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Counts a request. @throws ClusterduckError OVERLOADED */
  request(who: Caller): void {
    const usage = this.#of(who);
    if (usage === null) return;
    const nowMs = this.#clock.monotonicMs();
    if (usage.requests.available(nowMs) <= 0) throw tooMuch(who, "sent too many requests");
    if (usage.bytes.available(nowMs) <= 0) throw tooMuch(who, "requested too much data");
    usage.requests.charge(nowMs, 1);
  }

  /** Counts a stream until the returned function is called. @throws ClusterduckError OVERLOADED */
  stream(who: Caller): () => void {
    return this.#open(who, STREAMS_SHARE);
  }

  /** Counts an answer while it is under way, as `stream` does. */
  answer(who: Caller): () => void {
    return this.#open(who, 1);
  }

  #open(who: Caller, share: number): () => void {
    const usage = this.#of(who);
    if (usage === null) return () => undefined;
    const most = Math.floor(boundsOf(who).streams * share);
    if (usage.streams >= most) throw tooMuch(who, `already has ${counted(most, "open stream")}`);
    usage.streams++;
    let isOpen = true;
    return () => {
      if (isOpen) usage.streams--;
      isOpen = false;
    };
  }

  /** What was answered counts for the next request. */
  sent(who: Caller, bytes: number): void {
    this.#of(who)?.bytes.charge(this.#clock.monotonicMs(), bytes);
  }

  /** Null: no bounds. */
  #of(who: Caller): Usage | null {
    if (who.from === "") return null;
    const key = `${who.role === "guest" ? "guest" : "named"} ${who.name} ${hostOf(who.from)}`;
    const known = this.#usage.get(key) ?? newUsage(boundsOf(who));
    // Whoever came last is the last to be forgotten.
    this.#usage.delete(key);
    this.#usage.set(key, known);
    for (const [other, { streams }] of this.#usage) {
      if (this.#usage.size <= CALLERS_MAX) break;
      if (streams === 0) this.#usage.delete(other);
    }
    return known;
  }
}

function newUsage({ requests, bytes }: typeof NAMED): Usage {
  return { requests: new TokenBucket(requests), bytes: new TokenBucket(bytes), streams: 0 };
}

function boundsOf({ role }: Caller): typeof NAMED {
  return role === "guest" ? GUESTS : NAMED;
}

/** Without the port, which is another one for each connection. */
export function hostOf(address: string): string {
  return address.replace(/:\d+$/, "");
}

function tooMuch({ name, role }: Caller, what: string): ClusterduckError {
  return new ClusterduckError(
    "OVERLOADED",
    `Rate limit exceeded: ${name} ${what}; the request was not executed`,
    {
      hint:
        role === "guest" ? "Try again in a moment, or sign in to get higher limits" : "Try again in a moment",
    },
  );
}
