/**
 * The process that runs one extension module; see run-module.ts. It loads the file given as its argument and handles
 * calls until the parent ends it or disconnects.
 */
import { messageOf } from "../errors.js";
import type { JsonObject, JsonValue } from "../config/json.js";
import { loadModule } from "./load-module.js";
import type { ModuleResult, ModuleCall, FromModule, ToModule } from "./messages.js";
import { captureOutput } from "./capture-output.js";
import { withLocation } from "./error-location.js";
import { codedCauseOf, isModuleBug, misleadingResultWarning } from "./module-mistakes.js";
import { limitWorkerCodeRange } from "./small-workers.js";

/** The common shape of a module's exports. */
type Extension = {
  readonly options?: (given: JsonObject) => unknown;
  readonly run?: Handler;
  readonly render?: Handler;
};
type Handler = (subject: JsonValue, context: { options: unknown; signal: AbortSignal }) => unknown;

const send = process.send?.bind(process);
// Some libraries send their own messages to the parent if `process.send` exists.
delete process.send;

// The heap limit is for this process, not for programs that the module starts.
const nodeOptions = process.env["NODE_OPTIONS"]?.replace(/ --max-old-space-size=\d+$/, "") ?? "";
if (nodeOptions === "") delete process.env["NODE_OPTIONS"];
else process.env["NODE_OPTIONS"] = nodeOptions;

// Node.js's own frames can fill the default of 10, and hide the module's.
Error.stackTraceLimit = 30;
limitWorkerCodeRange();

/** `isRunning` is false until the options are valid. Until then, no failure can be a node's. */
type CallState = { readonly abort: AbortController; isRunning: boolean };

const modulePath = process.argv[2] ?? "";
const inFlight = new Map<number, CallState>();

process.on("disconnect", () => process.exit());
process.on("SIGTERM", () => {
  if (inFlight.size === 0) process.off("exit", reportExit).exit();
  for (const { abort } of inFlight.values()) abort.abort();
});
process.on("exit", reportExit);
process.on("uncaughtException", (error) => {
  console.error(error);
  // An `exit` message must not cut off the report.
  process.removeAllListeners("message");
  sendToParent({ kind: "broken", error: describeError(error), stack: stackOf(error) }, () => process.exit(1));
});

const exported = await loadModule(modulePath).catch((thrown: unknown) => {
  if (thrown instanceof SyntaxError) {
    // Node.js reveals the position of a syntax error in an ES module only when it prints that error as fatal.
    process.removeAllListeners("uncaughtException");
    sendToParent({ kind: "broken", error: messageOf(thrown) });
  }
  throw thrown;
});
process.on("message", (message: ToModule) => {
  if (message.kind === "exit") return process.off("exit", reportExit).exit();
  const { id } = message;
  if (message.kind === "abort") inFlight.get(id)?.abort.abort();
  else if (message.kind === "ping") answerPing(id);
  else if (message.isOutputWanted !== true) void handleCall(message);
  else
    void captureOutput(
      () => handleCall(message),
      (text) => sendToParent({ kind: "output", id, text }),
    );
});
sendToParent({ kind: "ready" });

/** After a pong, the call's timeout counts against the node. */
function answerPing(id: number): void {
  if (inFlight.get(id)?.isRunning !== false) return sendToParent({ kind: "pong", id });
  inFlight.delete(id);
  const error = "its options function did not return in time";
  sendToParent({ kind: "answer", id, answer: { kind: "failed", error, isBug: true } });
}

async function handleCall(call: ModuleCall): Promise<void> {
  const state: CallState = { abort: new AbortController(), isRunning: false };
  inFlight.set(call.id, state);
  const result = await execute(call, state).catch((thrown: unknown): ModuleResult => {
    // Print the stack for the module's author.
    console.error(thrown);
    const error = describeError(thrown);
    return state.isRunning && !isModuleBug(thrown)
      ? { kind: "failed", error, code: codedCauseOf(thrown)?.code }
      : { kind: "failed", error: withLocation(error, stackOf(thrown), modulePath), isBug: true };
  });
  inFlight.delete(call.id);
  sendToParent({ kind: "answer", id: call.id, answer: result });
}

async function execute(
  { part, wish, options, subject }: ModuleCall,
  state: CallState,
): Promise<ModuleResult> {
  const extension = exported[part] as Extension | undefined;
  const verb = part === "proxyKind" ? "render" : "run";
  if (typeof extension?.[verb] !== "function") {
    const missing = extension === undefined ? part : `${part}.${verb}`;
    throw new Error(`it does not export ${missing}: add \`export const ${part} = { ${verb}() { … } }\``);
  }
  if (wish === "export") return { kind: "done", value: null };
  const parsedOptions = extension.options === undefined ? options : await extension.options(options);
  if (wish === "options") return { kind: "done", value: null };
  state.isRunning = true;
  const value = await extension[verb](subject, { options: parsedOptions, signal: state.abort.signal });
  if (part === "proxyKind") return { kind: "done", value: (value ?? null) as JsonValue };
  if (part === "action") return { kind: "done", value: null };
  // The rest of the value may not be JSON, such as the response object of an HTTP client.
  const { degraded, role } = (value ?? {}) as JsonObject;
  return { kind: "done", value: { degraded, role } as JsonValue, warning: misleadingResultWarning(value) };
}

/** Exit listeners run inside `process.exit`, so the stack shows its caller. */
function reportExit(code: number): void {
  const error = `it exited with code ${code} before it finished`;
  sendToParent({ kind: "broken", error, stack: stackOf(new Error()) });
}

/** `fetch` throws the same TypeError for most failures. Only its cause says what happened. */
function describeError(thrown: unknown): string {
  const hasCause = thrown instanceof TypeError && thrown.cause instanceof Error;
  return hasCause ? `${messageOf(thrown)}: ${messageOf(thrown.cause)}` : messageOf(thrown);
}

/** Includes the cause's stack, because an error of `fetch` may have no frames. */
function stackOf(thrown: unknown): string {
  return thrown instanceof Error ? `${thrown.stack}\n${codedCauseOf(thrown)?.stack ?? ""}` : "";
}

function sendToParent(message: FromModule, onSent: () => void = () => undefined): void {
  if (process.connected) send?.(message, undefined, undefined, onSent);
  else onSent();
}
