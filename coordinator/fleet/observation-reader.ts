import type { ObservationReport } from "../../common/model/observation.js";
import { decodeObservationReport } from "../../common/wire/observation.js";
import { fromDuration, fromText, invalidMessage } from "../../common/wire/values.js";
import type { ObservationBatch, Repeats } from "../../proto/gen/clusterduck/v1/agent_pb.js";
import { sizeOf } from "../state/bounds.js";

/** Cached observations per stream: enough for several checks on 10,000 nodes, at 1–2 kB each. */
export const OBSERVATION_NUMBERS_MAX = 65_536;
/** Limit of the cached observations' total size as JSON. */
const CACHE_MAX_CHARS = 64 * 1024 * 1024;

/** Decodes one stream's batches, in which an unchanged result is only a number and timings. */
export class ObservationReader {
  /** The last full report for each observation number. */
  readonly #cache = new Map<number, ObservationReport>();
  #cacheChars = 0;

  /** Reports of the same check are returned in order. @throws ClusterduckError INVALID_ARGUMENT */
  read(batch: ObservationBatch, receivedAtMs: number): readonly ObservationReport[] {
    if (batch.repeats !== undefined) this.#applyChanges(batch.repeats);
    const reports = batch.repeats === undefined ? [] : this.#expandRepeats(batch.repeats, receivedAtMs);
    for (const wire of batch.observations) {
      const report = decodeObservationReport(wire, receivedAtMs);
      if (wire.number > OBSERVATION_NUMBERS_MAX)
        throw invalidMessage(
          `an observation has the number ${wire.number}, expected at most ${OBSERVATION_NUMBERS_MAX}`,
        );
      if (wire.number !== 0)
        this.#cacheReport(wire.number, report, sizeOf(report) - sizeOf(this.#cache.get(wire.number)));
      reports.push(report);
    }
    return reports;
  }

  #applyChanges({ changedNumbers, changedNames, changedValues }: Repeats): void {
    const lengths = [changedNumbers, changedNames, changedValues].map(({ length }) => length);
    if (new Set(lengths).size !== 1)
      throw invalidMessage(
        `the lists of changed attributes have ${lengths.join(", ")} entries, expected equal lengths`,
      );
    // Earlier reports keep their facts, so each check gets one copy.
    const copies = new Map<number, Record<string, string>>();
    changedNumbers.forEach((number, at) => {
      const facts = copies.get(number) ?? { ...this.#cached(number).observation.facts };
      const name = changedNames[at] as string;
      if (!Object.hasOwn(facts, name))
        throw invalidMessage(
          `attribute "${fromText(name, 100)}" of observation ${number} is changed, but was never sent`,
        );
      const value = fromText(changedValues[at] as string);
      this.#cacheChars += value.length - (facts[name] as string).length;
      facts[name] = value;
      copies.set(number, facts);
    });
    for (const [number, facts] of copies) {
      const cached = this.#cached(number);
      this.#cacheReport(number, { ...cached, observation: { ...cached.observation, facts } }, 0);
    }
  }

  #cached(number: number): ObservationReport {
    const cached = this.#cache.get(number);
    if (cached !== undefined) return cached;
    throw invalidMessage(`observation ${number} is repeated, but was never sent on this stream`);
  }

  #cacheReport(number: number, report: ObservationReport, addedChars: number): void {
    this.#cacheChars += addedChars;
    if (this.#cacheChars > CACHE_MAX_CHARS)
      throw invalidMessage(`the agent's observations exceed ${CACHE_MAX_CHARS} characters`);
    this.#cache.set(number, report);
  }

  #expandRepeats(
    { numbers, latencyMs, ageMs, consecutive }: Repeats,
    receivedAtMs: number,
  ): ObservationReport[] {
    const lengths = [numbers, latencyMs, ageMs, consecutive].map(({ length }) => length);
    if (new Set(lengths).size !== 1)
      throw invalidMessage(`the lists in repeats have ${lengths.join(", ")} entries, expected equal lengths`);
    if (numbers.length > OBSERVATION_NUMBERS_MAX)
      throw invalidMessage(
        `one batch repeats ${numbers.length} observations, expected at most ${OBSERVATION_NUMBERS_MAX}`,
      );
    return numbers.map((number, index) => {
      const cached = this.#cached(number);
      const latency = fromDuration(latencyMs[index] as number, "a repeat's latency");
      const age = fromDuration(ageMs[index] as number, "a repeat's age");
      return {
        ...cached,
        observation: { ...cached.observation, latencyMs: latency },
        consecutive: consecutive[index] as number,
        takenAtMs: receivedAtMs - age,
      };
    });
  }
}
