import { constants } from "node:fs";
import { open, readFile } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import type { Clock } from "../../../common/async/clock.js";
import { repeatEvery } from "../../../common/async/repeat.js";
import { messageOf } from "../../../common/errors.js";
import type { Logger } from "../../../common/logging/logger.js";
import type { ReplicatedLog } from "../../log/replicated-log.js";
import type { CommitMonitor } from "../../replica/commit-monitor.js";
import type { Replica } from "../../replica/replica.js";
import type { Command } from "../../state/commands.js";
import { allows } from "../../state/features.js";
import { OUTAGE_MIN_MS } from "../../state/tier/leaders.js";
import type { TierWatch } from "./tier-watch.js";

type GapRecorderOptions = {
  readonly id: string;
  readonly log: Pick<ReplicatedLog, "leadership" | "onLeadership">;
  readonly replica: Replica;
  readonly watch: Pick<TierWatch, "knownAtMs" | "leadershipMs">;
  readonly commits: Pick<CommitMonitor, "trouble">;
  readonly store: Pick<ContactStore, "write" | "close">;
  /** What `store` held at the start. */
  readonly stored: LeaderContact | null;
  readonly clock: Clock;
  readonly logger: Logger;
};

const POLL_MS = 1_000;
/** After a crash, the gap starts up to this much too early. */
const SAVE_INTERVAL_MS = 5_000;
/** A leader that keeps its term records a gap if it was suspended, or could not commit, for this long. */
const STALL_MIN_MS = 30_000;
/** A smaller correction of a gap is not worth a log entry. */
const CORRECTION_MIN_MS = 1_000;

/**
 * Records the gaps in the availability history: the times when no leader could commit state changes. An idle log has no
 * heartbeat, so each coordinator notes locally when it last had contact with a leader. A new leader commits the gap
 * since its own last contact. It may have been away while the others ran, so a coordinator with a later contact shortens
 * the gap.
 */
export class GapRecorder {
  readonly #options: GapRecorderOptions;
  readonly #cleanups: readonly (() => void)[];
  #contact: LeaderContact | null;
  /** False while `#contact` is from before this process started. */
  #hasContact = false;
  /** The last contact in an earlier term or process, until it has been used to shorten a gap. */
  #earlierContact: LeaderContact | null = null;
  /** The term and timestamp of the last applied entry. The timestamp is null before the history starts. */
  #lastEntry: { readonly term: number; readonly atMs: number | null };
  /** The timestamp of the last entry of the terms before `#lastEntry.term`. */
  #earlierTermsEndMs: number | null;
  /** The term in which this coordinator, as the leader, has applied all entries of earlier terms. */
  #syncedTerm = 0;
  #recording: Promise<void> | null = null;
  #saving: Promise<void> | null = null;
  #savedAtMs = 0;
  #hasSaveFailed = false;

