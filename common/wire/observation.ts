/** Converts health check results to and from protobuf, and limits their size. */
import type { MessageInitShape as Init } from "@bufbuild/protobuf";
import { Outcome as WireOutcome } from "../../proto/gen/clusterduck/v1/model_pb.js";
import type * as pb from "../../proto/gen/clusterduck/v1/model_pb.js";
import { CHECK_REASONS } from "../model/observation.js";
import type {
  Facts,
  Observation,
  ObservationReport,
  CheckOutcome,
  CheckReason,
} from "../model/observation.js";
import {
  fromText,
  fromTexts,
  fromDuration,
  fromName,
  fromNodeRef,
  invalidMessage,
  toUint32,
} from "./values.js";

const DETAIL_MAX_CHARS = 512;
const FACTS_MAX = 128;
const WARNINGS_MAX = 32;

export const WIRE_OUTCOMES: Readonly<Record<CheckOutcome, WireOutcome>> = {
  passed: WireOutcome.PASSED,
  degraded: WireOutcome.DEGRADED,
  failed: WireOutcome.FAILED,
  inconclusive: WireOutcome.INCONCLUSIVE,
};

const REASONS: ReadonlySet<string> = new Set(CHECK_REASONS);

export function outcomeToWire(outcome: CheckOutcome): WireOutcome {
  return WIRE_OUTCOMES[outcome];
}

/** Sends the timestamp as an age, because hosts share no clock. `nowMs` is on the same clock as `takenAtMs`. */
export function encodeObservationReport(
  report: ObservationReport,
  nowMs: number,
): Init<typeof pb.ObservationSchema> {
  const { observation } = report;
  const isPassed = observation.outcome === "passed";
  return {
    node: report.node,
    check: report.check,
    outcome: WIRE_OUTCOMES[observation.outcome],
    reason: isPassed ? "" : observation.reason,
    detail: isPassed ? "" : fromText(observation.detail, DETAIL_MAX_CHARS),
    latencyMs: observation.latencyMs,
    ageMs: Math.max(0, nowMs - report.takenAtMs),
    consecutive: toUint32(report.consecutive),
    refusals: toUint32(report.refusals),
    processExited: report.hasProcessExited,
    attributes: limitFacts(observation.facts),
    warnings: "warnings" in observation ? fromTexts(observation.warnings ?? [], WARNINGS_MAX) : [],
    isDoubt: report.isDoubt,
  };
}

/** Converts the age to local monotonic time. @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeObservationReport(wire: pb.Observation, receivedAtMs: number): ObservationReport {
  return {
    node: fromNodeRef(wire.node),
    check: fromName(wire.check, "an observation's check"),
    observation: decodeObservation(wire),
    consecutive: wire.consecutive,
    refusals: wire.refusals,
    hasProcessExited: wire.processExited,
    isDoubt: wire.isDoubt,
    takenAtMs: receivedAtMs - fromDuration(wire.ageMs, "an observation's age"),
  };
}

function decodeObservation(wire: pb.Observation): Observation {
  const latencyMs = fromDuration(wire.latencyMs, "an observation's latency");
  const facts = Object.keys(wire.attributes).length === 0 ? {} : { facts: limitFacts(wire.attributes) };
  const warnings = wire.warnings.length === 0 ? {} : { warnings: fromTexts(wire.warnings, WARNINGS_MAX) };
  switch (wire.outcome) {
    case WireOutcome.PASSED:
      return { outcome: "passed", latencyMs, ...facts, ...warnings };
    case WireOutcome.DEGRADED:
      return { outcome: "degraded", ...decodeReason(wire), latencyMs, ...facts, ...warnings };
    case WireOutcome.FAILED:
      return { outcome: "failed", ...decodeReason(wire), latencyMs, ...facts };
    case WireOutcome.INCONCLUSIVE:
      return { outcome: "inconclusive", ...decodeReason(wire), latencyMs, ...facts };
    default:
      throw invalidMessage(`an observation's outcome is ${wire.outcome}, expected 1 to 4`);
  }
}

/** An unknown reason from a newer program moves into the detail, so that the outcome still counts. */
function decodeReason(wire: pb.Observation): { readonly reason: CheckReason; readonly detail: string } {
  const detail = fromText(wire.detail, DETAIL_MAX_CHARS);
  if (isReason(wire.reason)) return { reason: wire.reason, detail };
  return { reason: "internal", detail: fromText(`${wire.reason}: ${detail}`, DETAIL_MAX_CHARS) };
}

export function isReason(reason: string): reason is CheckReason {
  return REASONS.has(reason);
}

/** Whether a fact is sent whole, as one of `count`. */
export function fitsOnWire(name: string, value: string, count: number): boolean {
  return count <= FACTS_MAX && fromText(name) === name && fromText(value) === value;
}

function limitFacts(facts: Facts | undefined): Record<string, string> {
  const entries = Object.entries(facts ?? {}).slice(0, FACTS_MAX);
  return Object.fromEntries(entries.map(([name, value]) => [fromText(name), fromText(value)]));
}
