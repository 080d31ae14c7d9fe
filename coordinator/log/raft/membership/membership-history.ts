import type { RaftEntry } from "../entry.js";
import { invariant } from "../invariant.js";
import { decodeMembership } from "./membership.js";
import type { Membership } from "./membership.js";

type IndexedMembership = { readonly index: number; readonly membership: Membership };

/**
 * The memberships in the log. The latest takes effect when it is appended, even before it is committed, and a
 * truncation restores the previous one. Source: dissertation, section 4.1.
 */
export class MembershipHistory {
  /** Oldest first. The first is the membership at the log's base. */
  #changes: IndexedMembership[];

  constructor(base: IndexedMembership) {
    this.#changes = [base];
  }

  get current(): Membership {
    return this.#newest.membership;
  }

  /** The log index of the current membership. */
  get currentIndex(): number {
    return this.#newest.index;
  }

  /** The membership as of an index at or after the base. */
  at(index: number): Membership {
    const change = this.#changes.findLast((each) => each.index <= index);
    invariant(change !== undefined, `The members as of entry ${index} are no longer known`);
    return change.membership;
  }

  append(entry: RaftEntry): void {
    if (entry.kind !== "members") return;
    this.#changes.push({ index: entry.index, membership: decodeMembership(entry.payload) });
  }

  truncateAfter(index: number): void {
    const remaining = this.#changes.filter((change) => change.index <= index);
    invariant(remaining.length > 0, `Cannot truncate entry ${index + 1}: it is before the start of the log`);
    this.#changes = remaining;
  }

  compact(index: number): void {
    const baseChangeAt = this.#changes.findLastIndex((change) => change.index <= index);
    this.#changes = this.#changes.slice(Math.max(0, baseChangeAt));
  }

  get #newest(): IndexedMembership {
    const change = this.#changes.at(-1);
    invariant(change !== undefined, "The membership history is empty");
    return change;
  }
}
