/** Rule 7: every later primary has a confirmed write, unless each server that held it has lost it by a fault of its own. */
import type { Read, Write } from "../history.js";
import { waitCommand } from "../schedule.js";
import type { Host } from "../schedule.js";
import { isUnattended } from "./assumptions.js";
import type { Copy } from "./datasets.js";
import { countWrites } from "./finding.js";
import type { Breach, Evidence } from "./finding.js";
import { beganUnattended } from "./last-copy.js";
import { LIMITS } from "./limits.js";

/** A dataset that must have the confirmed writes from before `untilMs`. */
type Heir = {
  readonly atMs: number;
  readonly untilMs: number;
  readonly has: (id: number) => boolean;
  /** The start of a sentence, which the missing writes complete. */
  readonly text: string;
  /** It belongs to a server that restarted unfenced. */
  readonly isStray: boolean;
};

/** A write that an heir lacks, and a copy of it that no fault of its server destroyed. */
type Loss = { readonly write: Write; readonly copy: Copy; readonly excuse: Breach["excuse"] };

/** Lost writes by their cause. Only the first kind violates the rule. */
export type LossCounts = {
  readonly despiteSurvivor: number;
  /** Excused by `starts-fenced`. */
  readonly afterUnfencedStart: number;
  /** Every server that held the write had lost it by a fault of its own. */
  readonly withoutSurvivor: number;
};

export function judgeWaitReplicas(evidence: Evidence): readonly Breach[] {
  const { setup, writes } = evidence.history;
  if (setup.wait === undefined) return [];
  const pending = new Set(writes.filter(({ isConfirmed }) => isConfirmed));
  const excused = new Set<Write>();
  return heirsOf(evidence).flatMap((heir) => {
    const losses = [...pending]
      .flatMap((write) => lossOf(evidence, write, heir))
      .filter(({ write, excuse }) => excuse === null || !excused.has(write));
    // An excuse covers one heir. The next one must have the write again.
    for (const { write, excuse } of losses)
      if (excuse === null) pending.delete(write);
      else excused.add(write);
    return ([null, "starts-fenced"] as const).flatMap((excuse) => {
      const group = losses.filter((loss) => loss.excuse === excuse);
      const copy = group.at(-1)?.copy;
      if (copy === undefined) return [];
      const fate = copy.missedMs <= heir.atMs ? "lost in a sync" : "held";
      const text = `${heir.text} ${countWrites(group.length)} that ${waitCommand(setup)} had confirmed and ${copy.host} ${fate}`;
      return [{ atMs: heir.atMs, text, excuse }];
    });
  });
}

/** The confirmed writes that the dataset in use at the end lacks. A backup does not count. */
export function lostAtEnd(evidence: Evidence): readonly Write[] {
  const { has } = finalHeir(evidence);
  return evidence.history.writes.filter(({ id, isConfirmed }) => isConfirmed && !has(id));
}

export function countLosses(evidence: Evidence, lost: readonly Write[]): LossCounts {
  const heirs = heirsOf(evidence);
  const counts = { despiteSurvivor: 0, afterUnfencedStart: 0, withoutSurvivor: 0 };
  for (const write of lost) {
    const losses = heirs.flatMap((heir) => lossOf(evidence, write, heir));
    if (losses.some(({ excuse }) => excuse === null)) counts.despiteSurvivor++;
    else if (losses.length > 0) counts.afterUnfencedStart++;
    else counts.withoutSurvivor++;
  }
  return counts;
}

/** Each primary at its first write, and then the dataset in use at the end. */
function heirsOf(evidence: Evidence): readonly Heir[] {
  const { datasets, reigns } = evidence;
  const primaries = reigns.flatMap(({ host, first }): readonly Heir[] => {
    const inherited = datasets.before(first.id);
    if (inherited === null) return [];
    const isStray = isUnattended(evidence, host, first.endedMs);
    const text = `${host} became the primary without`;
    return [{ atMs: first.endedMs, untilMs: first.sentMs, has: (id) => inherited.has(id), text, isStray }];
  });
  return [...primaries, finalHeir(evidence)];
}

