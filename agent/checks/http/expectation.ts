import { statusRangesOf } from "../../../common/config/checks/status-ranges.js";
import type { HttpOptions } from "../../../common/config/checks/http.js";
import { messageOf } from "../../../common/errors.js";
import { compileJsonMatcher, jsonMismatch } from "../../../common/text/json-match.js";
import type { JsonMatcher } from "../../../common/text/json-match.js";
import type { Facts, Observation, CheckReason } from "../../../common/model/observation.js";
import { Pattern, SEARCHED_CHARACTERS } from "../../../common/text/pattern.js";
import { counted } from "../../../common/text/plural.js";
import { formatDuration } from "../../../common/text/duration.js";
import type { ProbeFinding } from "../check.js";
import { decodeBody } from "./body-text.js";
import type { ExchangeResult } from "./exchange.js";

type CompletedExchange = Extract<ExchangeResult, { readonly kind: "answered" }>;

/** The status and body that an HTTP check expects, compiled once from its options. */
export type HttpExpectation = {
  readonly isPassing: (status: number) => boolean;
  readonly isDegraded: (status: number) => boolean;
  readonly statusText: string;
  readonly body: BodyExpectation | null;
  readonly maxBodyBytes: number;
};

type BodyExpectation = ReturnType<typeof compileBody>;

export function compileExpectation(options: HttpOptions): HttpExpectation {
  return {
    isPassing: statusMatcher(options.status),
    isDegraded: statusMatcher(options.degraded_status ?? []),
    statusText: options.status.join(", "),
    maxBodyBytes: options.max_body,
    body: options.expect_body === undefined ? null : compileBody(options.expect_body),
  };
}

function compileBody(option: NonNullable<HttpOptions["expect_body"]>) {
  const body = typeof option === "string" ? { contains: option } : option;
  const { contains = null, not_contains: notContains = null, equals = null, json = [] } = body;
  const regex = body.regex === undefined ? null : new Pattern(body.regex);
  return { contains, notContains, equals, regex, json: json.map(compileJsonMatcher) };
}

/** Compiles status rules, such as `200`, `200-299` or `2xx`, into a predicate. */
function statusMatcher(rules: Readonly<HttpOptions["status"]>): (status: number) => boolean {
  const ranges = statusRangesOf(rules);
  return (status) => ranges.some(([low, high]) => status >= low && status <= high);
}

/** Evaluates the status, then the body. The body is ignored if the status is in `degraded_status`. */
export function evaluateResponse(
  response: CompletedExchange,
  expectation: HttpExpectation,
  path: string,
): ProbeFinding {
  const { status, location } = response.head;
  if (expectation.isDegraded(status)) {
    return { outcome: "degraded", reason: "badStatus", detail: `status ${status}` };
  }
  if (!expectation.isPassing(status)) {
    const redirectNote = location === null ? "" : ` to ${quote(withoutQuery(location))}`;
    // A client error is often a typo in `url`.
    const pathNote = status >= 400 && status < 500 ? ` for ${quote(withoutQuery(path))}` : "";
    const detail = `status ${status}${pathNote}${redirectNote}, expected ${expectation.statusText}`;
    return { outcome: "failed", reason: "badStatus", detail };
  }
  return evaluateBody(response, expectation);
}

/** Removes the query string, which may hold credentials. */
function withoutQuery(url: string): string {
  return url.replace(/\?.*/s, "");
}

function evaluateBody(response: CompletedExchange, expectation: HttpExpectation): ProbeFinding {
  const { body: expected, maxBodyBytes } = expectation;
  if (expected === null) return { outcome: "passed" };
  const decoded = decodeBody(response, maxBodyBytes);
  if (decoded.kind === "unknownCoding") {
    const detail = `cannot decode a body with Content-Encoding ${quote(decoded.coding)}. Add headers: { accept-encoding: identity } to the check`;
    return { outcome: "inconclusive", reason: "protocol", detail };
  }
  const { text, isTruncated } = decoded;
  const needsWholeBody =
    expected.notContains !== null || expected.equals !== null || expected.json.length > 0;
  const problem = isTruncated && needsWholeBody ? "" : problemOfBody(text, expected);
  if (problem === null) return { outcome: "passed" };
  if (!isTruncated) return { outcome: "failed", reason: "badBody", detail: problem };
  // The expected content may be in the part that was not read.
  const detail = `body is larger than max_body (${counted(maxBodyBytes, "byte")})`;
  return { outcome: "failed", reason: "tooLarge", detail };
}

function problemOfBody(text: string, expected: BodyExpectation): string | null {
  const { contains, notContains, equals, regex, json } = expected;
  const actual = `body is ${quote(text)}`;
  if (contains !== null && !text.includes(contains))
    return `${actual}, expected it to contain ${quote(contains)}`;
  if (notContains !== null && text.includes(notContains))
    return `${actual}, expected it not to contain ${quote(notContains)}`;
  if (equals !== null && text.trim() !== equals.trim()) return `${actual}, expected ${quote(equals)}`;
  if (regex !== null && !regex.test(text)) {
    const scope = text.length > SEARCHED_CHARACTERS ? ` in its first ${SEARCHED_CHARACTERS} characters` : "";
    return `${actual}, expected it to match ${quote(regex.source)}${scope}`;
  }
  return json.length === 0 ? null : problemOfJson("body", text, json);
}

/** Describes why `text` is not JSON or fails a matcher, calling it `subject`. Null if it matches. */
export function problemOfJson(
  subject: string,
  text: string,
  matchers: readonly JsonMatcher[],
): string | null {
  let document: unknown;
  try {
    document = JSON.parse(text);
  } catch (thrown) {
    return `${subject} ${quote(text)} is not JSON: ${messageOf(thrown).slice(0, 120)}`;
  }
  for (const matcher of matchers) {
    const mismatch = jsonMismatch(document, matcher);
    if (mismatch !== null) return mismatch;
  }
  return null;
}

/** Quotes untrusted text for a message, truncated to 80 characters. */
export function quote(text: string): string {
  return JSON.stringify(text.length > 80 ? `${text.slice(0, 79)}…` : text);
}

/** Builds the observation from an evaluated response, its latency and other findings about the node. */
export function toHttpObservation(
  evaluation: ProbeFinding,
  findings: {
    readonly latencyMs: number;
    readonly slowMs: number | undefined;
    readonly warnings: readonly string[];
    readonly degradation: { readonly reason: CheckReason; readonly detail: string } | null;
    readonly facts?: Facts;
  },
): Observation {
  const { latencyMs, slowMs, warnings, degradation } = findings;
  const facts = findings.facts === undefined ? {} : { facts: findings.facts };
  if (evaluation.outcome === "failed" || evaluation.outcome === "inconclusive")
    return { latencyMs, ...evaluation, ...facts };
  const extra = warnings.length === 0 ? { latencyMs, ...facts } : { latencyMs, ...facts, warnings };
  if (evaluation.outcome === "degraded") return { ...evaluation, ...extra };
  if (degradation !== null) return { outcome: "degraded", ...degradation, ...extra };
  if (slowMs !== undefined && latencyMs > slowMs) {
    const detail = `the response took ${Math.round(latencyMs)} ms (slow: ${formatDuration(slowMs)})`;
    return { outcome: "degraded", reason: "slow", detail, ...extra };
  }
  return { outcome: "passed", ...extra };
}
