import type { WebsocketOptions } from "../../../common/config/checks/websocket.js";
import { compileJsonMatcher } from "../../../common/text/json-match.js";
import { Pattern } from "../../../common/text/pattern.js";
import type { ProbeFinding } from "../check.js";
import { problemOfJson, quote } from "../http/expectation.js";

/** The compiled send/expect steps of a WebSocket check. This file is a pure state machine that runs them. */
export type Flow = {
  readonly steps: readonly Step[];
  /** Limits the messages buffered while waiting for a pong, in characters. */
  readonly maxPendingLength: number;
};

type Step =
  | FlowEffect
  | {
      readonly kind: "expect";
      /** Describes how a message differs from the expected one. Null if it matches. */
      readonly mismatch: (message: string) => string | null;
      readonly isSkipping: boolean;
    };

export type FlowState = {
  /** Index of the current step. */
  readonly position: number;
  /** Messages received before an expect step consumed them. */
  readonly pending: readonly string[];
  readonly skipped: number;
  readonly lastMismatch: string | null;
};

export type FlowEvent = { readonly kind: "message"; readonly text: string } | { readonly kind: "pong" };
export type FlowEffect = { readonly kind: "send"; readonly text: string } | { readonly kind: "ping" };

export type FlowUpdate = {
  readonly state: FlowState;
  readonly effects: readonly FlowEffect[];
  /** The outcome of the flow, or null while it waits for an event. */
  readonly result: ProbeFinding | null;
};

const START: FlowState = { position: 0, pending: [], skipped: 0, lastMismatch: null };

export function compileFlow(options: WebsocketOptions): Flow {
  return { steps: options.flow.map(compileStep), maxPendingLength: options.max_payload };
}

function compileStep(step: WebsocketOptions["flow"][number]): Step {
  if ("send" in step) return { kind: "send", text: step.send };
  if ("send_json" in step) return { kind: "send", text: JSON.stringify(step.send_json) };
  if ("ping" in step) return { kind: "ping" };
  if ("expect_json" in step) {
    const matchers = step.expect_json.match.map(compileJsonMatcher);
    return {
      kind: "expect",
      isSkipping: step.expect_json.skip_forward,
      mismatch: (message) => problemOfJson("message", message, matchers),
    };
  }
  const expect =
    typeof step.expect === "string" ? { contains: step.expect, skip_forward: false } : step.expect;
  const regex = expect.regex === undefined ? null : new Pattern(expect.regex);
  return {
    kind: "expect",
    isSkipping: expect.skip_forward,
    mismatch: (message) => {
      if (expect.contains !== undefined && !message.includes(expect.contains)) {
        return `message is ${quote(message)}, expected it to contain ${quote(expect.contains)}`;
      }
      if (expect.equals !== undefined && message !== expect.equals) {
        return `message is ${quote(message)}, expected ${quote(expect.equals)}`;
      }
      if (regex === null || regex.test(message)) return null;
      return `message is ${quote(message)}, expected it to match ${quote(regex.source)}`;
    },
  };
}

/** Runs up to the first step that waits. */
export function beginFlow(flow: Flow): FlowUpdate {
  return proceed(flow, START);
}

/** Applies an event and runs up to the next step that waits. */
export function advanceFlow(flow: Flow, state: FlowState, event: FlowEvent): FlowUpdate {
  const step = flow.steps[state.position];
  if (event.kind === "pong") {
    return step?.kind === "ping"
      ? proceed(flow, { ...state, position: state.position + 1 })
      : { state, effects: [], result: null };
  }
  const pending = [...state.pending, event.text];
  const length = pending.reduce((sum, text) => sum + text.length, 0);
  if (step?.kind === "ping" && length > flow.maxPendingLength) {
    const detail = `received more than ${flow.maxPendingLength} characters of messages while waiting for a pong`;
    return { state, effects: [], result: { outcome: "failed", reason: "tooLarge", detail } };
  }
  const next = { ...state, pending };
  return step?.kind === "expect" ? proceed(flow, next) : { state: next, effects: [], result: null };
}

/** Describes what the flow is waiting for, as the detail of a timeout. */
export function describeWait(flow: Flow, state: FlowState): string {
  const step = flow.steps[state.position];
  const stepLabel = `step ${state.position + 1} of ${flow.steps.length}`;
  if (step?.kind === "ping") return `${stepLabel}: timed out waiting for a pong`;
  if (state.lastMismatch === null) return `${stepLabel}: timed out waiting for a message`;
  return `${stepLabel}: timed out waiting for a matching message (${state.skipped} skipped): ${state.lastMismatch}`;
}

function proceed(flow: Flow, from: FlowState): FlowUpdate {
  const effects: FlowEffect[] = [];
  let state = from;
  for (;;) {
    const step = flow.steps[state.position];
    if (step === undefined) return { state, effects, result: { outcome: "passed" } };
    if (step.kind === "send") {
      effects.push({ kind: "send", text: step.text });
      state = { ...state, position: state.position + 1 };
      continue;
    }
    if (step.kind === "ping") {
      // The ping is sent only once, because `proceed` is not called again until its pong arrives.
      return { state, effects: [...effects, { kind: "ping" }], result: null };
    }
    const [message, ...pending] = state.pending;
    if (message === undefined) return { state, effects, result: null };
    const mismatch = step.mismatch(message);
    if (mismatch === null) {
      state = { position: state.position + 1, pending, skipped: 0, lastMismatch: null };
    } else if (step.isSkipping) {
      state = { ...state, pending, skipped: state.skipped + 1, lastMismatch: mismatch };
    } else {
      const detail = `step ${state.position + 1}: ${mismatch}`;
      return { state, effects, result: { outcome: "failed", reason: "mismatch", detail } };
    }
  }
}
