import { create } from "@bufbuild/protobuf";
import { ObservationBatchSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ObservationBatch } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { nodeKey } from "../../common/model/node.js";
import type { Facts, Observation, ObservationReport } from "../../common/model/observation.js";
import { encodeObservationReport } from "../../common/wire/observation.js";
import { toUint32, toUint64 } from "../../common/wire/values.js";
import type { Batch } from "./observation-buffer.js";

/** Parallel lists, one entry for each repeat. */
type Repeats = {
  readonly numbers: number[];
  readonly latencyMs: number[];
  readonly ageMs: number[];
  readonly consecutive: number[];
};

/** What one check said last in full on this stream. */
type Said = {
  /** Its name in repeats. */
  readonly number: number;
  report: ObservationReport | null;
  /** The batch after which it may be repeated: the repeats of a batch are read before its observations. */
  sequence: number;
  /** When it last said anything. Monotonic milliseconds. */
  atMs: number;
};

/** A check that is silent for so long gives its number to another: nodes come and go while a stream stays. */
const KEPT_MS = 600_000;

/**
 * Writes the batches of one stream. A check that sees what it saw before, as nearly all do nearly always, costs
 * sixteen bytes and no text: its number on this stream and what is new, which is the times.
 */
export class BatchEncoder {
  /** Key: node and check. Who spoke last stands last. */
  readonly #said = new Map<string, Said>();
  readonly #freeNumbers: number[] = [];

  /** @param nowMs the moment of sending, on the same monotonic clock as the reports. */
  encode(batch: Batch, dropped: number, nowMs: number): ObservationBatch {
    const observations: (ReturnType<typeof encodeObservationReport> & { readonly number: number })[] = [];
    const repeats: Repeats = { numbers: [], latencyMs: [], ageMs: [], consecutive: [] };
    this.#forgetSilent(nowMs);
    for (const report of batch.reports) {
      const said = this.#saidBy(report, nowMs);
      if (said.sequence < batch.sequence && said.report !== null && isRepeat(said.report, report)) {
        push(repeats, said.number, report, nowMs);
        continue;
      }
      said.sequence = batch.sequence;
      // A doubt is told once, and what was seen before it stays what was seen last.
      if (!report.isDoubt) said.report = report;
      observations.push({
        ...encodeObservationReport(report, nowMs),
        number: report.isDoubt ? 0 : said.number,
      });
    }
    return create(ObservationBatchSchema, {
      sequence: toUint64(batch.sequence),
      dropped: toUint64(dropped),
      observations,
      ...(repeats.numbers.length === 0 ? {} : { repeats }),
    });
  }

  #saidBy({ node, check }: ObservationReport, nowMs: number): Said {
    const key = `${nodeKey(node)}#${check}`;
    const known = this.#said.get(key);
    const said = known ?? { number: this.#nextNumber(), report: null, sequence: 0, atMs: nowMs };
    said.atMs = nowMs;
    this.#said.delete(key);
    this.#said.set(key, said);
    return said;
  }

  #nextNumber(): number {
    return this.#freeNumbers.pop() ?? this.#said.size + 1;
  }

  #forgetSilent(nowMs: number): void {
    for (const [key, { atMs, number }] of this.#said) {
      if (nowMs - atMs < KEPT_MS) return;
      this.#said.delete(key);
      this.#freeNumbers.push(number);
    }
  }
}

function push(repeats: Repeats, number: number, report: ObservationReport, nowMs: number): void {
  repeats.numbers.push(number);
  repeats.latencyMs.push(report.observation.latencyMs);
  repeats.ageMs.push(Math.max(0, nowMs - report.takenAtMs));
  repeats.consecutive.push(toUint32(report.consecutive));
}

/** Whether two reports of one check differ in nothing but their times and their place in the row. */
function isRepeat(before: ObservationReport, report: ObservationReport): boolean {
  return (
    before.isDoubt === report.isDoubt &&
    before.hasProcessExited === report.hasProcessExited &&
    before.refusals === report.refusals &&
    isSameObservation(before.observation, report.observation)
  );
}

function isSameObservation(before: Observation, seen: Observation): boolean {
  return (
    before.outcome === seen.outcome &&
    isSameComplaint(before, seen) &&
    isSameFacts(before.facts, seen.facts) &&
    // Warnings tell of what changes: they are said in full.
    !hasWarnings(before) &&
    !hasWarnings(seen)
  );
}

function isSameComplaint(before: Observation, seen: Observation): boolean {
  if (before.outcome === "passed" || seen.outcome === "passed") return true;
  return before.reason === seen.reason && before.detail === seen.detail;
}

function hasWarnings(observation: Observation): boolean {
  return "warnings" in observation && observation.warnings !== undefined && observation.warnings.length > 0;
}

function isSameFacts(known: Facts | undefined, facts: Facts | undefined): boolean {
  if (known === facts) return true;
  if (known === undefined || facts === undefined) return false;
  const names = Object.keys(facts);
  return names.length === Object.keys(known).length && names.every((name) => known[name] === facts[name]);
}
