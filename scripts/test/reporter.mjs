/** A node:test reporter that sends each result to the runner. Every top-level suite is a file: see collect.mjs. */
import { inspect } from "node:util";

import { cpuMeter } from "./cpu.mjs";
import { sendEvent } from "./events.mjs";

/** @typedef {import("node:test/reporters").TestEvent} TestEvent */
/** @typedef {Omit<import("./events.mjs").Outcome, "file" | "title">} Verdict */
/** @typedef {Error & { failureType?: string, code?: string }} TestError */

const takeCpuSeconds = cpuMeter();
let file = "";
/** Tests that did not run. The reason comes later, with the result of their parent. @type {string[]} */
const cancelled = [];

/** @param {AsyncIterable<TestEvent>} events */
// oxlint-disable-next-line require-yield, import/no-default-export -- node:test expects a generator as the default export
export default async function* report(events) {
  for await (const event of events) {
    if (event.type === "test:start" && event.data.nesting === 0) file = event.data.name;
    if (event.type === "test:pass" || event.type === "test:fail") reportResult(event.data);
    // node:test reports an uncaught exception outside a running test only as a diagnostic.
    if (
      event.type === "test:diagnostic" &&
      /^(Error|Warning): /.test(event.data.message) &&
      event.data.nesting === 0
    )
      send("an error occurred after its test had ended", { kind: "failed", detail: event.data.message });
  }
}

/** @param {Extract<TestEvent, { type: "test:pass" | "test:fail" }>["data"]} result */
function reportResult({ name, nesting, skip, todo, details }) {
  const error = /** @type {TestError | null} */ ("error" in details ? details.error : null);
  const reason = skip ?? todo;
  if (error?.failureType === "cancelledByParent" && nesting > 0) cancelled.push(name);
  else if (error?.failureType === "subtestsFailed")
    for (const title of cancelled.splice(0))
      send(title, { kind: "failed", detail: "The test did not finish." });
  else if (error !== null)
    for (const title of cancelled.length > 0 ? cancelled.splice(0) : [name]) send(title, verdictOn(error));
  else if (reason !== undefined)
    send(name, { kind: "skipped", detail: typeof reason === "string" ? reason : "no reason given" });
  else if (details.type !== "suite") send(name, { kind: "passed", detail: "" });
  if (nesting === 0)
    sendEvent({ kind: "finished", name, seconds: details.duration_ms / 1_000, cpuSeconds: takeCpuSeconds() });
}

/** @param {TestError} error @returns {Verdict} */
function verdictOn(error) {
  if (error.code === "ERR_TEST_NEEDS") return { kind: "skipped", detail: error.message, isAborted: true };
  if (error.code !== "ERR_TEST_FAILURE") return { kind: "failed", detail: inspect(error) };
  return error.cause instanceof Error ? verdictOn(error.cause) : { kind: "failed", detail: error.message };
}

/** @param {string} title @param {Verdict} verdict */
function send(title, verdict) {
  sendEvent({ ...verdict, file, title });
}
