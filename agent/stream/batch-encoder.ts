import { create } from "@bufbuild/protobuf";
import { ObservationBatchSchema } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { ObservationBatch } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import type { Facts, Observation, ObservationReport } from "../../common/model/observation.js";
import { encodeObservationReport, fitsOnWire } from "../../common/wire/observation.js";
import { toUint32, toUint64 } from "../../common/wire/values.js";
import type { BufferedBatch } from "./observation-buffer.js";

/** The reports that repeat a check's previous result, as parallel lists. */
type Repeats = {
  readonly numbers: number[];
  readonly latencyMs: number[];
  readonly ageMs: number[];
  readonly consecutive: number[];
  readonly changedNumbers: number[];
  readonly changedNames: string[];
  readonly changedValues: string[];
};

/** The last report of one check that was sent in full on this stream. */
type CheckSlot = {
  readonly cluster: string;
  readonly check: string;
  /** Identifies the check in repeats. */
  readonly number: number;
  report: ObservationReport | null;
  /** The batch with that report. Only later batches may repeat it: the receiver reads repeats first. */
  sequence: number;
  /** The last batch with a repeat of this check. */
  repeatedIn: number;
  /** When the check last reported. Monotonic milliseconds. */
  atMs: number;
};

/** An idle check's number is reused after this time, because a stream outlives many nodes. */
const SLOT_IDLE_MS = 600_000;

/**
 * Encodes the observation batches of one stream. Most results equal the check's previous one, and are sent as a 16-byte
 * repeat: the check's number on this stream, the latency, the age and the streak length. A repeat can also
 * give facts new values, because some of them, such as a server's uptime, differ in every result.
 */
export class BatchEncoder {
  /** Whether the coordinator understands the changed facts of a repeat. */
  sendsChanges = false;
  /** By the node's address. Building a key of cluster, address and check would cost more than the rest of a repeat. */
  readonly #slots = new Map<string, readonly CheckSlot[]>();
  readonly #freeNumbers: number[] = [];
  #highestNumber = 0;
  /** No slot was last used before this time. */
  #oldestUseMs = -Infinity;

  /** @param nowMs the moment of sending, on the same monotonic clock as the reports. */
  encode(batch: BufferedBatch, dropped: number, nowMs: number): ObservationBatch {
    const observations: (ReturnType<typeof encodeObservationReport> & { readonly number: number })[] = [];
    const repeats: Repeats = {
      numbers: [],
      latencyMs: [],
      ageMs: [],
      consecutive: [],
      changedNumbers: [],
      changedNames: [],
      changedValues: [],
    };
    this.#evictIdle(nowMs);
    for (const report of batch.reports) {
      const slot = this.#touchSlot(report, nowMs);
      const changed =
        slot.sequence < batch.sequence && slot.report !== null ? changedFacts(slot.report, report) : null;
      // The receiver applies changes before it reads any repeat, so only a check's first report in a batch may have them.
      if (
        changed !== null &&
        (changed.length === 0 || (this.sendsChanges && slot.repeatedIn < batch.sequence))
      ) {
        addRepeat(repeats, slot.number, report, nowMs, changed);
        slot.report = report;
        slot.repeatedIn = batch.sequence;
        continue;
      }
      slot.sequence = batch.sequence;
      // An overdue reply (`isDoubt`) is sent once and does not replace the report that repeats refer to.
      if (!report.isDoubt) slot.report = report;
      observations.push({
        ...encodeObservationReport(report, nowMs),
        number: report.isDoubt ? 0 : slot.number,
      });
    }
    return create(ObservationBatchSchema, {
      sequence: toUint64(batch.sequence),
      dropped: toUint64(dropped),
      observations,
      ...(repeats.numbers.length === 0 ? {} : { repeats }),
    });
  }

  #touchSlot({ node: { cluster, addr }, check }: ObservationReport, nowMs: number): CheckSlot {
    const slots = this.#slots.get(addr) ?? [];
    let slot = slots.find((each) => each.cluster === cluster && each.check === check);
    if (slot === undefined) {
      const number = this.#freeNumbers.pop() ?? ++this.#highestNumber;
      slot = { cluster, check, number, report: null, sequence: 0, repeatedIn: 0, atMs: nowMs };
      this.#slots.set(addr, slots.concat(slot));
    }
    slot.atMs = nowMs;
    return slot;
  }

  #evictIdle(nowMs: number): void {
    if (nowMs - this.#oldestUseMs < SLOT_IDLE_MS) return;
    this.#oldestUseMs = nowMs;
    const isIdle = ({ atMs }: CheckSlot): boolean => nowMs - atMs >= SLOT_IDLE_MS;
    for (const [addr, slots] of this.#slots) {
      for (const slot of slots) {
        if (isIdle(slot)) this.#freeNumbers.push(slot.number);
        else this.#oldestUseMs = Math.min(this.#oldestUseMs, slot.atMs);
      }
      const used = slots.filter((slot) => !isIdle(slot));
      if (used.length === 0) this.#slots.delete(addr);
      else if (used.length < slots.length) this.#slots.set(addr, used);
    }
  }
}

function addRepeat(
  repeats: Repeats,
  number: number,
  report: ObservationReport,
  nowMs: number,
  changed: readonly string[],
): void {
  repeats.numbers.push(number);
  repeats.latencyMs.push(report.observation.latencyMs);
  repeats.ageMs.push(Math.max(0, nowMs - report.takenAtMs));
  repeats.consecutive.push(toUint32(report.consecutive));
  for (const name of changed) {
    repeats.changedNumbers.push(number);
    repeats.changedNames.push(name);
    repeats.changedValues.push(report.observation.facts?.[name] ?? "");
  }
}

/** The facts that have new values. Null if the reports differ in more than these, their times and their streak length. */
function changedFacts(before: ObservationReport, report: ObservationReport): readonly string[] | null {
  const [old, current] = [before.observation, report.observation];
  const isSame =
    before.isDoubt === report.isDoubt &&
    before.hasProcessExited === report.hasProcessExited &&
    before.refusals === report.refusals &&
    old.outcome === current.outcome &&
    isSameReason(old, current) &&
    warningsOf(old) === warningsOf(current);
  if (!isSame || old.facts === current.facts) return isSame ? [] : null;
  return old.facts === undefined || current.facts === undefined
    ? null
    : changesBetween(old.facts, current.facts);
}

function isSameReason(before: Observation, current: Observation): boolean {
  if (before.outcome === "passed" || current.outcome === "passed") return true;
  return before.reason === current.reason && before.detail === current.detail;
}

function warningsOf(observation: Observation): string {
  return "warnings" in observation && observation.warnings !== undefined
    ? JSON.stringify(observation.warnings)
    : "";
}

function changesBetween(known: Facts, facts: Facts): readonly string[] | null {
  const names = Object.keys(facts);
  const changed = names.filter((name) => known[name] !== facts[name]);
  const isFit = (name: string): boolean =>
    Object.hasOwn(known, name) && fitsOnWire(name, facts[name] ?? "", names.length);
  return names.length === Object.keys(known).length && changed.every(isFit) ? changed : null;
}
