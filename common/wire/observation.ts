/** Converts health check results to and from protobuf, and limits their size. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { Outcome as WireOutcome } from "../../proto/gen/clusterduck/v1/model_pb.js";
import type {
  Observation as WireObservation,
  ObservationSchema,
} from "../../proto/gen/clusterduck/v1/model_pb.js";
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

const TO_WIRE: Readonly<Record<CheckOutcome, WireOutcome>> = {
  passed: WireOutcome.PASSED,
  degraded: WireOutcome.DEGRADED,
  failed: WireOutcome.FAILED,
  inconclusive: WireOutcome.INCONCLUSIVE,
};

/** A record, so that the compiler reports a missing reason. */
const REASONS: Readonly<Record<CheckReason, true>> = {
  refused: true,
  timedOut: true,
  unreachable: true,
  reset: true,
  closed: true,
  dns: true,
  tls: true,
  certificateExpiry: true,
  protocol: true,
  badStatus: true,
  badBody: true,
  tooLarge: true,
  mismatch: true,
  loading: true,
  notWritable: true,
  busy: true,
  staleReplica: true,
  connectionLimit: true,
  auth: true,
  notServing: true,
  exitCode: true,
  slow: true,
  overloaded: true,
  internal: true,
};

export function outcomeToWire(outcome: CheckOutcome): WireOutcome {
  return TO_WIRE[outcome];
}

/** @throws ClusterduckError INVALID_ARGUMENT for an unknown value. */
export function outcomeFromWire(outcome: WireOutcome): CheckOutcome {
  const found = (Object.keys(TO_WIRE) as CheckOutcome[]).find((each) => TO_WIRE[each] === outcome);
  if (found !== undefined) return found;
  throw invalidMessage(`an outcome is ${outcome}, expected 1 to 4`);
}

/** Decodes a reason; null if it is empty. An unknown one, from a newer program, becomes `internal`. */
export function reasonFromWire(reason: string): CheckReason | null {
  if (reason === "") return null;
  return isReason(reason) ? reason : "internal";
}

/** Sends the timestamp as an age, because hosts share no clock. `nowMs` is on the same clock as `takenAtMs`. */
export function encodeObservationReport(
  report: ObservationReport,
  nowMs: number,
): MessageInitShape<typeof ObservationSchema> {
  const { observation } = report;
  const isPassed = observation.outcome === "passed";
  return {
    node: report.node,
    check: report.check,
    outcome: TO_WIRE[observation.outcome],
    reason: isPassed ? "" : observation.reason,
    detail: isPassed ? "" : fromText(observation.detail, DETAIL_MAX_CHARS),
    latencyMs: observation.latencyMs,
    ageMs: Math.max(0, nowMs - report.takenAtMs),
    consecutive: toUint32(report.consecutive),
    refusals: toUint32(report.refusals),
    processExited: report.hasProcessExited,
    attributes: limitFacts(observation.facts),
    warnings: [...fromTexts(warningsOf(observation), WARNINGS_MAX)],
    isDoubt: report.isDoubt,
  };
}

/** Converts the age to local monotonic time. @throws ClusterduckError INVALID_ARGUMENT for a malformed message. */
export function decodeObservationReport(wire: WireObservation, receivedAtMs: number): ObservationReport {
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

function decodeObservation(wire: WireObservation): Observation {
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
function decodeReason(wire: WireObservation): { readonly reason: CheckReason; readonly detail: string } {
  const detail = fromText(wire.detail, DETAIL_MAX_CHARS);
  if (isReason(wire.reason)) return { reason: wire.reason, detail };
  return { reason: "internal", detail: fromText(`${wire.reason}: ${detail}`, DETAIL_MAX_CHARS) };
}

function isReason(reason: string): reason is CheckReason {
  return Object.hasOwn(REASONS, reason);
}

function warningsOf(observation: Observation): readonly string[] {
  return "warnings" in observation ? (observation.warnings ?? []) : [];
}

function limitFacts(facts: Facts | undefined): Record<string, string> {
  const entries = Object.entries(facts ?? {}).slice(0, FACTS_MAX);
  return Object.fromEntries(entries.map(([name, value]) => [fromText(name), fromText(value)]));
}