  constructor(options: GapRecorderOptions) {
    const { log, replica, clock } = options;
    this.#options = options;
    this.#contact = options.stored;
    this.#lastEntry = this.#currentEntry();
    this.#earlierTermsEndMs = this.#lastEntry.atMs;
    this.#cleanups = [
      replica.onApplied(() => {
        if (replica.state.term !== this.#lastEntry.term) this.#earlierTermsEndMs = this.#lastEntry.atMs;
        this.#lastEntry = this.#currentEntry();
      }),
      replica.onReplaced(() => {
        this.#lastEntry = this.#currentEntry();
        this.#earlierTermsEndMs = this.#lastEntry.atMs;
      }),
      log.onLeadership(() => void this.record()),
      repeatEvery(clock, POLL_MS, () => {
        void this.record();
        if ((this.#contact?.atMs ?? 0) - this.#savedAtMs >= SAVE_INTERVAL_MS) void this.#save();
      }),
    ];
  }

  /** The start of a gap that lasts until now and is not committed yet. Null if there is none. */
  unconfirmedSinceMs(): number | null {
    this.#observe();
    const fromMs = this.#gapStartMs();
    const isRecent = this.#hasContact && this.#options.clock.wallMs() - (fromMs ?? 0) < OUTAGE_MIN_MS;
    return isRecent ? null : fromMs;
  }

  /** Commits the gap or the correction that is due, if any. Never rejects. */
  record(): Promise<void> {
    this.#recording ??= this.#recordNext()
      .catch((thrown: unknown) =>
        this.#options.logger.debug("tier.gap_not_recorded", { message: messageOf(thrown) }),
      )
      .finally(() => (this.#recording = null));
    return this.#recording;
  }

  async close(): Promise<void> {
    for (const cleanup of this.#cleanups) cleanup();
    this.#observe();
    await this.#saving;
    await this.#save();
    await this.#options.store.close().catch(() => undefined);
  }

  async #recordNext(): Promise<void> {
    const { id, log, replica, clock } = this.#options;
    const { term, isLeader } = log.leadership();
    if (isLeader && this.#syncedTerm !== term) {
      await replica.readBarrier();
      this.#syncedTerm = term;
    }
    const command = this.#observe() ?? this.#correction();
    if (command === null) return;
    const { result } = await replica.propose(command, `coordinator:${id}`);
    if (!result.isAccepted) return;
    if (command.type === "noteGap") this.#confirm(clock.wallMs(), command.term);
    else this.#earlierContact = null;
  }

  /** Notes the current contact with a leader. A leader that must first commit a gap gets that command instead. */
  #observe(): Command | null {
    const { log, replica, watch, commits } = this.#options;
    const { leaderId, term, isLeader } = log.leadership();
    const atMs = watch.knownAtMs();
    if (leaderId === null || atMs === null) return null;
    const isSameTerm = this.#hasContact && this.#contact?.term === term;
    if (!isLeader) {
      // If a new leader fails before it has committed the gap, its successor must still know when the gap began.
      const isSettled = replica.state.leader?.term === term || watch.leadershipMs() >= OUTAGE_MIN_MS;
      if (isSameTerm || isSettled) this.#confirm(atMs, term);
      return null;
    }
    if (this.#syncedTerm !== term || commits.trouble !== null) return null;
    const fromMs = this.#gapStartMs();
    const minMs = isSameTerm ? STALL_MIN_MS : this.#hasContact ? OUTAGE_MIN_MS : 0;
    if (fromMs !== null && atMs - fromMs >= minMs) return { type: "noteGap", term, fromMs };
    this.#confirm(atMs, term);
    return null;
  }

  #confirm(atMs: number, term: number): void {
    const isSameTerm = this.#hasContact && this.#contact?.term === term;
    if (!isSameTerm) this.#earlierContact = this.#contact;
    const latestMs = isSameTerm ? Math.max(atMs, this.#contact?.atMs ?? 0) : atMs;
    this.#contact = { atMs: latestMs, term, entryAtMs: this.#options.replica.state.atMs };
    this.#hasContact = true;
  }

  /** The latest time at which there is known to have been a leader. Null if the history has not started. */
  #gapStartMs(): number | null {
    const { log, replica } = this.#options;
    const contact = this.#contact;
    if (!allows(replica.state, "availability")) return null;
    // Entries of the current term may come after the gap, so only those of earlier terms count.
    const isTermApplied = this.#lastEntry.term === log.leadership().term;
    const entryAtMs = isTermApplied ? this.#earlierTermsEndMs : this.#lastEntry.atMs;
    if (this.#hasContact && contact !== null) return Math.max(entryAtMs ?? 0, contact.atMs);
    // After a restore, the changes between the snapshot and the last contact are lost.
    if (entryAtMs === null || contact === null || contact.entryAtMs > entryAtMs) return entryAtMs;
    return Math.max(entryAtMs, contact.atMs);
  }

  #correction(): Command | null {
    const { log, replica } = this.#options;
    const contact = this.#earlierContact;
    if (contact === null || log.leadership().leaderId === null) return null;
    const gap = replica.state.dataGaps.find(
      ({ term, fromMs }) =>
        term > contact.term && fromMs >= contact.entryAtMs && contact.atMs - fromMs >= CORRECTION_MIN_MS,
    );
    return gap === undefined ? null : { type: "shortenGap", fromMs: contact.atMs, untilMs: gap.untilMs };
  }

  #currentEntry(): { readonly term: number; readonly atMs: number | null } {
    const { state } = this.#options.replica;
    return { term: state.term, atMs: allows(state, "availability") ? state.atMs : null };
  }

  /** Never rejects. A stalled disk must not delay `record`, so the two run independently. */
  async #save(): Promise<void> {
    const { store, replica, logger } = this.#options;
    const contact = this.#contact;
    if (this.#saving !== null || contact === null || !allows(replica.state, "availability")) return;
    this.#savedAtMs = contact.atMs;
    this.#saving = store.write(contact).catch((thrown: unknown) => {
      const message = `Cannot save the time of the last contact with a leader: ${messageOf(thrown)}. After a restart, the availability history may show a longer time without data`;
      if (!this.#hasSaveFailed) logger.warn("tier.contact_not_saved", { message });
      this.#hasSaveFailed = true;
    });
    await this.#saving;
    this.#saving = null;
  }
}

// The file in which a coordinator keeps its last contact with a leader, so that it knows after a restart.

/** Times are Unix milliseconds. */
export type LeaderContact = {
  readonly atMs: number;
  readonly term: number;
  /** The timestamp of the last applied log entry. A state that is older than this was restored from a backup. */
  readonly entryAtMs: number;
};

interface ContactStore {
  /** Null if the file is missing or damaged. Never rejects. */
  read(): Promise<LeaderContact | null>;
  write(contact: LeaderContact): Promise<void>;
  close(): Promise<void>;
}

const FILE_BYTES = 128;

/**
 * The file has a fixed length and is overwritten in place, so a crash cannot leave it empty, and a write needs no free
 * space. It is not synced: a lost write only makes a gap start earlier.
 */
export function contactFile(directory: string): ContactStore {
  const path = join(directory, "last-contact.json");
  let file: FileHandle | null = null;
  return {
    read: () =>
      readFile(path, "utf8")
        .then(parseContact)
        .catch(() => null),
    write: async (contact) => {
      file ??= await open(path, constants.O_WRONLY | constants.O_CREAT, 0o600);
      await file.write(`${JSON.stringify(contact).padEnd(FILE_BYTES - 1)}\n`, 0);
    },
    close: async () => file?.close(),
  };
}

function parseContact(text: string): LeaderContact | null {
  const { atMs, term, entryAtMs } = JSON.parse(text.slice(0, FILE_BYTES)) as LeaderContact;
  return [atMs, term, entryAtMs].every(Number.isFinite) ? { atMs, term, entryAtMs } : null;
}