function finalHeir({ history, datasets, timeline, reigns }: Evidence): Heir {
  const last = reigns.findLast((reign) => history.endMs - reign.last.endedMs <= LIMITS.reactionMs);
  // Without a primary, the operator can still choose any server.
  const hosts = last === undefined ? timeline.servers : [last.host];
  return {
    atMs: history.endMs,
    untilMs: Infinity,
    has: (id) => hosts.some((host) => datasets.endsWith(host, id)),
    text: last === undefined ? "all servers ended without" : `the last primary ${last.host} ended without`,
    isStray: false,
  };
}

/** Empty if the heir need not have the write, has it, or no server survived with it. */
function lossOf(evidence: Evidence, write: Write, heir: Heir): readonly Loss[] {
  const { datasets } = evidence;
  if (write.endedMs >= heir.untilMs || heir.has(write.id)) return [];
  const isExcused = heir.isStray || wasConfirmedByStray(evidence, write);
  const losses = datasets
    .copiesOf(write.id)
    .filter((copy) => {
      // A server that is down shows what it has kept in its first read after the restart.
      const next = datasets.nextRead(copy.host, heir.atMs);
      return copy.fromMs <= (next?.endedMs ?? Infinity) && ownLossMs(evidence, copy, write) > heir.atMs;
    })
    .map((copy): Loss => {
      const isCopied = copy.missedMs <= heir.atMs && beganUnattended(evidence, copy);
      return { write, copy, excuse: isExcused || isCopied ? "starts-fenced" : null };
    });
  return [losses.find(({ excuse }) => excuse === null) ?? losses[0] ?? []].flat();
}

/**
 * When the server lost its copy in a restart, or by `flush-before-load` for a sync that would have brought it back.
 * Infinity if it kept the copy, or if a sync replaced it.
 */
function ownLossMs(evidence: Evidence, copy: Copy, { id }: Write): number {
  const { history, timeline, datasets } = evidence;
  if (copy.missedMs === Infinity) {
    // No read shows what a server has kept that never returns.
    const sinceMs = datasets.readsOf(copy.host).at(-1)?.sentMs ?? 0;
    const exit = timeline
      .downtimes(copy.host, { fromMs: history.endMs, untilMs: Infinity })
      .find(
        ({ cause, fromMs }) =>
          (cause === "remove" || history.setup.persistence === "none") && fromMs >= sinceMs,
      );
    return exit?.fromMs ?? Infinity;
  }
  const exitMs = timeline.exitOf(copy.host, { fromMs: copy.lastSeenMs, untilMs: copy.missedMs });
  if (history.setup.disklessLoad !== "flush-before-load") return exitMs ?? Infinity;
  const flush = history.reads.find(
    ({ host, endedMs, link }) =>
      host === copy.host && link === "syncing" && copy.lastSeenMs <= endedMs && endedMs <= copy.missedMs,
  );
  const source = flush?.source ?? sourceOf(evidence, copy);
  const hasSourceCopy = datasets
    .copiesOf(id)
    .some(
      ({ host, fromMs, missedMs }) =>
        host === source && fromMs <= copy.missedMs && missedMs > copy.lastSeenMs,
    );
  return hasSourceCopy ? copy.lastSeenMs : (exitMs ?? Infinity);
}

/** `starts-fenced`: an unfenced restart acknowledged the write, or replicated it from a primary that had been replaced. */
function wasConfirmedByStray(evidence: Evidence, { id, host, endedMs }: Write): boolean {
  return (
    isUnattended(evidence, host, endedMs) ||
    evidence.datasets.copiesOf(id).some((copy) => {
      const isReplaced = evidence.reigns.findLast(({ first }) => first.endedMs <= copy.fromMs)?.host !== host;
      return isReplaced && isUnattended(evidence, copy.host, copy.fromMs);
    })
  );
}

function sourceOf({ history }: Evidence, { host, missedMs }: Copy): Host | null {
  const isReplicating = (read: Read): boolean =>
    read.host === host && read.endedMs <= missedMs && read.source !== null;
  return history.reads.findLast(isReplicating)?.source ?? null;
}
