import { isDeepStrictEqual } from "node:util";
import { tryOr } from "../common/errors.js";
import { localAddresses } from "../common/net/host-identity.js";
import type { Clock } from "../common/async/clock.js";
import { pollPause } from "../common/async/repeat.js";

/** Temporary IPv6 addresses change daily, so only the newest former addresses are kept. */
const FORMER_MAX = 64;
const POLL_MS = 5_000;

/** The host's IP addresses. They are stored, because a host often gets a new address while the agent is stopped. */
export type AddressHistory = {
  readonly current: readonly string[];
  /** Addresses that the host had and has lost, newest first. */
  readonly former: readonly string[];
};

/** Returns `history` itself if the addresses are unchanged. */
export function withAddresses(history: AddressHistory, current: readonly string[]): AddressHistory {
  if (isDeepStrictEqual(history.current, current)) return history;
  const former = [...history.current, ...history.former].filter((address) => !current.includes(address));
  return { current, former: former.slice(0, FORMER_MAX) };
}

/** Like `withAddresses`, with the addresses that the host has now. */
export function withLocalAddresses(history: AddressHistory): AddressHistory {
  // Reading them needs a free file descriptor. The next poll tries again.
  return withAddresses(history, tryOr(localAddresses, history.current));
}

/** Keeps the history current. It polls, because a stream over another interface or a local socket survives a change. */
export class AgentAddressWatch {
  #history: AddressHistory;
  readonly #onChange: (history: AddressHistory) => void;

  constructor(history: AddressHistory, onChange: (history: AddressHistory) => void) {
    this.#history = history;
    this.#onChange = onChange;
  }

  /** Returns whether the host's addresses have changed. */
  update(): boolean {
    const before = this.#history;
    this.#history = withLocalAddresses(before);
    if (this.#history === before) return false;
    this.#onChange(this.#history);
    return true;
  }

  /** Calls `announce` after each change, unless it concerns only `ignored` addresses. */
  async run(options: {
    readonly clock: Clock;
    readonly signal: AbortSignal;
    readonly ignored: () => readonly string[];
    readonly announce: () => void;
  }): Promise<void> {
    const { clock, signal } = options;
    while (!signal.aborted) {
      await pollPause(clock, POLL_MS, signal);
      const before = this.#history;
      if (signal.aborted || !this.update()) continue;
      const ignored = new Set(options.ignored());
      const relevant = ({ current }: AddressHistory): string =>
        current.filter((address) => !ignored.has(address)).join();
      if (relevant(before) !== relevant(this.#history)) options.announce();
    }
  }
}
