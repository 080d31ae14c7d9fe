import assert from "node:assert/strict";
import { test } from "node:test";
import { websocketOptions } from "../../../common/config/checks/websocket.js";
import { advanceFlow, beginFlow, compileFlow, describeWait } from "./flow.js";
import type { FlowEvent } from "./flow.js";

/** Feeds events to a flow and returns its effects and result. */
function play(options: unknown, events: readonly FlowEvent[]) {
  const flow = compileFlow(websocketOptions.parse(options));
  let update = beginFlow(flow);
  const effects = [...update.effects];
  for (const event of events) {
    if (update.result !== null) break;
    update = advanceFlow(flow, update.state, event);
    effects.push(...update.effects);
  }
  return { effects, result: update.result, wait: describeWait(flow, update.state) };
}
const message = (text: string): FlowEvent => ({ kind: "message", text });

test("all sends before the first waiting step are emitted together", () => {
  const { effects, result } = play(
    { flow: [{ send: "a" }, { send_json: { b: 1 } }, { expect: "c" }, { send: "d" }] },
    [],
  );

  assert.deepEqual(effects, [
    { kind: "send", text: "a" },
    { kind: "send", text: '{"b":1}' },
  ]);
  assert.equal(result, null);
});

test("a message that arrives early is evaluated when its step is reached", () => {
  const { result } = play({ flow: [{ ping: true }, { expect: "early" }] }, [
    message("early"),
    { kind: "pong" },
  ]);

  assert.deepEqual(result, { outcome: "passed" });
});

test("an unexpected pong is ignored, and a ping is sent once", () => {
  const { effects, result } = play({ flow: [{ expect: "a" }, { ping: true }, { expect: "b" }] }, [
    { kind: "pong" },
    message("a"),
    message("b"),
    { kind: "pong" },
  ]);

  assert.deepEqual(effects, [{ kind: "ping" }]);
  assert.deepEqual(result, { outcome: "passed" });
});

test("without skip_forward the next message decides", () => {
  const { result } = play({ flow: [{ expect: { equals: "a" } }] }, [message("b"), message("a")]);

  assert.equal(result?.outcome, "failed");
});

test("with skip_forward, messages are skipped until one matches, and a timeout reports the last mismatch", () => {
  const options = { flow: [{ expect: { regex: "^a", skip_forward: true } }] };

  assert.equal(play(options, [message("b"), message("c"), message("ab")]).result?.outcome, "passed");
  assert.equal(
    play(options, [message("b"), message("c")]).wait,
    'step 1 of 1: timed out waiting for a matching message (2 skipped): message is "c", expected it to match "^a"',
  );
});

test("the messages buffered while waiting for a pong are limited by max_payload", () => {
  const { result } = play({ flow: [{ ping: true }], max_payload: 10 }, [
    message("12345"),
    message("1234567"),
  ]);

  assert.equal(result?.outcome === "failed" && result.reason, "tooLarge");
});
